package machine

import (
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// txnAt is the ID of a transaction that began at a time.
func txnAt(millis int64, n byte) command.TxnID { return command.NewTxnID(millis, [8]byte{n}) }

// locking makes c lock its item for a transaction whose primary lock is "a".
func locking(c command.Command, id command.TxnID) command.Command {
	c.Txn = &command.Txn{ID: id, Primary: command.ItemRef{Table: "t", Key: []byte("a")}}
	return c
}

func step(kind command.Kind, key string, t command.Txn) command.Command {
	return command.Command{Kind: kind, Key: []byte(key), Txn: &t}
}

func decisionIn(res command.Result) command.Decision { return command.Decision(res.Seq) }

// No command changes a locked item until the transaction's write is performed.
func TestLockedItem(t *testing.T) {
	r := newTokenRig(t)
	id := txnAt(r.wall, 1)
	r.must(put("a", "n", 1))
	r.must(put("b", "n", 1))
	if res := r.must(locking(update("a", "SET n = n + :one"), id)); res.OldSize == 0 || res.NewSize == 0 {
		t.Errorf("%+v", res)
	}
	r.must(locking(del("b"), id))
	r.reopen()
	for _, c := range []command.Command{put("a"), update("a", "REMOVE n"), del("b"), merge("b", at(1, "us")), locking(put("a"), txnAt(r.wall, 2))} {
		r.fails(c, storage.TransactionConflict, "ongoing")
	}
	r.fails(transact(put("a"), put("c")), storage.TransactionCanceled, "[TransactionConflict, None]")
	for _, key := range []string{"a", "b"} {
		if s := r.get(key); !s.Item.Equal(doc("pk", key, "n", 1)) || s.Lock == nil || s.Lock.ID != id || s.Lock.Primary.Table != "t" {
			t.Errorf("%s is %+v meanwhile", key, s)
		}
	}
	page, err := r.p.Page(PageRequest{Limit: 1})
	if err != nil || len(page.Items) != 1 || len(page.Locks) != 1 {
		t.Errorf("a page of one item: %+v, %v", page, err)
	}
	others := []command.ItemRef{{Table: "t", Key: []byte("b")}}
	if res := r.must(step(command.Commit, "a", command.Txn{ID: id, Others: others})); decisionIn(res) != command.Committed {
		t.Fatalf("%+v", res)
	}
	held, decided, err := r.p.Abandoned(r.wall + 1)
	if err != nil || len(held) != 1 || string(held[0].Key) != "b" || len(decided) != 1 || string(decided[0].Key) != "a" || len(decided[0].Others) != 1 {
		t.Errorf("unfinished are %+v, %+v, %v", held, decided, err)
	}
	r.must(step(command.Finish, "b", command.Txn{ID: id, Decision: command.Committed}))
	// A reader that hit the primary lock also finishes it, while other items may still be locked.
	r.must(step(command.Finish, "a", command.Txn{ID: id, Decision: command.Committed}))
	if _, decided, err := r.p.Abandoned(r.wall + 1); err != nil || len(decided) != 1 {
		t.Errorf("the decision is forgotten: %+v, %v", decided, err)
	}
	r.must(step(command.Finish, "a", command.Txn{ID: id, Decision: command.Committed, Force: true}))
	if a, b := r.get("a"), r.get("b"); !a.Item.Equal(doc("pk", "a", "n", 2)) || a.Lock != nil || b.Exists || b.Lock != nil || r.p.Locked() {
		t.Errorf("in the end: %+v, %+v", a, b)
	}
}

// The outcome is decided once, at the primary lock. Late requests get the same outcome.
func TestPrimaryLockDecides(t *testing.T) {
	r := newTokenRig(t)
	id := txnAt(r.wall, 1)
	ask, force := step(command.Resolve, "a", command.Txn{ID: id}), step(command.Resolve, "a", command.Txn{ID: id, Force: true})
	commit := step(command.Commit, "a", command.Txn{ID: id})
	r.must(locking(put("a"), id))
	if d := decisionIn(r.must(ask)); d != command.Undecided {
		t.Errorf("young: decision %d", d)
	}
	r.wall += LockTimeout + 1
	if d := decisionIn(r.must(ask)); d != command.Aborted {
		t.Errorf("old: decision %d", d)
	}
	if d := decisionIn(r.must(commit)); d != command.Aborted || r.get("a").Exists {
		t.Errorf("committed after it was aborted: decision %d", d)
	}
	r.fails(locking(put("a"), id), storage.StaleRequest, "over")

	id = txnAt(r.wall, 2)
	commit.Txn.ID, force.Txn.ID = id, id
	r.must(locking(put("a"), id))
	r.must(commit)
	for _, c := range []command.Command{commit, force} {
		if d := decisionIn(r.must(c)); d != command.Committed {
			t.Errorf("kind %d after the commit: decision %d", c.Kind, d)
		}
	}
	r.fails(locking(put("a"), txnAt(r.wall-LockWindow-1, 3)), storage.Unavailable, "began")
	r.fails(locking(put("a"), txnAt(r.wall+LockWindow+1, 3)), storage.Unavailable, "began")
	if d := decisionIn(r.must(step(command.Commit, "b", command.Txn{ID: txnAt(r.wall, 4)}))); d != command.Aborted {
		t.Errorf("committed without a lock: decision %d", d)
	}
}

// TTL deletes a locked item only after the lock is released.
func TestExpiryWaitsForTransactions(t *testing.T) {
	r := newTokenRig(t)
	r.must(command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: 1, TTLAttribute: "n"}})
	r.must(put("a", "n", int(r.wall/1000)+1))
	id := txnAt(r.wall, 1)
	r.must(locking(check("a", "attribute_exists(pk)"), id))
	r.wall += 2000
	tend := command.Command{Kind: command.Tend, Key: []byte("a")}
	if r.must(tend); !r.get("a").Exists {
		t.Error("it expired under a lock")
	}
	r.must(step(command.Resolve, "a", command.Txn{ID: id, Force: true}))
	if r.must(tend); r.get("a").Exists {
		t.Error("it does not expire any more")
	}
}

// A closed partition commits nothing, and can be deleted once its commit records are resolved.
func TestPartitionClosedToCommits(t *testing.T) {
	r := newTokenRig(t)
	first, second := txnAt(r.wall, 1), txnAt(r.wall, 2)
	r.must(locking(put("a"), first))
	r.must(step(command.Commit, "a", command.Txn{ID: first, Others: []command.ItemRef{{Table: "other", Key: []byte("b")}}}))
	r.must(locking(put("a", "n", 2), second))
	if res := r.must(step(command.Resolve, "a", command.Txn{})); res.Applied {
		t.Error("it may go, though nobody else knows what was committed")
	}
	r.reopen()
	if d := decisionIn(r.must(step(command.Commit, "a", command.Txn{ID: second}))); d != command.Aborted {
		t.Errorf("a closed partition commits: %d", d)
	}
	if d := decisionIn(r.must(step(command.Resolve, "a", command.Txn{ID: txnAt(r.wall, 3)}))); d != command.Aborted {
		t.Errorf("what can only be aborted is told to be undecided: %d", d)
	}
	if d := decisionIn(r.must(step(command.Resolve, "a", command.Txn{ID: first}))); d != command.Committed {
		t.Errorf("what was committed is told to be %d", d)
	}
	r.must(step(command.Finish, "a", command.Txn{ID: first, Decision: command.Committed, Force: true}))
	if res := r.must(step(command.Resolve, "a", command.Txn{})); !res.Applied || r.p.Locked() {
		t.Errorf("it may not go: %+v, locked %v", res, r.p.Locked())
	}
}
