package machine

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// openRig opens a registered group at the newest cluster version.
func openRig(t tester, reg *Registry, group uint64) *rig {
	t.Helper()
	p, err := reg.Open(group)
	if err != nil {
		t.Fatal(err)
	}
	m := p.Meta()
	return &rig{tester: t, p: slow(p), index: m.AppliedIndex, now: hlc.FromMillis(1000), level: command.NewestVersion, wall: max(m.WallMillis, 1000)}
}

// newParent creates group 7 in a new registry.
func newParent(t *testing.T) (*Registry, *rig) {
	t.Helper()
	reg := openRegistry(t, memory(t))
	if _, err := reg.Create(1, layout.Meta{Group: 7, Table: "t", AppliedIndex: 10, AppliedTerm: 1, ConfigIndex: 10, Config: []byte("config")}); err != nil {
		t.Fatal(err)
	}
	return reg, openRig(t, reg, 7)
}

// replace installs a snapshot of p over the group's peer in reg.
func replace(t tester, reg *Registry, p *Partition) {
	t.Helper()
	header, chunks := send(t, p)
	i, err := reg.Install(p.group, header)
	if err != nil {
		t.Fatal(err)
	}
	i.Force()
	for _, c := range chunks {
		err = errors.Join(err, i.Add(c))
	}
	if err := errors.Join(err, i.Finish()); err != nil {
		t.Fatal(err)
	}
}

func attempt(key string, left uint64) *command.SplitRequest {
	return &command.SplitRequest{Key: []byte(key), Left: left, Right: left + 1}
}

func withOp(req *command.SplitRequest, op command.SplitOp) *command.SplitRequest {
	dup := *req
	dup.Op = op
	return &dup
}

func splitting(req *command.SplitRequest, op command.SplitOp) command.Command {
	return command.Command{Kind: command.Split, Split: withOp(req, op)}
}

func (r *rig) expectSplit(c command.Command, want command.SplitStatus) {
	r.Helper()
	if res := r.must(c); res.SplitStatus() != want {
		r.Fatalf("operation %d for group %d: got %q, want %q", c.Split.Op, c.Split.Left, res.SplitStatus(), want)
	}
}

// prepare prepares and counts an attempt, and returns its commit.
func (r *rig) prepare(req *command.SplitRequest) command.Command {
	r.Helper()
	r.expectSplit(splitting(req, command.PrepareSplit), command.SplitPrepared)
	commit := splitting(req, command.CommitSplit)
	var err error
	if commit.Split.Count, _, err = r.p.CountSplit(req.Left, func() error { return nil }); err != nil {
		r.Fatal(err)
	}
	return commit
}

// split splits the partition into groups 8 and 9.
func (r *rig) split(reg *Registry, key string) (left, right *rig) {
	r.Helper()
	r.expectSplit(r.prepare(attempt(key, 8)), command.SplitCommitted)
	return openRig(r.tester, reg, 8), openRig(r.tester, reg, 9)
}

func configuring(s command.Settings) command.Command {
	return command.Command{Kind: command.Configure, Settings: s}
}

