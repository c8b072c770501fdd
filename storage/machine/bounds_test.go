package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// writeWorstRecords writes the largest record of every kind.
func writeWorstRecords(r *rig) {
	key, label := text(limits.MaxKeyBytes), text(limits.MaxLabelBytes)
	worst := putValue(key, tinySets(item.MaxSize-4))
	settings := indexOn("g", "")
	settings.Settings.Stream = command.StreamSettings{ID: 1, View: command.ViewBoth}
	settings.Settings.TTLAttribute = text(limits.MaxSettingsBytes - 100)
	r.must(settings)
	r.must(follow("images", true))
	r.must(consumer(command.Register, "region:us", 0, ""))

	remote := worst
	remote.Kind, remote.Version = command.Merge, at(2000, label)
	remote.Saw = at(1, text(limits.MaxVersionVectorBytes-11)).Append(nil)
	r.must(remote)
	remote.Version, remote.Item = at(3000, strings.ToUpper(label)), putValue(key, tinySets(item.MaxSize-5)).Item
	r.must(remote)

	others := slices.Repeat([]command.ItemRef{{Table: label, Key: worst.Key}}, limits.MaxTransactItems-1)
	worst.Txn = &command.Txn{ID: txnAt(1000, 1), Primary: others[0], Others: others, Token: []byte(label), Digest: []byte(label)}
	r.must(request(returning(worst, command.ReturnAllOld), 1, 1, 1))
	r.must(step(command.Commit, key, *worst.Txn))
	worst.Txn = &command.Txn{ID: txnAt(1000, 2), Primary: others[0]}
	r.must(worst)

	var failing []command.Command
	for i := range command.MaxTransactOps {
		failing = append(failing, update(fmt.Sprint(i), "SET g = :one"))
	}
	r.do(request(transact(failing...), 1, 2, 1))
}

