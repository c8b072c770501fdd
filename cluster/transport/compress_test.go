package transport_test

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/wire"
	"github.com/roundtabledb/roundtable/storage/command"
)

// compressedEntry returns the data of an entry with a command of size zeros, and its length before compression.
func compressedEntry(size int) (data []byte, plainSize int) {
	b := command.Batch{Level: command.VersionCompression, Commands: [][]byte{make([]byte, size)}}
	plain := b.Append(nil)
	return b.Compress(plain), len(plain)
}

// The chunks in which a follower applies its backlog go by the lengths of unloaded entries.
func TestUnloadedEntriesKeepTheirPlainSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFacades(t)
		defer f.stop()
		f.a.SetHooks(transport.GroupHooks{ReadEntry: raft.NewInmemStore().GetLog})
		for size, unloaded := range map[int]bool{16_000: false, 17_000: true} {
			data, plainSize := compressedEntry(size)
			entry := raft.Log{Data: data}
			if f.a.Unload(&entry); transport.Unloaded(&entry) != unloaded {
				t.Errorf("an entry of %d plain bytes: unloaded is %v", plainSize, !unloaded)
			}
			if f.a.UnloadAny(&entry); !transport.Unloaded(&entry) || len(entry.Data) != plainSize {
				t.Errorf("an entry of %d plain bytes has the length %d", plainSize, len(entry.Data))
			}
		}
	})
}

func TestPartsCountPlainBytes(t *testing.T) {
	data, plainSize := compressedEntry(400_000)
	r := request(6)
	for _, entry := range r.Entries {
		entry.Data = data
	}
	for limit, want := range map[int]int{2 * plainSize: 6, 2*plainSize + 200: 3} {
		if got := len(wire.SplitAppend(nil, r, limit)); got != want {
			t.Errorf("%d parts of at most %d bytes, want %d", got, limit, want)
		}
	}
}