func TestOnlyOneSplitAttemptCommits(t *testing.T) {
	reg, r := newParent(t)
	r.do(put("a"), put("x"))
	canceled := r.prepare(attempt("m", 8))
	r.expectSplit(splitting(canceled.Split, command.CancelSplit), command.SplitCanceled)
	r.expectSplit(splitting(attempt("m", 10), command.CancelSplit), command.SplitCanceled) // overtakes its preparation
	superseded := r.prepare(attempt("m", 12))
	commit := r.prepare(attempt("n", 14))
	refusesOthers := func() {
		for _, req := range []*command.SplitRequest{canceled.Split, attempt("m", 10), superseded.Split} {
			for _, op := range []command.SplitOp{command.PrepareSplit, command.CommitSplit, command.CancelSplit} {
				r.expectSplit(splitting(req, op), command.SplitCanceled)
			}
		}
	}
	r = openRig(t, reg, 7)
	refusesOthers()
	r.do(put("b"))
	r.expectSplit(splitting(commit.Split, command.PrepareSplit), command.SplitPrepared) // keeps the count valid
	r.expectSplit(commit, command.SplitCommitted)
	refusesOthers()
	left := openRig(t, reg, 14)
	left.must(put("c"))
	for _, op := range []command.SplitOp{command.PrepareSplit, command.CommitSplit, command.CancelSplit} {
		r.expectSplit(splitting(commit.Split, op), command.SplitCommitted)
	}
	r.expectSplit(splitting(attempt("m", 16), command.PrepareSplit), command.SplitCanceled)
	if m := openRig(t, reg, 14).p.Meta(); m.Items != 3 || m.Parent != 7 || string(m.Config) != "config" || len(reg.Peers()) != 3 {
		t.Errorf("the left child is %+v, among %+v", m, reg.Peers())
	}
}

func TestSplitIsRefused(t *testing.T) {
	for name, tt := range map[string]struct {
		between []command.Command
		want    command.SplitStatus
	}{
		"backfill": {[]command.Command{configuring(command.Settings{Epoch: 1})}, command.SplitBackfilling},
		"settings": {[]command.Command{configuring(command.Settings{Epoch: 1}), configuring(command.Settings{Epoch: 1, Backfilled: true})}, command.SplitStale},
		"load":     {[]command.Command{loadItems("v", 1)}, command.SplitStale},
		"fence":    {[]command.Command{consumer(command.Register, FencePrefix+"1", 0, "")}, command.SplitFenced},
		"deletion": {[]command.Command{step(command.Resolve, "a", command.Txn{})}, command.SplitClosed},
		"import": {[]command.Command{del("a"), {Kind: command.Import, Import: &command.ImportBatch{Next: command.ImportCursor{Step: 1}}}},
			command.SplitImporting},
	} {
		t.Run(name, func(t *testing.T) {
			reg, r := newParent(t)
			r.must(put("a"))
			commit := r.prepare(attempt("m", 8))
			r.do(tt.between...)
			before := dump(t, r.p.engine, r.p.ks)
			r.expectSplit(commit, tt.want)
			if m := r.p.Meta(); m.Retired() || len(reg.Peers()) != 1 || !sameButApplied(before, dump(t, r.p.engine, r.p.ks)) {
				t.Error("the refused commit changed something")
			}
			if tt.want >= command.SplitBackfilling { // the partition's state prevents any split
				r.expectSplit(splitting(commit.Split, command.PrepareSplit), tt.want)
				return
			}
			fresh := r.prepare(commit.Split)
			r.expectSplit(commit, command.SplitStale)
			r.expectSplit(fresh, command.SplitCommitted)
		})
	}
}

func TestMalformedSplits(t *testing.T) {
	_, r := newParent(t)
	r.must(configuring(localSettings()))
	for _, req := range []*command.SplitRequest{
		attempt("", 8), attempt("123456789", 8), attempt("m", 7), {Key: []byte("m"), Left: 8, Right: 8},
	} {
		r.fails(splitting(req, command.PrepareSplit), storage.Validation, "")
	}
	commit := r.prepare(attempt("m", 8))
	for _, totals := range []command.Totals{{}, {Items: 1, Indexes: make([]command.IndexTotal, 2)}} {
		commit.Split.Count.Totals = totals
		r.fails(commit, storage.Validation, "does not fit")
	}
}

