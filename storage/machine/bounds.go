package machine

import (
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// ErrDeferred is the result of a command that was not evaluated, because those before it
// in its entry have used up the entry's budget. It has left no trace, not even in its
// session, and is to be proposed again. An entry's first command is never deferred.
var ErrDeferred = storage.Errorf(storage.Unavailable, "the partition is overloaded")

// spending is what the commands of an entry have used. It depends on the log alone, and
// not on how entries are grouped into commits.
type spending struct {
	work          expr.Work
	read, written int
}

func (s *spending) exhausted() bool {
	return s.work >= limits.EntryWork || s.read+s.written >= limits.EntryDataBytes
}

// maxItemBytes bounds an encoded item.
func (a *applier) maxItemBytes() int {
	if a.level < command.VersionSizeBudget {
		return limits.LegacyItemBytes
	}
	return limits.MaxItemBytes
}

func (a *applier) maxConditionWork() expr.Work {
	if a.level < command.VersionSizeBudget {
		return expr.Unlimited
	}
	return limits.MaxConditionWork
}

// transactSize is what an operation counts towards command.MaxTransactSize.
func (a *applier) transactSize(e *effect) int {
	if a.level < command.VersionSizeBudget {
		return max(e.size, len(e.item)/2)
	}
	return e.size
}

// checkTransactCost refuses a transaction that has used too much since it began.
func (a *applier) checkTransactCost(began spending) *storage.Error {
	switch {
	case a.level < command.VersionSizeBudget:
	case a.spent.read-began.read > limits.MaxTransactReadBytes:
		return storage.Validationf(textTransact)
	case a.spent.work-began.work > limits.MaxTransactWork:
		return storage.Validationf("The expressions of the transaction are too expensive to evaluate on its items; split the transaction")
	}
	return nil
}

// checkFields refuses a command with a field that would not fit the record it is stored in.
// No release proposes such a command, so the check holds at every cluster version.
func checkFields(c *command.Command) *storage.Error {
	if len(c.Version.Region) > limits.MaxLabelBytes || len(c.Saw) > limits.MaxVersionVectorBytes {
		return storage.Validationf("the version of the item is too long")
	}
	if len(c.Metadata)+len(c.Item) > limits.MaxStateBytes && c.Metadata != nil {
		return storage.Validationf("the merge metadata of the item is too long")
	}
	t := c.Txn
	switch {
	case t == nil:
	case max(len(t.Token), len(t.Digest), len(t.Primary.Table)) > limits.MaxLabelBytes || len(t.Primary.Key) > limits.MaxKeyBytes:
		return storage.Validationf("the token or the primary lock of the transaction is too long")
	case len(t.Others) > 0 && len(command.AppendItemRefs(nil, t.Others)) > limits.MaxParticipantsBytes:
		return storage.Validationf("the keys of the transaction are too long")
	}
	return nil
}

// checkSettings is checkFields for Configure.
func checkSettings(s *command.Settings) *storage.Error {
	bare := *s
	bare.Backfill = command.BackfillPosition{} // it has a limit of its own
	if size := len(bare.Append(nil)); size > limits.MaxSettingsBytes {
		return storage.Validationf("table settings of %d bytes are too large", size)
	}
	if s.ConflictLimit > schema.MaxConflictLimit {
		return storage.Validationf("a limit of %d conflict records is too high", s.ConflictLimit)
	}
	if len(s.Counters) > limits.MaxCounters {
		return storage.Validationf("%d counters are too many", len(s.Counters))
	}
	if len(s.Vectors) > limits.MaxConfigureVectors {
		return storage.Validationf("%d vector indexes are too many", len(s.Vectors))
	}
	for _, v := range s.Vectors {
		if !v.Valid() {
			return storage.Validationf("vector index %d has an invalid definition", v.ID)
		}
	}
	for _, d := range s.Indexes {
		if len(d.Partition) == 0 || max(len(d.Partition), len(d.Sort)) > limits.MaxKeyAttributes {
			return storage.Validationf("index %d has an invalid number of key attributes", d.ID)
		}
		for _, a := range slices.Concat(d.Partition, d.Sort) {
			if a.Kind != item.S && a.Kind != item.N && a.Kind != item.B {
				return storage.Validationf("index %d has a key attribute of type %s", d.ID, a.Kind)
			}
		}
	}
	return nil
}

// undecodable handles a stored item that failed to decode. Writes check the structure of an
// item, but not that it is canonical. If the item still passes that check, it is as a command
// wrote it on every peer, and only the command that needs it fails. Otherwise it is corrupt.
func undecodable(old *layout.Record, cause error, res *command.Result) error {
	if size, err := old.Item.Size(); err != nil || size != old.Size {
		return cause
	}
	res.Err = storage.Validationf("the stored item is malformed; replace or delete it")
	return nil
}
