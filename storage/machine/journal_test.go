package machine

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
)

func journaling(req command.JournalRequest) command.Command {
	return command.Command{Kind: command.Journal, Journal: &req}
}

func follow(name string, oldImages bool) command.Command {
	return journaling(command.JournalRequest{Op: command.JournalRegister, Name: name, OldImages: oldImages, MaxBacklog: math.MaxInt64})
}

// catchUp advances a consumer to the end of s.
func catchUp(s *journal.State, name string) command.Command {
	return journaling(command.JournalRequest{Op: command.JournalAdvance, Name: name, Revision: s.Consumer("", name).Revision,
		Cursor: s.End, Epoch: s.Position(s.End.Seq).Epoch, Millis: s.Resolved, State: []byte("state")})
}

// journalReplica rebuilds a partition from its journal.
type journalReplica struct {
	records  []journal.Record
	latest   map[string]journal.Record
	cursor   command.JournalOffset
	resolved int64
}

// verify reads the new records block by block, checks their times and images, and compares the items.
func (j *journalReplica) verify(r *rig) {
	r.Helper()
	if j.latest == nil {
		j.latest = map[string]journal.Record{}
	}
	for s, more := r.p.Journal(), true; more; more = j.cursor != s.End {
		page, err := r.p.ReadJournal(s, j.cursor, 1)
		if err != nil || page.Resolved < j.resolved {
			r.Fatalf("resolved time %d after %d: %v", page.Resolved, j.resolved, err)
		}
		for _, c := range page.Records {
			before := j.latest[string(c.Key)]
			if c.Millis <= j.resolved || c.Millis < before.Millis {
				r.Fatalf("record %d has time %d; resolved is %d, and its key had %d", c.Seq, c.Millis, j.resolved, before.Millis)
			}
			if c.Existed != (before.New != nil) || c.HasOld && !bytes.Equal(c.Old, before.New) {
				r.Fatalf("record %d has a wrong old image", c.Seq)
			}
			j.latest[string(c.Key)], j.records = c, append(j.records, c)
		}
		j.cursor, j.resolved = page.End, page.Resolved
	}
	missing := r.p.Meta().Items
	for key, c := range j.latest {
		if stored := r.get(key); !stored.Holds(c.New) {
			r.Fatalf("key %.20q has changed since record %d", key, c.Seq)
		} else if stored.Exists {
			missing--
		}
	}
	if missing != 0 {
		r.Fatalf("%d items are not in the journal", missing)
	}
}

func (r *rig) journalRecords() []journal.Record {
	r.Helper()
	var j journalReplica
	j.verify(r)
	return j.records
}

func TestJournalRecordsEveryChange(t *testing.T) {
	for _, oldImages := range []bool{false, true} {
		r := rigAtVersion(t, command.VersionJournal)
		r.priors, r.wall = true, 10_000
		r.do(put("before"), del("before"), command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: 1, TTLAttribute: "t"}})
		if n := r.keysIn(layout.Journal); n != 0 {
			t.Fatalf("%d journal keys without a consumer", n)
		}
		r.do(follow("c", oldImages), consumer(command.Register, "region:us", 0, ""))
		for _, c := range []command.Command{
			put("a"), put("a"), put("a", "n", 1), update("a", "SET v = :a"), del("a"), del("a"), when(put("x"), "v = :a"),
			transact(put("b"), put("c")), merge("d", at(5, "us")), merge("d", at(4, "us"), "n", 1), mergeDelete("d", at(6, "us")),
			put("e", "t", 1), {Kind: command.Tend, Key: []byte("e")},
		} {
			r.do(c)
		}
		keys := ""
		for _, c := range r.journalRecords() {
			if keys += string(c.Key); c.HasOld != oldImages || c.Millis != r.wall || c.Expired != (c.Seq == 10) {
				t.Errorf("unexpected record %+v", c)
			}
		}
		if keys != "aaaabcddee" {
			t.Errorf("recorded keys %q", keys)
		}
	}
}

func TestJournalCommitTime(t *testing.T) {
	r := rigAtVersion(t, command.VersionJournal)
	id := txnAt(1000, 1)
	r.do(follow("c", false), locking(put("b"), id))
	r.wall = 2000
	r.reopen()
	if r.must(put("x")); r.p.Journal().Resolved != 999 {
		t.Errorf("resolved time %d with a lock of time 1000", r.p.Journal().Resolved)
	}
	r.must(step(command.Finish, "b", command.Txn{ID: id, Decision: command.Committed, Millis: 1500}))

	// Another participant's clock is ahead.
	r.must(locking(put("a"), id))
	commit := step(command.Commit, "a", command.Txn{ID: id, Millis: 3000, Others: []command.ItemRef{{Table: "t", Key: []byte("z")}}})
	r.must(commit)
	r.reopen()
	r.must(del("a"))
	repeated := r.must(commit)
	r.wall += 3 * TokenWindow
	if resolved := r.must(step(command.Resolve, "a", command.Txn{ID: id})); repeated.Millis != 3000 || resolved.Millis != 3000 {
		t.Errorf("the primary reports commit times %d and %d", repeated.Millis, resolved.Millis)
	}
	var times []int64
	for _, c := range r.journalRecords() {
		times = append(times, c.Millis)
	}
	if !slices.Equal(times, []int64{2000, 1500, 3000, 3000}) {
		t.Errorf("commit times %v", times)
	}
}

