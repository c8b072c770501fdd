package machine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func tokened(name, digest string, ops ...command.Command) command.Command {
	c := transact(ops...)
	c.Txn = &command.Txn{Token: []byte(name), Digest: []byte(digest)}
	return c
}

func newTokenRig(t *testing.T) *rig {
	r := newRig(t)
	r.level, r.wall = command.VersionTransactions, 5*TokenWindow+1000
	return r
}

// A transaction is retried in the same entry, in a later one, after a restart and after its token
// expires.
func TestTokens(t *testing.T) {
	r := newTokenRig(t)
	add := tokened("t", "d", update("a", "ADD n :one"))
	for i, res := range append(r.do(add, add), r.do(add)...) {
		if res.Err != nil || res.Applied != (i == 0) || len(res.Results) != 1 || res.Results[0].NewSize == 0 {
			t.Errorf("time %d: %+v", i, res)
		}
	}
	r.reopen()
	r.wall += TokenWindow - 1
	if res := r.must(add); res.Applied {
		t.Error("it was carried out again after a restart")
	}
	r.fails(tokened("t", "e", del("a")), storage.IdempotentParameterMismatch, "token")
	r.wall++
	if res := r.must(add); !res.Applied {
		t.Error("the token counts for longer than its window")
	}
	if got := r.get("a").Item; !got.Equal(doc("pk", "a", "n", 2)) {
		t.Errorf("the item is %x", got)
	}
}

func TestTokenUsed(t *testing.T) {
	r := newTokenRig(t)
	c := tokened("t", "d", put("a"))
	expect := func(when string, now int64, want bool) {
		t.Helper()
		if used, err := r.p.TokenUsed(c.Ops[0].Key, c.Txn, now); used != want || err != nil {
			t.Errorf("%s: got %v, %v", when, used, err)
		}
	}
	expect("before the transaction", r.wall, false)
	r.must(c)
	expect("with a clock that is behind", r.wall-TokenWindow, true)
	expect("in the next period", r.wall+TokenWindow-1, true)
	expect("after its window, on an idle partition", r.wall+TokenWindow, false)
}

// A canceled transaction can be retried with the same token.
func TestCanceledLeavesNoToken(t *testing.T) {
	r := newTokenRig(t)
	c := tokened("t", "d", check("a", "attribute_exists(pk)"), put("b"))
	r.fails(c, storage.TransactionCanceled, "[ConditionalCheckFailed, None]")
	r.must(put("a"))
	if res := r.must(c); !res.Applied || !r.get("b").Exists {
		t.Errorf("tried again: %+v", res)
	}
}

// A transaction may delete more data than its response can carry.
func TestImagesOfATransaction(t *testing.T) {
	r := newTokenRig(t)
	var ops []command.Command
	for i := range 12 {
		key := fmt.Sprint(i)
		r.must(put(key, "v", strings.Repeat("x", 400_000)))
		ops = append(ops, returning(del(key), command.ReturnAllOld))
	}
	images := 0
	for _, res := range r.must(transact(ops...)).Results {
		images += len(res.Item)
	}
	if images < 3<<20 || images > command.MaxTransactSize {
		t.Errorf("the answer has images of %d bytes", images)
	}
}

// Each entry deletes a bounded number of expired tokens, and no valid one.
func TestExpiredTokensAreDeleted(t *testing.T) {
	r := newTokenRig(t)
	const many = 3*trimStep + 1
	var cmds []command.Command
	for i := range many {
		cmds = append(cmds, tokened(fmt.Sprint(i), "d", put("a", "n", i)))
	}
	r.do(cmds...)
	left := func() (n int) {
		for _, line := range dump(r, r.p.engine, r.p.ks) {
			if strings.HasPrefix(line, string(layout.Tokens)) {
				n++
			}
		}
		return n
	}
	r.wall += TokenWindow
	r.do()
	r.do()
	if n := left(); n != many {
		t.Errorf("%d of %d tokens are left in the next period", n, many)
	}
	r.wall += TokenWindow
	r.do()
	for i, want := range []int{2*trimStep + 1, trimStep + 1, 1, 0, 0} {
		if r.do(); left() != want {
			t.Errorf("after %d entries %d tokens are left, want %d", i+1, left(), want)
		}
		if i == 1 {
			r.reopen()
		}
	}
}
