package wal_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/memfs"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// TestSealedLog checks that entries round-trip, that encrypted ones are not in plaintext on disk, and that a log
// cannot mix encrypted and unencrypted entries.
func TestSealedLog(t *testing.T) {
	plainAndSealed(t, func(t *testing.T, sealer *seal.Sealer) {
		fs := memfs.NewDisk()
		o := options(t, fs)
		o.Sealer, o.CacheBytes = sealer, 1
		l := open(t, o)
		g := group(t, l, 1)
		for i := range uint64(60) {
			store(t, g, entries(1+i, 1, 1, 300))
		}
		want := dump(t, l)
		closeLog(t, l)
		l = open(t, o)
		if got := dump(t, l); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("the log holds %v, want %v", got, want)
		}
		closeLog(t, l)

		names, err := fs.List(dir)
		must(t, err)
		readable := false
		for _, name := range names {
			readable = readable || bytes.Contains(contents(t, fs, name), []byte("entry 7 of term 1"))
		}
		if readable != (sealer == nil) {
			t.Errorf("an entry can be read on the disk: %t", readable)
		}

		says := "the log is encrypted, but no key was given"
		if o.Sealer = nil; sealer == nil {
			o.Sealer, says = newSealer(t), "the log is not encrypted, but a key was given"
		}
		if _, err := wal.Open(o); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("opened the other way: %v", err)
		}
	})
}