// A region time that was a year ahead is corrected.
func TestJournalClockIsSetBack(t *testing.T) {
	const year = 365 * 24 * 3600 * 1000
	r := rigAtVersion(t, command.VersionJournal)
	r.wall = year
	r.do(follow("c", false), put("a"))
	r.must(catchUp(r.p.Journal(), "c"))
	r.wall -= 30_000
	r.must(put("b"))
	if s := r.p.Journal(); s.Consumers[0].Gap != command.NoGap || s.Resolved != year-1 {
		t.Errorf("a leader that is slightly behind changed the clock: %+v", s)
	}

	r.wall = 5000
	if lock := r.must(locking(put("c"), txnAt(year, 1))); lock.Millis != 5000 {
		t.Errorf("a transaction would spread time %d", lock.Millis)
	}
	s := r.p.Journal()
	if c := s.Consumers[0]; c.Gap != command.GapClock || c.GapUntil != 5000 || c.Resolved != 4999 || s.Resolved != 4999 {
		t.Errorf("after the correction: %+v", s)
	}
	r.must(catchUp(s, "c"))
	for _, wall := range []int64{7000, 6000, year + 1, year} {
		r.wall = wall
		r.reopen()
		r.must(put("d", "n", int(wall%1_000_000)))
	}
	after := r.p.Journal()
	page, err := r.p.ReadJournal(after, s.End, 1<<20)
	var times []int64
	for _, c := range page.Records {
		times = append(times, c.Millis)
	}
	if err != nil || !slices.Equal(times, []int64{7000, 7000, year + 1, year + 1}) || after.Consumers[0].Gap != command.NoGap {
		t.Errorf("commit times %v, %+v, %v", times, after.Consumers, err)
	}
}

func TestJournalRefusesRegistrations(t *testing.T) {
	r := rigAtVersion(t, command.V6)
	id := txnAt(1000, 1)
	r.must(locking(put("b"), id))
	r.fails(follow("c", false), storage.Internal, "unknown kind")
	r.level = command.VersionJournal
	r.fails(follow("c", false), storage.Unavailable, "before the upgrade")
	r.must(step(command.Finish, "b", command.Txn{ID: id, Decision: command.Committed}))
	r.fails(follow("", false), storage.Validation, "name")
	for i := range limits.MaxJournalConsumers {
		r.must(follow(fmt.Sprint(i), false))
	}
	r.fails(follow("c", false), storage.Full, "consumers")
}

func TestJournalOverflowAndCleanup(t *testing.T) {
	r := rigAtVersion(t, command.VersionJournal)
	small := follow("small", false)
	small.Journal.MaxBacklog = 1000
	r.do(small, follow("large", false), put("first"))
	early := r.p.Journal()
	for i := range 3000 {
		r.must(put("a", "n", i))
	}
	s := r.p.Journal()
	if c := s.Consumer("", "small"); c.Gap != command.GapOverflow || c.GapUntil != 1000 || s.Backlog(c) > 1000 || len(r.journalRecords()) != 3001 {
		t.Errorf("after the overflow: %+v", s.Consumers)
	}
	if r.must(catchUp(early, "small")).Applied || !r.must(catchUp(s, "small")).Applied || r.must(catchUp(s, "small")).Applied {
		t.Error("the cursor must advance only from the current revision")
	}
	r.must(journaling(command.JournalRequest{Op: command.JournalRemove, Name: "large"}))
	if _, err := r.p.ReadJournal(s, early.End, 1); !errors.Is(err, journal.ErrTrimmed) {
		t.Errorf("reading deleted blocks: %v", err)
	}
	if due, err := r.p.TrimDue(r.wall); !due {
		t.Errorf("no trim is due: %v", err)
	}
	if r.must(command.Command{Kind: command.Trim}); r.keysIn(layout.Journal) != 2 {
		t.Errorf("%d journal keys are left, want only the state", r.keysIn(layout.Journal))
	}
}

func TestJournalOfLargestTransaction(t *testing.T) {
	r := rigAtVersion(t, command.VersionJournal)
	r.must(follow("c", true))
	var deletes []command.Command
	for i := range limits.MaxTransactItems {
		r.must(put(fmt.Sprint(i), "v", text(item.MaxSize-10)))
		deletes = append(deletes, del(fmt.Sprint(i)))
	}
	if res := r.do(transact(deletes...), put("next")); res[0].Err != nil || res[1].Err != ErrDeferred || len(r.journalRecords()) != 200 {
		t.Errorf("results %v and %v", res[0].Err, res[1].Err)
	}
}

