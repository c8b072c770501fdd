package sender

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/replication/internal/checkpoint"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

func TestRecordFormat(t *testing.T) {
	r := record{position: position{phase: Scan, seq: 3, joined: at(5, "amber"), after: "key"}}
	if !bytes.Equal(r.encode(), r.position.encode()) {
		t.Error("earlier releases cannot read a record without checkpoints")
	}
	r.history, r.guard = r.history.Add(7, 9), guard{"c", hlc.Version{Time: 1, Region: "b"}, 4}
	r.ahead = position{phase: Feed, seq: 6}
	ahead := "06" + "1d" + hex.EncodeToString(r.ahead.encode())
	want := "02" + "0900010000000701" + "0163" + "00000000000000010162" + "04" + ahead + hex.EncodeToString(r.position.encode())
	if got := hex.EncodeToString(r.encode()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if back, err := decodeRecord(3, r.encode()); err != nil || !reflect.DeepEqual(back, r) {
		t.Errorf("%+v became %+v, %v", r, back, err)
	}
}

func TestLargestRecordFits(t *testing.T) {
	var r record
	for i := range uint32(1000) {
		r.history = r.history.Add(i, 1<<60)
	}
	replica := make(checkpoint.Replica, 4096)
	for i := range replica {
		replica[i].History.Epochs = []checkpoint.Mark{{Number: 1 << 40}}
	}
	r.guard.checkpoint = replica.Checkpoint()
	for _, r.position = range []position{
		{phase: Scan, after: strings.Repeat("k", command.MaxKeySize)},
		{phase: Feed, held: strings.Repeat("k", maxSamples*(maxSampleKey+100))},
	} {
		r.ahead = r.position
		if n := len(r.encode()); n > command.MaxConsumerState {
			t.Errorf("a %v takes %d bytes", r.position.phase, n)
		}
	}
}
