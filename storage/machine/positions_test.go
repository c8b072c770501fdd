package machine

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// ofTask makes c the write at of a task of the job "job", whose checkpoint is from.
func ofTask(c command.Command, task uint32, at, from string) command.Command {
	c.Position = &command.Position{Job: "job", Task: task, At: []byte(at), From: []byte(from)}
	return c
}

func ofJob(c command.Command, job string) command.Command {
	c.Position = &command.Position{Job: job, At: c.Key}
	return c
}

func endOf(kind command.Kind, job string, task uint32) command.Command {
	return command.Command{Kind: kind, Position: &command.Position{Job: job, Task: task}}
}

// expectPosition applies a write that must succeed with a status. Unless it is evaluated, it must change nothing.
func (r *rig) expectPosition(c command.Command, want command.PositionStatus) command.Result {
	r.Helper()
	before := dump(r, r.p.engine, r.p.ks)
	res := r.must(c)
	if res.PositionStatus() != want {
		r.Fatalf("the write at %q has status %d, want %d", c.Position.At, res.PositionStatus(), want)
	}
	if want != command.Evaluated && !sameButApplied(before, dump(r, r.p.engine, r.p.ks)) {
		r.Fatalf("the write at %q took effect again", c.Position.At)
	}
	return res
}

func TestPositionedWritesTakeEffectOnce(t *testing.T) {
	for _, c := range []command.Command{put("a", "n", 1), update("a", "ADD n :one"), del("a")} {
		_, r := newParent(t)
		r.priors = true
		r.must(put("a", "n", 5))
		c = ofTask(c, 3, "2", "1")
		r.level = command.VersionPositions - 1
		r.fails(c, storage.Internal, "unknown kind")
		r.level = command.VersionPositions
		r.fails(transact(c), storage.Internal, "a position in a transaction")
		r.fails(ofTask(c, 3, "1", "2"), storage.Internal, "invalid position")

		first := r.expectPosition(c, command.Evaluated)
		r.must(put("a", "n", 100))
		r.reopen()
		if again := r.expectPosition(c, command.Repeated); !again.Applied || again.OldSize != first.OldSize || again.NewSize != first.NewSize {
			t.Errorf("the result was %+v, and is now %+v", first, again)
		}
		r.expectPosition(ofTask(put("b"), 3, "1", "1"), command.Evaluated) // a batch has no order
		r.expectPosition(ofTask(put("b", "n", 1), 4, "1", "1"), command.Evaluated)
		r.expectPosition(ofTask(put("c"), 3, "3", "3"), command.Evaluated)
		r.expectPosition(c, command.Passed)
		r.must(endOf(command.EndTask, "job", 3))
		r.reopen()
		r.expectPosition(ofTask(put("a"), 3, "3", "3"), command.Passed)
		r.expectPosition(ofTask(put("a"), 4, "1", "1"), command.Repeated)
		if n := r.keysIn(layout.Positions); n != 2 {
			t.Errorf("%d records are stored for a job with one open task", n)
		}
		r.must(endOf(command.EndJob, "job", 0))
		r.reopen()
		r.fails(ofTask(put("a"), 5, "1", "1"), storage.Unavailable, "end of its job")
		if n := r.keysIn(layout.Positions); n != 1 {
			t.Errorf("%d records are stored for an ended job", n)
		}
		r.expectPosition(ofJob(put("a"), "jo"), command.Evaluated)
	}
}

func TestOnlyFinalRefusalsAreDecided(t *testing.T) {
	_, r := newParent(t)
	c, lock := ofTask(put("a", "n", 1), 0, "1", ""), put("a")
	lock.Txn = &command.Txn{ID: txnAt(r.wall, 1), Primary: command.ItemRef{Table: "t", Key: []byte("b")}}
	r.must(lock)
	r.fails(c, storage.TransactionConflict, "")
	r.must(step(command.Finish, "a", command.Txn{ID: lock.Txn.ID, Decision: command.Aborted}))
	r.must(consumer(command.Register, FencePrefix+"1", 0, ""))
	r.fails(c, storage.ResourceNotFound, "")
	r.must(consumer(command.Remove, FencePrefix+"1", 0, ""))
	c.Deadline = r.wall - 1
	r.fails(c, storage.Unavailable, "deadline")
	c.Deadline = r.wall
	r.expectPosition(c, command.Evaluated)

	conditional := ofTask(when(put("a", "n", 2), "attribute_not_exists(pk)"), 0, "2", "")
	conditional.ReturnOnFailure = true
	invalid := ofTask(update("a", "SET n = absent + :one"), 0, "3", "")
	first := r.do(conditional, invalid)
	if err := r.fails(conditional, storage.ConditionalCheckFailed, textCondition); err.Item == nil {
		t.Error("the repeated refusal lacks the item")
	}
	r.fails(invalid, storage.Validation, first[1].Err.Message)
	r.must(put("a", "absent", 1))
	r.fails(invalid, storage.Validation, "has changed since")
	r.must(del("a"))
	r.fails(conditional, storage.ConditionalCheckFailed, textCondition)
}

