package sim

import (
	"bytes"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster/raft/wal/record"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestTagsAreFoundInCompressedEntries(t *testing.T) {
	want := []string{traceable("100.1"), traceable("100.2")}
	batch := command.Batch{Level: command.NewestVersion}
	for _, tag := range want {
		batch.Commands = append(batch.Commands, append(make([]byte, 1000), tag...))
	}
	data := batch.Compress(batch.Append(nil))
	if bytes.Contains(data, []byte(want[1])) {
		t.Fatal("the entry shows its tags")
	}
	frame := record.AppendEntry(make([]byte, record.FrameHeaderSize), 0, 1, &raft.Log{Index: 1, Term: 1, Data: data}, nil)
	record.SealFrame(frame, 0, 1)
	file := slices.Concat([]byte("the rest of a page"), frame)
	for split := 0; split < len(file); split++ {
		var r tagReader
		if early := r.read(file[:split], 4096); len(early) > 0 {
			t.Fatalf("%d of %d bytes have the tags %v", split, len(file), early)
		}
		if got := r.read(file[split:], int64(4096+split)); !slices.Equal(got, want) {
			t.Fatalf("split at %d: got %v, want %v", split, got, want)
		}
	}
}