func TestCountSplitPausesAndReadsOneView(t *testing.T) {
	reg, r := newParent(t)
	var puts []command.Command
	for i := range 2*countStepKeys + 1 {
		puts = append(puts, put(fmt.Sprint("a", i)))
	}
	r.do(puts...)
	commit := r.prepare(attempt("m", 8))
	stop := errors.New("stop")
	if _, _, err := r.p.CountSplit(8, func() error { return stop }); !errors.Is(err, stop) {
		t.Errorf("a canceled count: %v", err)
	}
	r.must(del("a0"))
	pauses := 0
	count, _, err := r.p.CountSplit(8, func() error {
		pauses++
		r.do(put(fmt.Sprint("b", pauses)), del("a999"))
		return nil
	})
	if diff := cmp.Diff(commit.Split.Count, count); err != nil || pauses != 2 || diff != "" {
		t.Fatalf("%d pauses, %v: %s", pauses, err, diff)
	}
	r.expectSplit(commit, command.SplitCommitted)
	checkMeta(t, openRig(t, reg, 8).p)
}

func TestRetiredPartition(t *testing.T) {
	reg, r := newParent(t)
	settings := indexOn("g", "").Settings
	settings.Stream = command.StreamSettings{ID: 1, View: command.ViewNew}
	first := request(returning(update("a", "ADD n :one"), command.ReturnAllNew), 1, 1, 1)
	want := r.do(configuring(settings), consumer(command.Register, "region:us", 0, ""), first)[2]
	r.prepare(attempt("m", 8))
	changed := r.p.Changed()
	left, _ := r.split(reg, "m")
	<-changed
	if diff := cmp.Diff(want, r.must(first), compareResults); diff != "" {
		t.Errorf("a retry (-want +got):\n%s", diff)
	}
	settings.Epoch, settings.Stream.ID, settings.Stream.RetentionMillis = 2, 2, 2*schema.StreamRetention
	for _, c := range []command.Command{
		put("a"), transact(put("a")), beginning(1), loadItems("v", 1), consumer(command.Register, "c", 0, ""), configuring(settings),
		step(command.Resolve, "a", command.Txn{}), follow("c", false), journaling(command.JournalRequest{Op: command.JournalTick}),
	} {
		r.fails(c, storage.WrongPartition, "has split")
	}
	r = openRig(t, reg, 7)
	p, key := r.p, []byte("a")
	failure := func(_ any, err error) error { return err }
	for i, err := range []error{
		failure(p.Get(key)), failure(p.GetAll(nil)), failure(p.Page(PageRequest{Index: 1})), failure(p.Scan(PageRequest{})),
		failure(p.TokenUsed(key, &command.Txn{}, 0)), failure(p.Compare(nil, 1)), failure(p.Digest(DigestRequest{})),
		failure(p.Export(ExportRequest{})), failure(p.Changes(1, 1)),
	} {
		if storage.KindOf(err) != storage.WrongPartition {
			t.Errorf("read %d: %v", i, err)
		}
	}
	events, err := p.Events(0, 10, 1<<20)
	if closed := []layout.Stream{{ID: 1, View: command.ViewNew, First: 1, End: 2, ClosedMillis: 1000}}; err != nil || len(events.Events) != 1 || !slices.Equal(events.Streams, closed) {
		t.Errorf("the parent's stream is %+v: %v", events, err)
	}
	left.must(put("b"))
	if events, err := left.p.Events(0, 10, 1<<20); err != nil || len(events.Events) != 1 || events.Events[0].Seq != 2 {
		t.Errorf("the child's stream is %+v: %v", events, err)
	}
	for _, drained := range []bool{false, true} {
		r.wall += schema.StreamRetention + 1
		if r.must(command.Command{Kind: command.Trim}); p.Drained() != drained {
			t.Errorf("at %d, drained is %v", r.wall, !drained)
		}
	}
	if n := r.keysIn(layout.Changes); n != 3 {
		t.Errorf("%d change records are left, want those of the children", n)
	}
}

// A read that overlaps the commit must not return what a child has written.
func TestReadsOfAParentNeverSeeItsChildren(t *testing.T) {
	reg, r := newParent(t)
	r.must(put("a"))
	done := make(chan error)
	go func() {
		for {
			page, err := r.p.Page(PageRequest{})
			if err != nil || page.Count != 1 {
				done <- err
				return
			}
		}
	}()
	left, _ := r.split(reg, "m")
	left.must(put("b"))
	if err := <-done; storage.KindOf(err) != storage.WrongPartition {
		t.Errorf("the reader ended with %v", err)
	}
}

