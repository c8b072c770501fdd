package group

import (
	"strings"
	"sync"
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
)

// Small commands on a large item exceed the budget of one entry. Callers do not notice:
// each command is applied once, in order.
func TestDeferredCommandsAreProposedAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		leader := newNet(t, 1, func(o *Options) {
			o.Level = func() command.Level { return command.SeventhLevel }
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
