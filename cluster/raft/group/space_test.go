package group

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

func TestWhatGrows(t *testing.T) {
	some := item.Encode(item.NewItem(item.Attribute{Name: "v", Value: item.String("1")}))
	key := []byte("k")
	for name, c := range map[string]struct {
		cmd   command.Command
		grows bool
	}{
		"a put":                      {command.Command{Kind: command.Put, Key: key, Item: some}, true},
		"an update":                  {command.Command{Kind: command.Update, Key: key, Item: some}, true},
		"a deletion":                 {command.Command{Kind: command.Delete, Key: key}, false},
		"another region's item":      {command.Command{Kind: command.Merge, Key: key, Item: some}, true},
		"another region's tombstone": {command.Command{Kind: command.Merge, Key: key}, false},
		"a consumer that advances":   {command.Command{Kind: command.Consumer, Consumer: command.ConsumerChange{Name: "c", Op: command.Advance, Seq: 1}}, false},
		"an import":                  {command.Command{Kind: command.Import, Import: &command.ImportBatch{Next: command.ImportCursor{Step: 2}}}, true},
		"a load":                     {command.Command{Kind: command.Load}, true},
		"the end of loading":         {command.Command{Kind: command.Load, Load: &command.LoadBatch{End: true}}, false},
		"an urgent import":           {command.Command{Kind: command.Import, Import: &command.ImportBatch{Next: command.ImportCursor{Step: 2}, Urgent: true}}, false},
		"reading an import cursor":   {command.Command{Kind: command.Import}, false},
		"a refusal's cancellation":   {command.Command{Kind: command.CancelToken, Key: key, Txn: &command.Txn{}}, true},
		"an abort's cancellation":    {command.Command{Kind: command.CancelToken, Key: key, Txn: &command.Txn{ID: command.TxnID{1}}}, false},
		"deletions together": {command.Command{Kind: command.Transact, Ops: []command.Command{
			{Kind: command.Delete, Key: key}, {Kind: command.Check, Key: []byte("l")},
		}}, false},
		"a deletion and a put": {command.Command{Kind: command.Transact, Ops: []command.Command{
			{Kind: command.Delete, Key: key}, {Kind: command.Put, Key: []byte("l"), Item: some},
		}}, true},
	} {
		if got := grows(c.cmd.Append(nil)); got != c.grows {
			t.Errorf("%s grows: %v", name, got)
		}
	}
}

func TestFullSystemTableRefusesOnlyClaimsOfWrites(t *testing.T) {
	q := queue{limits: queueLimits{commands: 10, bytes: 1 << 10}}
	q.setOpen()
	key := []byte("k")
	claim := command.Command{Kind: command.ClaimToken, Key: key, Txn: &command.Txn{}}
	for name, c := range map[string]struct {
		cmd           command.Command
		full, refused bool
	}{
		"a claim with free space": {claim, false, false},
		"a claim":                 {claim, true, true},
		"the claim of a deletion": {command.Command{Kind: command.ClaimToken, Key: key, Txn: &command.Txn{Force: true}}, true, false},
		"a record":                {command.Command{Kind: command.Put, Key: key, Item: item.Encode(item.Item{})}, true, false},
	} {
		q.noClaims.Store(c.full)
		if _, err := q.add(proposal{cmd: c.cmd.Append(nil)}); (err != nil) != c.refused || c.refused && err != errNoSpace {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// memoryLog is raft's log in memory, durable at once.
type memoryLog struct{ *raft.InmemStore }

func (l memoryLog) StoreLogsAhead(entries []*raft.Log) error { return l.StoreLogs(entries) }
func (memoryLog) Durable(uint64, func()) bool                { return true }

// A peer that refuses entries still accepts those that replace existing ones. Otherwise Raft would be wrong about
// its last entry.
func TestReplacedEntriesAreTaken(t *testing.T) {
	l := newGuardedLog(memoryLog{raft.NewInmemStore()}, func([]*raft.Log) bool { return false },
		func() (uint64, bool) { return 0, false }, func() uint64 { return 1 })
	l.refuses = l.away.Load
	store := func(index, term uint64) error { return l.StoreLogs([]*raft.Log{{Index: index, Term: term}}) }
	for index := range uint64(3) {
		if err := store(index+1, 1); err != nil {
			t.Fatal(err)
		}
	}
	l.away.Store(true)
	if err := store(4, 1); !errors.Is(err, errAway) {
		t.Errorf("a new entry: %v", err)
	}
	if err := l.DeleteRange(3, 3); err != nil {
		t.Fatal(err)
	}
	if err := store(3, 2); err != nil {
		t.Errorf("an entry in the place of another: %v", err)
	}
	if err := store(4, 2); !errors.Is(err, errAway) {
		t.Errorf("the next one: %v", err)
	}
}