// Data of earlier releases splits after the upgrade, once its transaction tokens have expired.
func TestSplitOfEarlierClusterVersions(t *testing.T) {
	for _, clusterVersion := range []command.ClusterVersion{command.V1, command.V6} {
		reg, r := newParent(t)
		r.level = clusterVersion
		if clusterVersion == command.V6 {
			r.do(indexOn("g", ""), tokened("t", "d", put("b")))
		}
		r.do(consumer(command.Register, "region:us", 0, ""), put("a", "g", text(2049)), put("c"), del("c"), put("x", "g", "1"))
		r.level = command.NewestVersion
		if clusterVersion == command.V6 {
			r.wall += TokenWindow - 1
			r.expectSplit(splitting(attempt("m", 8), command.PrepareSplit), command.SplitOldTokens)
			if r.must(tokened("t", "d", put("b"))).Applied {
				t.Error("a transaction from before the upgrade ran again")
			}
			r.wall++
		}
		want, _ := r.p.Changes(0, 10)
		left, right := r.split(reg, "m")
		for _, child := range []*rig{left, right} {
			checkMeta(t, child.p)
			if got, err := child.p.Changes(0, 10); err != nil || len(got) < 4 || !cmp.Equal(want, got) {
				t.Errorf("level %d: the child has changes %+v: %v", clusterVersion, got, err)
			}
		}
	}
}

func TestTransactionsAcrossASplit(t *testing.T) {
	reg, r := newParent(t)
	open, aborted := txnAt(r.wall, 1), txnAt(r.wall, 2)
	once := tokened("t", "d", put("x"), update("b", "ADD n :one"))
	r.do(once, locking(put("a"), open), locking(put("y"), open), step(command.Resolve, "z", command.Txn{ID: aborted, Force: true}),
		step(command.Commit, "a", command.Txn{ID: open, Others: []command.ItemRef{{Table: "t", Key: []byte("y")}}}))
	left, right := r.split(reg, "m")
	if r.p.Locked() || !left.p.Locked() || !right.p.Locked() {
		t.Error("the locks were not handed over")
	}
	// The retry spans two partitions now, so it starts with a lock on its smallest key.
	retry := locking(once.Ops[1], txnAt(r.wall, 3))
	retry.Txn.Token, retry.Txn.Digest = once.Txn.Token, once.Txn.Digest
	if used, err := left.p.TokenUsed([]byte("b"), once.Txn, 0); !used || err != nil || decisionIn(left.must(retry)) != command.Committed {
		t.Errorf("the token is forgotten: %v", err)
	}
	left.fails(tokened("t", "other", put("b")), storage.IdempotentParameterMismatch, "token")
	right.fails(locking(put("z"), aborted), storage.StaleRequest, "over")
	if decisionIn(left.must(step(command.Resolve, "a", command.Txn{ID: open}))) != command.Committed {
		t.Error("the commit record is lost")
	}
	right.must(step(command.Finish, "y", command.Txn{ID: open, Decision: command.Committed}))
	// Each group deletes its own tokens only.
	for i, g := range []*rig{r, right, left} {
		g.wall += 2 * TokenWindow
		before, err := g.p.TrimDue(g.wall)
		g.do()
		g.do()
		after, _ := g.p.TrimDue(g.wall)
		if n := g.keysIn(layout.KeyedTokens); err != nil || !before || after || n != []int{4, 2, 0}[i] {
			t.Errorf("group %d leaves %d tokens; due %v, then %v: %v", g.p.group, n, before, after, err)
		}
	}
}

