package machine

import (
	"bytes"
	"errors"
	"iter"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/crdt"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// The table's settings decide only what a local write records. How two states are merged depends on
// those states alone, so regions converge even while their settings differ.

func stateOf(s *layout.Record) *crdt.State {
	return &crdt.State{Version: s.Version, Saw: s.Saw, Item: s.Item, Metadata: s.Metadata}
}

// Writes yields the newest write of each region that may have contributed to a state. Without merge
// metadata, that is only its version.
func Writes(s *layout.Record) iter.Seq[hlc.Version] { return stateOf(s).Writes() }

// Includes reports whether a state has merged a write, or has replaced the item since.
func Includes(s *layout.Record, v hlc.Version) bool { return stateOf(s).Includes(v) }

// OldestWrite returns the time of the oldest write in a state, or 0 for none, and whether merging it replaces all older ones.
func OldestWrite(s *layout.Record) (oldest hlc.Timestamp, replaces bool, err error) {
	return stateOf(s).OldestWrite()
}

// IsMissingWrites reports whether a state of a Digest has a write that here lacks, from a region that counts.
func IsMissingWrites(here, other *layout.Record, counts func(region string) bool) (bool, error) {
	theirs := stateOf(other)
	if theirs.Item = nil; !other.Tombstone {
		theirs.Item = item.Encoded{}
	}
	return stateOf(here).IsMissingWrites(theirs, counts)
}

// AttributeSources says which writes the attributes of a stored item come from.
func AttributeSources(s *layout.Record) ([]crdt.Source, error) { return stateOf(s).Sources() }

// MetadataVersion returns the cluster version that is needed to merge a state with the given metadata, or 0 for none.
func MetadataVersion(metadata []byte) command.ClusterVersion {
	switch s := (crdt.State{Metadata: metadata}); {
	case s.HasExpiredValue():
		return command.VersionExpiredValues
	case s.Revised():
		return command.VersionRevisedMerge
	case metadata != nil:
		return command.VersionAttributeMerge
	}
	return 0
}

// mergesAttributes reports whether local writes record which attributes they change.
func (a *applier) mergesAttributes() bool {
	return a.regions > 0 && a.meta.Settings != nil && a.meta.Settings.MergeAttributes && a.level >= command.VersionAttributeMerge
}

// mergeRules returns the rules of a local write. The partition must have settings.
func (a *applier) mergeRules() crdt.Rules {
	return crdt.Rules{
		Revised:       a.meta.Settings.RevisedMerge && a.level >= command.VersionRevisedMerge,
		ExpiredValues: a.meta.Settings.ExpiredValues && a.level >= command.VersionExpiredValues,
		Writer:        a.writer,
	}
}

func (a *applier) lossRules() crdt.LossRules {
	switch {
	case a.level >= command.VersionVectorGaps:
		return crdt.Losses13
	case a.level >= command.VersionExpiredValues:
		return crdt.Losses12
	case a.level >= command.VersionRevisedMerge:
		return crdt.Losses11
	}
	return crdt.Losses10
}

// updateRules is mergeRules with the progress of GC rounds, which decides when sums are folded.
func (a *applier) updateRules() crdt.Rules {
	r := a.mergeRules()
	if !r.Revised {
		return r
	}
	// What precedes round n is stable in round n+3, as for a tombstone. Old is then n+2.
	r.Round, r.Stable = a.meta.GCRounds.Last+1, max(a.meta.GCRounds.Old, 2)-2
	return r
}

// admitUpdate refuses an update if the sums of the item's counters would not fit. Short metadata
// cannot reach their limits in one write.
func (a *applier) admitUpdate(old *layout.Record, e effect, res *command.Result) (effect, error) {
	if e.changes == nil || len(old.Metadata) <= limits.MaxWrittenMetadataBytes || !a.mergeRules().Revised {
		return e, nil
	}
	a.spent.work += metadataWork * expr.Work(len(old.Metadata))
	if admitted, err := stateOf(old).Admits(a.stamp(old), a.updateRules(), e.changes, e.item); admitted || err != nil {
		return e, err
	}
	res.Item, res.Err = nil, storage.Validationf("The item's counters have too many increments that not all regions have confirmed. "+
		"Restore or remove the table's unreachable replicas and nodes, and try again later. If all are healthy, write the item again with PutItem")
	return effect{}, nil
}

// describeUpdate lists what an update changes in an item. It returns nil if the update is to replace
// the whole item.
func (a *applier) describeUpdate(c *command.Command, before, after item.Item) []crdt.Change {
	if !a.mergesAttributes() {
		return nil
	}
	return a.mergeRules().Describe(c.Update, c.Item, before, after, a.meta.Settings.Counters)
}

// writeMetadata returns the merge metadata of a local write with the version v.
func (a *applier) writeMetadata(old *layout.Record, v hlc.Version, e *effect) ([]byte, error) {
	merges := a.mergesAttributes()
	if !merges && (e.action != expire || old.Metadata == nil || a.regions == 0) {
		return nil, nil
	}
	a.spent.work += metadataWork * expr.Work(len(old.Metadata))
	switch state := stateOf(old); {
	case e.action == expire:
		return state.Expire(v, a.mergeRules(), a.meta.Settings.TTLAttribute)
	case e.changes != nil:
		return state.Update(v, a.updateRules(), e.changes, e.item)
	case len(a.meta.Settings.Counters) > 0:
		return state.Replace(v, a.mergeRules(), e.item)
	}
	return nil, nil
}

// metadataWork is the cost of decoding, merging and encoding one byte of an item or its metadata.
const metadataWork = 32

// evaluateJoin merges a state from another region, if it or the stored one has merge metadata.
func (a *applier) evaluateJoin(c *command.Command, old *layout.Record, res *command.Result) effect {
	ours, theirs := stateOf(old), &crdt.State{Version: c.Version, Saw: c.Saw, Item: c.Item, Metadata: c.Metadata}
	a.spent.work += metadataWork * expr.Work(len(old.Item)+len(old.Metadata)+len(c.Item)+len(c.Metadata))
	if res.Err = a.awaitReset(c, old); res.Err != nil || c.Version.Time == yieldedTime {
		return effect{}
	}
	if old.Version.Time == yieldedTime {
		ours = &crdt.State{}
	}
	joined, losses, err := crdt.Join(ours, theirs, a.lossRules())
	if MetadataVersion(c.Metadata) > a.level || err != nil && !errors.Is(err, crdt.ErrTooLarge) && theirs.Check() != nil {
		res.Err = storage.Validationf("the merge metadata cannot be read")
		return effect{}
	}
	if err != nil {
		joined, losses = a.overrule(ours, theirs)
	}
	same := old.Holds(joined.Item)
	if same && joined.Version == old.Version && bytes.Equal(joined.Metadata, old.Metadata) && (joined.Metadata == nil || theirs.WritesMissingIn(ours) == nil) {
		return effect{losses: losses}
	}
	if res.Err = a.refuseStale(c); res.Err != nil {
		return effect{}
	}
	res.Version = joined.Version
	e := effect{action: adopt, item: joined.Item, saw: joined.Saw, metadata: joined.Metadata, same: same, losses: losses}
	e.unchanged = same && joined.Version == old.Version
	if e.item != nil {
		e.size, _ = e.item.Size() // Join or evaluateMerge has read it
	}
	// Senders decide by a change's region whether to pass it on, so each region's new write is logged.
	// A tombstone's own version is logged too, because it ends the rollback samples up to it.
	if joined.Metadata != nil {
		e.logged = theirs.WritesMissingIn(ours)
	}
	if len(e.logged) == 0 || e.item == nil && !slices.Contains(e.logged, joined.Version) {
		e.logged = append(e.logged, joined.Version)
	}
	return e
}

// overrule resolves two states that cannot be merged. This region writes the newer one's item again
// as a whole, which replaces both states in all regions.
func (a *applier) overrule(ours, theirs *crdt.State) (crdt.State, []crdt.Loss) {
	winner, loser := ours, theirs
	if theirs.Version.Newer(ours.Version) {
		winner, loser = theirs, ours
	}
	v := hlc.Version{Time: winner.Version.Time.Next(), Region: a.p.region}
	lost := loser.Item
	if a.level >= command.VersionRevisedMerge {
		lost = loser.Content()
	}
	return crdt.State{Version: v, Saw: winner.NextVector(nil, v.Region), Item: winner.Item},
		[]crdt.Loss{{Lost: loser.Version, Won: winner.Version, Item: lost}}
}

// logLosses appends conflict records, and returns the number of the last one, or 0 for none.
func (a *applier) logLosses(key []byte, losses []crdt.Loss) (number uint64) {
	for _, l := range losses {
		c := journal.Conflict{Key: key, Millis: a.millis, Lost: l.Lost, Won: l.Won, Item: l.Item, Equal: l.Equal, Attributes: l.Attributes}
		number = a.journal.AppendConflict(&a.batch, &a.meta, &c)
	}
	return number
}

// evaluateForget collects a tombstone. One that still holds a hidden item first becomes an ordinary
// deletion in all regions. Otherwise a write after the collection here would revive that item there.
func (a *applier) evaluateForget(c *command.Command, old *layout.Record, res *command.Result) effect {
	switch {
	case !old.Tombstone || old.Version != c.Version || a.regions > 0 && !a.collectible(old):
		return effect{}
	case a.regions == 0 || !stateOf(old).Hidden():
		return effect{action: forget}
	}
	res.Version = hlc.Version{Time: old.Version.Time.Next(), Region: a.p.region}
	return effect{action: adopt, saw: a.versionVector(old), same: true}
}