// Two histories that fork have different positions, even with the same terms and lengths.
func TestJournalDetectsForks(t *testing.T) {
	history := func(forkMillis int64) *rig {
		r := rigAtVersion(t, command.VersionJournal)
		r.do(follow("c", false), put("a"))
		r.now = hlc.FromMillis(forkMillis)
		e := r.entry(put("b"))
		e.Term = 2
		if _, err := r.p.Apply([]Entry{e}); err != nil {
			t.Fatal(err)
		}
		return r
	}
	lost, r := history(2000).p.Journal(), history(3000)
	if s := r.p.Journal(); !s.Contains(lost.Position(1)) || s.Contains(lost.Position(2)) || s.Contains(s.Position(3)) {
		t.Errorf("epochs %v and %v", lost.Epochs, s.Epochs)
	}
	if r.must(catchUp(lost, "c")).Applied {
		t.Error("a cursor of the lost history was committed")
	}
}

func TestGoldenJournal(t *testing.T) {
	r := rigAtVersion(t, command.V8)
	id := txnAt(1000, 1)
	r.do(follow("c", true), put("a"))
	r.do(catchUp(r.p.Journal(), "c"), locking(put("a", "n", 1), id), locking(put("b"), id),
		step(command.Commit, "a", command.Txn{ID: id, Millis: 1200, Others: []command.ItemRef{{Table: "t", Key: []byte("b")}}}), del("a"))
	goldenStore(t, "keyspace-journal", r.p.engine)
}

func TestGoldenJournalWithAttributes(t *testing.T) {
	r := rigAtVersion(t, command.VersionJournalAttributes)
	r.do(follow("c", true), selecting("c", "g"), put("a", "g", 1, "v", 1), put("a", "g", 1, "v", 2))
	goldenStore(t, "keyspace-journal-attributes", r.p.engine)
}

func selecting(name string, attributes ...string) command.Command {
	return journaling(command.JournalRequest{Op: command.JournalSetAttributes, Name: name, Attributes: attributes})
}

func TestJournalKeepsOnlyWhatItsConsumersRead(t *testing.T) {
	r := rigAtVersion(t, command.VersionJournalAttributes)
	r.do(follow("a", true), selecting("a", "g"), follow("b", true), selecting("b", "h"))
	var cursor command.JournalOffset
	expect := func(c command.Command, images ...item.Encoded) {
		t.Helper()
		r.must(c)
		page, err := r.p.ReadJournal(r.p.Journal(), cursor, math.MaxInt64)
		var got []item.Encoded
		for _, record := range page.Records {
			got = append(got, record.Old, record.New)
		}
		if cursor = page.End; err != nil || !slices.EqualFunc(got, images, func(a, b item.Encoded) bool { return bytes.Equal(a, b) }) {
			t.Errorf("recorded %q (%v), want %q", got, err, images)
		}
	}
	expect(put("k", "v", 1), nil, doc())
	expect(put("k", "v", 2))
	expect(put("k", "v", 2, "g", 1), doc(), doc("g", 1))
	expect(put("k", "v", 3, "g", 1, "h", 1), doc("g", 1), doc("g", 1, "h", 1))
	expect(transact(put("k", "v", 4, "g", 1, "h", 1)))

	expect(follow("whole", false))
	expect(put("k", "g", 1, "h", 1), doc("pk", "k", "v", 4, "g", 1, "h", 1), doc("pk", "k", "g", 1, "h", 1))
	expect(journaling(command.JournalRequest{Op: command.JournalRemove, Name: "whole"}))
	expect(journaling(command.JournalRequest{Op: command.JournalRemove, Name: "b"}))
	expect(put("k", "g", 1, "h", 2))
	r.reopen()
	expect(put("k", "g", 1, "h", 3))
	expect(del("k"), doc("g", 1), nil)
}

func TestJournalRefusesAttributes(t *testing.T) {
	long := string(make([]byte, limits.MaxJournalAttributesBytes))
	for name, c := range map[string]struct {
		version    command.ClusterVersion
		attributes []string
	}{
		"none":           {command.VersionJournalAttributes, nil},
		"too long":       {command.VersionJournalAttributes, []string{long}},
		"an old version": {command.VersionJournalAttributes - 1, []string{"g"}},
	} {
		r := rigAtVersion(t, c.version)
		r.must(follow("a", true))
		if res := r.do(selecting("a", c.attributes...))[0]; res.Err == nil || r.p.Journal().Consumers[0].Attributes != nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestJournalIsReadFromMemoryAndDisk(t *testing.T) {
	r := rigAtVersion(t, command.VersionJournal)
	r.do(follow("c", true))
	for i := range 6 {
		if r.must(put("k", "n", i)); i == 2 {
			if err := r.p.engine.Checkpoint(); err != nil {
				t.Fatal(err)
			}
		}
		if page, err := r.p.ReadJournal(r.p.Journal(), command.JournalOffset{}, math.MaxInt64); err != nil || len(page.Records) != i+1 {
			t.Fatalf("read %d of %d records: %v", len(page.Records), i+1, err)
		}
	}
}