func TestLongBacklogDoesNotBlockASplit(t *testing.T) {
	reg, r := newParent(t)
	r.do(consumer(command.Register, "region:far", 0, "state"), consumer(command.Register, "region:near", 0, ""))
	key := text(command.MaxKeySize)
	const changes = inheritedLogBytes/command.MaxKeySize + 10
	for range changes {
		r.must(del(key))
	}
	r.must(consumer(command.Advance, "region:near", changes-100, ""))
	left, _ := r.split(reg, "m")
	left.must(put("a"))
	checkMeta(t, left.p)
	if _, err := left.p.Changes(0, 1); !errors.Is(err, ErrTrimmed) || left.p.Consumers()["region:far"].Seq != 0 {
		t.Errorf("the far region reads %v, at %+v", err, left.p.Consumers())
	}
	if got, err := left.p.Changes(changes-100, 1000); err != nil || len(got) != 101 || left.p.Meta().InheritedSeq != changes {
		t.Errorf("the near region reads %d changes: %v", len(got), err)
	}
}

func TestJournalAcrossASplit(t *testing.T) {
	reg, r := newParent(t)
	id := txnAt(r.wall, 1)
	r.do(follow("c", true), locking(put("x"), id))
	r.wall = 2000
	commit := r.prepare(attempt("m", 8))
	changed := r.p.JournalChanged()
	r.do(put("a"), commit)
	<-changed
	r.wall = 5000
	r.do()
	sealed := openRig(t, reg, 7).p.Journal()
	page, err := r.p.ReadJournal(sealed, sealed.Consumers[0].Cursor, 1<<20)
	if err != nil || len(page.Records) != 1 || sealed.Resolved != 999 || sealed.ClockFloor != 2000 || sealed.Children != [2]uint64{8, 9} {
		t.Fatalf("the parent has %+v in %+v: %v", page, sealed, err)
	}
	finish := catchUp(sealed, "c")
	finish.Journal.Op = command.JournalFinish
	if !r.must(finish).Applied || r.must(catchUp(r.p.Journal(), "c")).Applied || !openRig(t, reg, 7).p.Journal().Consumers[0].Drained || r.p.Drained() {
		t.Errorf("after the last batch: %+v", r.p.Journal())
	}
	if r.must(journaling(command.JournalRequest{Op: command.JournalRemove, Name: "c"})); !r.p.Drained() {
		t.Error("the parent has not drained")
	}
	right := openRig(t, reg, 9)
	if s := right.p.Journal(); s.Parent != 7 || s.End.Seq != 0 || !s.Consumers[0].Inherited || !s.OldImages() {
		t.Errorf("the child has %+v", s)
	}
	right.must(step(command.Finish, "x", command.Txn{ID: id, Decision: command.Committed, Millis: 1000}))
	if records := right.journalRecords(); records[0].Millis <= sealed.Resolved {
		t.Errorf("the child's first record is %+v", records[0])
	}
	finish = catchUp(right.p.Journal(), "c")
	finish.Journal.Op = command.JournalFinish
	if right.must(finish).Applied || !right.must(catchUp(right.p.Journal(), "c")).Applied || right.p.Journal().Consumers[0].Inherited {
		t.Errorf("after its first batch the child has %+v", right.p.Journal())
	}
}

func TestCollectionsAcrossASplit(t *testing.T) {
	reg, r := newParent(t)
	r.must(configuring(localSettings()))
	for i := range 40 {
		r.must(post(t, command.Put, fmt.Sprint(i%10), i, "v"))
	}
	key, _, err := r.p.SplitKey()
	if err != nil {
		t.Fatal(err)
	}
	left, right := r.split(reg, string(key))
	for _, child := range []*rig{left, right} {
		checkMeta(t, child.p)
		if has, want := collectionsOf(t, child.p); len(has) != 5 || !maps.Equal(has, want) || child.p.Meta().Counts.Collections != layout.Measured {
			t.Errorf("collections are %v, want %v", has, want)
		}
	}
}