func TestWorstInputFitsEveryRecord(t *testing.T) {
	e, err := engine.Open(engine.Options{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	r := createRig(t, e, layout.Meta{Group: 7, Table: "t"})
	r.level, r.wall = command.NewestVersion, 1000
	writeWorstRecords(r)
	checkpoint(t, e)

	m, view := r.p.Meta(), e.View()
	defer view.Close()
	m.Streams = slices.Repeat([]layout.Stream{{ID: 1 << 63, First: 1 << 63, End: 1 << 63, ClosedMillis: maxTime.Millis()}}, limits.MaxRetainedStreams)
	largest := map[byte]int{layout.Metadata: len(m.Append(nil))}
	if err := layout.Visit(view, r.p.ks, &m, nil, func(key, value []byte) error {
		largest[key[0]] = max(largest[key[0]], len(value))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for section, limit := range map[byte]int{
		layout.Items: limits.MaxItemRecordBytes, layout.Locks: limits.MaxLockRecordBytes, layout.CommitRecords: limits.MaxCommitRecordBytes,
		layout.Conflicts: limits.MaxConflictRecordBytes, layout.StreamRecords: limits.MaxStreamRecordBytes, layout.Changes: limits.MaxChangeRecordBytes,
		layout.Sessions: limits.MaxSessionRecordBytes, layout.Metadata: limits.MaxMetaRecordBytes, layout.Journal: limits.MaxJournalBlockBytes,
	} {
		if got := largest[section]; got == 0 || got > limit {
			t.Errorf("the largest record of section %c has %d bytes, the limit is %d", section, got, limit)
		}
	}

	header, chunks := send(t, r.p)
	if slices.ContainsFunc(chunks, func(c []byte) bool { return len(c) > limits.MaxSnapshotChunkBytes }) {
		t.Error("a snapshot chunk is over the limit")
	}
	reg := openRegistry(t, memory(t))
	if _, err := reg.Create(4, layout.Meta{Group: 7, Table: "t"}); err != nil {
		t.Fatal(err)
	}
	install(t, reg, 7, header, chunks)
	if p, err := reg.Open(7); err != nil || hash(t, p) != hash(t, r.p) {
		t.Errorf("the installed snapshot differs: %v", err)
	}
}

func TestOversizedFieldsFailAlone(t *testing.T) {
	r := rigAtVersion(t, command.V6)
	huge := []byte(text(engine.MaxValueSize))
	lock := func(txn command.Txn) command.Command {
		c := put("a")
		txn.ID, c.Txn = txnAt(1000, 1), &txn
		return c
	}
	listKey := indexOn("l", "")
	listKey.Settings.Indexes[0].Partition[0].Kind = item.L
	for _, c := range []command.Command{
		merge("a", at(1, string(huge))),
		lock(command.Txn{Token: huge}), lock(command.Txn{Digest: huge}), lock(command.Txn{Primary: command.ItemRef{Key: huge}}),
		step(command.Commit, "a", command.Txn{Others: []command.ItemRef{{Key: huge}}}),
		{Kind: command.Reindex, Key: huge[:engine.MaxKeySize]},
		{Kind: command.Configure, Settings: command.Settings{TTLAttribute: string(huge)}},
		indexOn("", "g"), listKey,
	} {
		r.fails(c, storage.Validation, "")
	}
}

func TestMalformedItemFailsOnlyItsCommands(t *testing.T) {
	r := rigAtVersion(t, command.V7)
	r.must(indexOn("l", ""))
	c := putValue("a", item.Bool(true))
	c.Item[len(c.Item)-1] = 2
	r.must(c)
	r.fails(update("a", "SET n = :one"), storage.Validation, "malformed")
	r.fails(when(del("a"), "l = :a"), storage.Validation, "malformed")
	r.must(del("a"))
}

// What an expression costs does not grow with how often it names a large value.
func TestRepeatedOperandsAreCheap(t *testing.T) {
	r := rigAtVersion(t, command.V6)
	r.must(putValue("list", repeated(item.Null(), 200_000)))
	r.must(putValue("twins", repeated(repeated(item.Null(), 100_000), 2)))
	var copies []command.Command
	for i := range 100 {
		r.must(putValue(fmt.Sprint(i), item.String(text(100_000))))
		copies = append(copies, update(fmt.Sprint(i), "SET "+clauses("@=l", ",", 520)))
	}
	legacy := update("list", "")
	legacy.Update, _ = expr.UpdateOf(slices.Repeat([]expr.Assignment{{Attribute: "l", Action: "ADD", Value: repeated(item.Null(), 1)}}, 1000))
	for i, tc := range []struct {
		cmd  command.Command
		want string
	}{
		{update("list", "SET "+clauses("@=list_append(l,l)", ",", 200)), "Item size to update has exceeded"},
		{update("list", "SET "+clauses("@=l", ",", 520)), "Item size to update has exceeded"},
		{transact(copies...), "[ValidationError, ValidationError,"},
		{when(del("twins"), clauses("l[0]<>l[1]", " OR ", 150)), textCondition},
		{legacy, "<nil>"},
	} {
		var res command.Result
		bytes := allocated(func() { res = r.do(tc.cmd)[0] })
		if work := r.p.applier.spent.work; !strings.Contains(fmt.Sprint(res.Err), tc.want) || bytes > 200<<20 || work > limits.EntryWork {
			t.Errorf("case %d: %v after %d MiB and %d units of work", i, res.Err, bytes>>20, work)
		}
	}
}

// searches is a legacy condition that searches "l" n times in vain.
func searches(t *testing.T, n int) *expr.Condition {
	c, err := expr.FilterOf(slices.Repeat([]expr.Comparison{{Attribute: "l", Operator: "NOT_CONTAINS", Values: []item.Value{item.String("y")}}}, n), false)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestExpensiveConditionsAreBounded(t *testing.T) {
	r := rigAtVersion(t, command.VersionSizeBudget)
	var deletes []command.Command
	for _, key := range []string{"a", "b", "c"} {
		r.must(putValue(key, item.String(text(300_000))))
		deletes = append(deletes, command.Command{Kind: command.Delete, Key: []byte(key), Condition: searches(t, 8000)})
	}
	r.fails(transact(deletes...), storage.Validation, "too expensive")
	if page, err := r.p.Page(PageRequest{Filter: searches(t, 2000)}); err != nil || !page.More || page.Count != 1 {
		t.Errorf("a page of %d items, more %v, %v; want it to end after one", page.Count, page.More, err)
	}
	deletes[0].Condition = searches(t, 15_000)
	if priors := r.p.Priors([][]byte{deletes[0].Append(nil)}, true); priors.Of != nil {
		t.Error("the leader evaluated the whole condition")
	}
	r.fails(deletes[0], storage.Validation, "too expensive")
	r.level = command.VersionSizeBudget - 1
	r.must(deletes[0])
}

func TestTransactionsOfWorstItems(t *testing.T) {
	r := rigAtVersion(t, command.VersionSizeBudget)
	worst := putValue("", tinySets(item.MaxSize-10))
	var puts, deletes []command.Command
	for i := range 27 {
		worst.Key = fmt.Append(nil, i)
		puts, deletes = append(puts, worst), append(deletes, del(string(worst.Key)))
	}
	const legal = limits.MaxTransactSize / item.MaxSize
	for some := range slices.Chunk(puts, legal) {
		r.must(transact(some...))
	}
	r.must(when(update("0", "SET n = :one"), "attribute_exists(l)"))
	if work := r.p.applier.spent.work; legal*work > limits.MaxTransactWork {
		t.Errorf("%d updates of %d units do not fit a transaction", legal, work)
	}
	if res := r.do(transact(deletes...))[0]; res.Err == nil || res.Err.Message != textTransact {
		t.Errorf("a transaction that reads 66 MB: %v", res.Err)
	}
}

func TestCommandsBeyondTheEntryBudgetAreDeferred(t *testing.T) {
	r := rigAtVersion(t, command.VersionSizeBudget)
	r.must(putValue("a", item.String(text(400_000))))
	var cmds []command.Command
	for i := range uint64(1024) {
		cmds = append(cmds, request(update("a", "ADD n :one"), 1, i+1, 1))
	}
	deferred := func(res command.Result) bool { return res.Err == ErrDeferred }
	done := slices.IndexFunc(r.do(cmds...), deferred)
	if want := limits.EntryDataBytes/800_000 + 1; done != want {
		t.Fatalf("%d commands were applied, want %d", done, want)
	}
	r.level = command.VersionSizeBudget - 1
	if slices.ContainsFunc(r.do(cmds[:50]...), deferred) {
		t.Error("an entry of the sixth level was cut short")
	}
	if n, _, _ := r.get("a").Item.Attribute("n"); n.Number() != item.NumberFromInt(50) {
		t.Errorf("50 requests have counted to %v", n.Number())
	}
}

func TestApplyLogKeepsTheLastResults(t *testing.T) {
	r := newRig(t)
	results, err := r.p.ApplyLog([]Entry{r.entry(put("a")), r.entry(put("b")), r.entry(put("c")), r.entry()})
	if err != nil || results[0] != nil || results[1] != nil || len(results[2]) != 1 {
		t.Errorf("got %v, %v", results, err)
	}
}
