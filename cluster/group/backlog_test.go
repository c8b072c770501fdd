package group

import (
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/version"
)

func TestPacingRefusesClientsBeforeReplication(t *testing.T) {
	put := command.Command{Kind: command.Put, Key: []byte("k"), Item: item.Encode(item.NewItem(item.Attribute{Name: "n", Value: item.Num(item.NumberFromInt(1))}))}
	merge := put
	merge.Kind, merge.Version = command.Merge, version.Version{Time: 1, Region: "other"}
	var s snapshotStore
	s.writeLimit.Store(100)
	s.mergeHeadroom.Store(10)
	for applied, want := range map[uint64][2]error{100: {}, 110: {errPaced, nil}, 111: {errPaced, errPaced}} {
		s.appliedBytes.Store(applied)
		if got := [2]error{s.checkPace(put.Append(nil)), s.checkPace(merge.Append(nil))}; got != want {
			t.Errorf("after %d bytes: got %v, want %v", applied, got, want)
		}
	}
}