// Scans of shared sections stop among a sibling's keys, and still find all of their own.
func TestScansSkipSiblingsInSteps(t *testing.T) {
	reg, r := newParent(t)
	settings := indexOn("g", "").Settings
	settings.TTLAttribute = "ttl"
	r.must(configuring(settings))
	for i := range 20 {
		r.must(put(fmt.Sprint("a", i), "g", "1", "ttl", 1))
	}
	r.must(put("x", "g", "1", "ttl", 1))
	_, right := r.split(reg, "m")
	p := right.p
	p.skipLimit = 3
	var page PageRequest
	var from []byte
	for _, scan := range []func() (found int, err error){
		func() (int, error) {
			page.Index = 1
			got, err := p.Page(page)
			page.Lo = append(got.Last, 0)
			return got.Count, err
		},
		func() (int, error) {
			due, err := p.Due(2000, 10)
			return len(due), err
		},
		func() (int, error) {
			got, err := p.Compare(from, 10)
			from = got.Next
			return got.Entries, err
		},
		func() (int, error) {
			right.must(configuring(command.Settings{Epoch: 2}))
			strays, err := p.StaleIndexEntries(10)
			if len(strays) == 0 && !errors.Is(err, ErrScanIncomplete) {
				t.Fatalf("no strays are left: %v", err)
			}
			return len(strays), nil
		},
	} {
		calls, found := 0, 0
		for ; found == 0 && calls < 10; calls++ {
			var err error
			if found, err = scan(); err != nil {
				t.Fatal(err)
			}
		}
		if found != 1 || calls != 7 {
			t.Errorf("found %d keys in %d calls", found, calls)
		}
	}
}

func TestSplitLeavesKnownChildrenAlone(t *testing.T) {
	reg, r := newParent(t)
	r.do(indexOn("g", ""), put("a", "g", "1"), put("x", "g", "1"))
	empty, err := reg.Create(2, layout.Meta{Group: 8, Parent: 7})
	if err := errors.Join(err, reg.Destroy(9, 1)); err != nil {
		t.Fatal(err)
	}
	r.expectSplit(r.prepare(attempt("m", 8)), command.SplitCommitted)
	reg = openRegistry(t, r.p.engine)
	sweep(t, reg)
	if peers := reg.Peers(); len(peers) != 2 || peers[1] != empty || openRig(t, reg, 8).p.Meta().Parent != 7 {
		t.Errorf("the peers are %+v", peers)
	}
	if left := dump(t, r.p.engine, r.p.ks); len(left) != 3 {
		t.Errorf("want only the parent's metadata and journal state, got %q", left)
	}
}

func TestSnapshotOfARetiredParentCreatesNoChildren(t *testing.T) {
	reg, r := newParent(t)
	other, behind := newParent(t)
	for _, g := range []*rig{r, behind} {
		g.do(indexOn("g", ""), put("a", "g", "1"))
	}
	r.split(reg, "m")
	header, chunks := send(t, r.p)
	install(t, other, 7, header, chunks)
	sweep(t, other)
	installed := openRig(t, other, 7)
	installed.fails(put("a"), storage.WrongPartition, "has split")
	if len(other.Peers()) != 1 || installed.keysIn(layout.Items) != 0 || len(dump(t, other.engine, behind.p.ks)) != 0 {
		t.Errorf("items or children are left among %+v", other.Peers())
	}
}

func TestGoldenSplit(t *testing.T) {
	reg, r := newParent(t)
	r.level = command.V8
	settings := indexOn("g", "").Settings
	settings.Stream.ID = 1
	r.do(configuring(settings), consumer(command.Register, "region:us", 0, ""), follow("c", false), tokened("t", "d", put("a", "g", "1"), put("x")))
	left, _ := r.split(reg, "m")
	left.level = command.V8
	left.prepare(attempt("c", 12))
	left.must(del("a"))
	goldenStore(t, "keyspace-split", r.p.engine)
}
