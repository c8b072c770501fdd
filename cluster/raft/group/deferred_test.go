package group

import (
	"strings"
	"sync"
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Small commands on a large item exceed the budget of one entry. Callers do not notice:
// each command is applied once, in order.
func TestDeferredCommandsAreProposedAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		leader := newNet(t, 1, func(o *Options) {
		}).leader()
		leader.mustPropose("a", strings.Repeat("x", 400_000))
		add, err := expr.UpdateOf([]expr.Assignment{{Attribute: "n", Action: "ADD", Value: item.Num(item.NumberFromInt(1))}})
		if err != nil {
			t.Fatal(err)
		}
		cmd := command.Command{Kind: command.Update, Key: []byte("a"), Update: add, Return: command.ReturnUpdatedNew}
		var answers sync.WaitGroup
		for i := range int64(70) {
			answers.Add(1)
			leader.group.Propose(cmd.Append(nil), func(res command.Result, err error) {
				defer answers.Done()
				if n, _, _ := res.Item.Attribute("n"); n.Number() != item.NumberFromInt(i+1) {
					t.Errorf("command %d counted to %v: %v, %v", i+1, n.Number(), err, res.Err)
				}
			})
		}
		answers.Wait()
	})
}

func TestExpensiveLocksYieldToOtherWrites(t *testing.T) {
	lock := proposal{cmd: (&command.Command{Kind: command.Check, Key: []byte("a"), Txn: &command.Txn{}}).Append(nil)}
	write := proposal{cmd: (&command.Command{Kind: command.Delete, Key: []byte("b")}).Append(nil)}
	for name, tt := range map[string]struct {
		expensive proposal
		next      command.Kind
	}{"after a lock": {lock, command.Delete}, "after a write": {write, command.Check}} {
		p := proposer{Group: &Group{}, batch: []proposal{tt.expensive, lock, lock}}
		p.queue.putBack([]proposal{write})
		p.requeueDeferred([]command.Result{{}, {Err: machine.ErrDeferred}, {Err: machine.ErrDeferred}})
		if waiting := p.queue.shut(); len(waiting) != 3 || command.KindOf(waiting[0].cmd) != tt.next {
			t.Errorf("%s: %v wait, want three with kind %v first", name, waiting, tt.next)
		}
	}
}