func TestPositionsFollowSplitsAndSnapshots(t *testing.T) {
	reg, r := newParent(t)
	a, x := ofTask(put("a"), 0, "1", "1"), ofTask(put("x"), 0, "2", "1")
	r.do(a, endOf(command.EndTask, "job", 1), endOf(command.EndJob, "old", 0))
	r.do(x, r.prepare(attempt("m", 8))) // the position is not stored yet
	r.fails(endOf(command.EndJob, "job", 0), storage.WrongPartition, "")
	if n := r.keysIn(layout.Positions); n != 6 {
		t.Errorf("the keyspace has %d records, want three for each child", n)
	}
	for group, c := range map[uint64]command.Command{8: a, 9: x} {
		child := openRig(t, reg, group)
		child.must(del(string(c.Key)))
		other := openRegistry(t, memory(t))
		if _, err := other.Create(4, layout.Meta{Group: group, Table: "t"}); err != nil {
			t.Fatal(err)
		}
		header, chunks := send(t, child.p)
		install(t, other, group, header, chunks)
		for _, peer := range []*rig{openRig(t, other, group), child} {
			peer.expectPosition(c, command.Repeated)
			peer.expectPosition(ofTask(c, 1, "1", "1"), command.Passed)
			peer.fails(ofJob(c, "old"), storage.Unavailable, "end of its job")
		}
	}
}

func TestPositionsAreBounded(t *testing.T) {
	_, r := newParent(t)
	for i := range maxJobs {
		r.must(ofJob(put("a"), fmt.Sprint(i)))
	}
	r.fails(ofJob(put("b"), "job"), storage.LimitExceeded, "")
	r.must(endOf(command.EndJob, "unknown", 0))
	r.do(endOf(command.EndJob, "7", 0), endOf(command.EndJob, "3", 0))
	r.must(ofJob(put("b"), "job"))
	r.fails(ofJob(put("b"), "3"), storage.Unavailable, "end of its job")

	const long = 8 << 10
	at := func(i int) string { return fmt.Sprintf("%03d%s", i, strings.Repeat("x", long)) }
	fill := func(task uint32) (writes []command.Command) {
		for i := range maxTaskBytes / long {
			writes = append(writes, ofTask(del("z"), task, at(i), ""))
		}
		return writes
	}
	r.do(fill(1)...)
	r.reopen()
	r.fails(ofTask(put("c"), 1, at(900), ""), storage.LimitExceeded, "")
	r.must(ofTask(put("c"), 1, at(900), at(900)))
	for task := range uint32(maxPositionBytes / maxTaskBytes) {
		r.do(fill(2 + task)...)
	}
	if res := r.do(ofTask(put("d"), 99, "1", ""))[0]; res.Final() {
		t.Errorf("a write was admitted beside %d bytes of positions", r.p.applier.positions.bytes)
	}
	r.must(endOf(command.EndJob, "job", 0))

	var tasks []command.Command
	for task := range uint32(maxOpenTasks) {
		tasks = append(tasks, ofJob(del("z"), "0"))
		tasks[task].Position.Task = task
	}
	if r.do(tasks...); len(r.p.applier.positions.tasks) != maxOpenTasks {
		t.Errorf("%d tasks are open", len(r.p.applier.positions.tasks))
	}
	r.fails(tasks[maxOpenTasks-1], storage.LimitExceeded, "")
	r.must(endOf(command.EndTask, "0", 0))
	r.must(tasks[maxOpenTasks-1])
}

// Several attempts at a task send each increment many times and in any order, also long after its batch.
func TestEveryIncrementOfATaskCountsOnce(t *testing.T) {
	checkFew(t, 20, func(rt *rapid.T) {
		r := createRig(rt, memory(t), layout.Meta{Group: 7, Table: "t"})
		r.level, r.wall = command.NewestVersion, 1000
		var sent []command.Command
		counts := map[string]int{}
		for batch := range 6 {
			var writes []command.Command
			for i := range rapid.IntRange(1, 4).Draw(rt, "size") {
				key := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(rt, "key")
				writes = append(writes, ofTask(update(key, "ADD n :one"), 0, fmt.Sprint(batch, i), fmt.Sprint(batch)))
				counts[key]++
			}
			sent = append(sent, writes...)
			for range rapid.IntRange(0, 6).Draw(rt, "repeats") {
				writes = append(writes, sent[rapid.IntRange(0, len(sent)-1).Draw(rt, "repeated")])
			}
			order := rapid.Permutation(writes).Draw(rt, "order")
			for entry := range slices.Chunk(order, rapid.IntRange(1, 4).Draw(rt, "entry")) {
				if r.do(entry...); rapid.Bool().Draw(rt, "restart") {
					r.reopen()
				}
			}
		}
		for _, key := range slices.Sorted(maps.Keys(counts)) {
			if got := r.get(key); !got.Holds(doc("pk", key, "n", counts[key])) {
				rt.Fatalf("%s is not at %d", key, counts[key])
			}
		}
	})
}
