package group

import (
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
)

func TestPacingRefusesClientsBeforeReplication(t *testing.T) {
	put := command.Command{Kind: command.Put, Key: []byte("k"), Item: item.Encode(item.NewItem(item.Attribute{Name: "n", Value: item.Num(item.NumberFromInt(1))}))}
	merge := put
	merge.Kind, merge.Version = command.Merge, hlc.Version{Time: 1, Region: "other"}
	s := new(snapshotStore)
	g := &Group{snapshots: s}
	s.writeLimit.Store(100)
	s.mergeHeadroom.Store(10)
	for applied, want := range map[uint64][2]error{100: {}, 110: {errPaced, nil}, 111: {errPaced, errPaced}} {
		s.appliedBytes.Store(applied)
		if got := [2]error{g.checkPace(put.Append(nil)), g.checkPace(merge.Append(nil))}; got != want {
			t.Errorf("after %d bytes: got %v, want %v", applied, got, want)
		}
	}
}

const testAllowance = 100_000

// beginPacedTransfer opens a snapshot as Raft does, and sends its first byte. end may be called repeatedly.
func beginPacedTransfer(t *testing.T, g *Group) (transfer *Transfer, end func()) {
	meta, snapshot, err := g.snapshots.Open("")
	if err == nil {
		transfer, _, err = g.BeginTransfer(t.Context(), meta.Index)
	}
	if err != nil {
		t.Fatal(err)
	}
	end = sync.OnceFunc(func() {
		transfer.Release()
		snapshot.Close()
	})
	t.Cleanup(end)
	transfer.Sent(1)
	g.PaceWrites(testAllowance)
	return transfer, end
}

// writableBytes is how much more the limit of PaceWrites admits.
func writableBytes(g *Group) uint64 {
	return g.snapshots.writeLimit.Load() - g.snapshots.appliedBytes.Load()
}

func TestBacklogIsReportedUntilTheLimitIsLifted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := newNet(t, 1, nil).leader().group
		_, end := beginPacedTransfer(t, g)
		end()
		if _, ok := g.Backlog(); !ok {
			t.Error("no backlog, so the limit would stay for ever")
		}
		g.PaceWrites(testAllowance)
		if _, ok := g.Backlog(); ok || g.snapshots.writeLimit.Load() != 0 {
			t.Error("the limit has outlasted the snapshot")
		}
	})
}

func TestPacingCountsQueuedCommands(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNet(t, 3, func(o *Options) { o.Tuning.BatchCommands = 1 })
		leader := n.leader()
		beginPacedTransfer(t, leader.group)
		n.cutOff(leader) // so that nothing is applied during the burst
		value, accepted := strings.Repeat("v", testAllowance/100), 0
		for range 200 {
			if a := leader.propose("k", value); len(a) == 0 || !errors.Is((<-a).err, errPaced) {
				accepted += len(value)
			}
		}
		if accepted == 0 || accepted > testAllowance {
			t.Errorf("accepted %d bytes with an allowance of %d", accepted, testAllowance)
		}
	})
}

func TestPacingOfAnUnderestimatedSnapshot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		leader := newNet(t, 1, nil).leader()
		leader.mustPropose("k", strings.Repeat("v", 1000))
		transfer, _ := beginPacedTransfer(t, leader.group)
		for range 100 {
			transfer.Sent(1000)
			leader.group.PaceWrites(testAllowance)
		}
		if got := writableBytes(leader.group); got < testAllowance || got > testAllowance*5/4 {
			t.Errorf("%d bytes may be written with an allowance of %d", got, testAllowance)
		}
	})
}

func TestPacingCountsTheJournal(t *testing.T) {
	bubble(t, func(t *testing.T) {
		leader := newNet(t, 1, nil).leader()
		register := command.Command{Kind: command.Journal, Journal: &command.JournalRequest{Op: command.JournalRegister, Region: "here", Name: "c", MaxBacklog: 1 << 20}}
		leader.group.Propose(register.Append(nil), func(command.Result, error) {})
		for i := range 20 {
			leader.mustPropose("k", strings.Repeat("v", 1000+i))
		}
		transfer, _ := beginPacedTransfer(t, leader.group)
		transfer.Sent(10_000) // about half
		leader.group.PaceWrites(testAllowance)
		if got := writableBytes(leader.group); got < testAllowance*2/3 || got > testAllowance*4/5 {
			t.Errorf("%d bytes may be written with an allowance of %d, want about three quarters", got, testAllowance)
		}
	})
}
