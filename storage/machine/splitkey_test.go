package machine

import (
	"encoding/binary"
	"fmt"
	"math"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func hashed(hash uint64, rest string) string {
	return string(binary.BigEndian.AppendUint64(nil, hash)) + rest
}

func TestSplitKey(t *testing.T) {
	// items returns n items with hashes from first on, step apart.
	items := func(n int, first, step uint64, size int) (puts []command.Command) {
		for i := range uint64(n) {
			c := put("", "v", text(size))
			c.Key = []byte(hashed(first+i*step, fmt.Sprintf("%04d", i)))
			puts = append(puts, c)
		}
		return puts
	}
	dominant := append(items(100, 5, 0, 100), items(2, 9, 1, 100)...)
	e := memory(t)
	ks := layout.Keyspace(0)
	for name, tt := range map[string]struct {
		lo, hi string
		local  bool
		puts   []command.Command
		key    string
		share  float64
	}{
		"empty":               {key: hashed(1<<63, "")},
		"empty range":         {lo: hashed(10, ""), hi: hashed(20, ""), key: hashed(15, "")},
		"one item":            {puts: items(1, 1, 0, 10), key: hashed(1<<63, ""), share: 1},
		"even":                {puts: items(100, 1, 1, 100), key: hashed(51, ""), share: 0.5},
		"by bytes":            {puts: append(items(90, 1, 1, 1), items(10, 100, 1, 100_000)...), key: hashed(105, ""), share: 0.5},
		"large collections":   {puts: append(items(60, 5, 0, 100), items(40, 9, 0, 100)...), key: hashed(9, ""), share: 0.6},
		"dominant collection": {puts: dominant, key: hashed(5, "0051"), share: 0.5},
		"the same with LSI":   {puts: dominant, local: true, key: hashed(9, ""), share: 0.98},
		"within one hash":     {lo: hashed(5, ""), hi: hashed(5, "x"), puts: dominant[:100], key: hashed(5, "0050"), share: 0.5},
		"indivisible":         {lo: hashed(5, ""), hi: hashed(6, ""), local: true, puts: dominant[:100]},
	} {
		ks++
		r := createRigAt(t, e, ks, layout.Meta{Group: 7, Lo: []byte(tt.lo), Hi: []byte(tt.hi)})
		r.level = command.NewestVersion
		if tt.local {
			r.must(configuring(localSettings()))
		}
		r.do(tt.puts...)
		key, share, err := r.p.SplitKey()
		if string(key) != tt.key || math.Abs(share-tt.share) > 0.01 || (storage.KindOf(err) == storage.Validation) != (tt.key == "") {
			t.Errorf("%s: got key %x with share %.2f, want %x with %.2f: %v", name, key, share, tt.key, tt.share, err)
		}
	}
}
