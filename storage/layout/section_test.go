package layout

import (
	"bytes"
	"testing"

	"github.com/roundtabledb/roundtable/storage/engine"
)

func TestSectionOf(t *testing.T) {
	for name, tt := range map[string]struct {
		key  []byte
		want engine.Section
	}{
		"item":     {ItemKey(1, []byte("key")), engine.Section{}},
		"index":    {append(AppendSection(nil, 1, Indexes), "entry"...), engine.Section{Prefix: AppendSection(nil, 1, Indexes), Kind: engine.IndexSection}},
		"TTL":      {append(AppendSection(nil, 1, TTLQueue), "entry"...), engine.Section{Prefix: AppendSection(nil, 1, TTLQueue), Kind: engine.IndexSection}},
		"stream":   {StreamKey(1, 255, 7, 0), engine.Section{Prefix: GroupPrefix(1, StreamRecords, 255), Kind: engine.LogSection}},
		"journal":  {JournalKey(1, 2, 3, 4), engine.Section{Prefix: append(GroupPrefix(1, Journal, 2), 3), Kind: engine.LogSection}},
		"registry": {StreamKey(0, 2, 7, 0), engine.Section{}},
		"vectors":  {StreamKey(VectorKeyspace, 2, 7, 0), engine.Section{}},
		"engine's": {[]byte{0xff, 'c'}, engine.Section{}},
	} {
		if got := SectionOf(tt.key); got.Kind != tt.want.Kind || !bytes.Equal(got.Prefix, tt.want.Prefix) {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
		for n := range len(tt.want.Prefix) {
			if got := SectionOf(tt.key[:n]); got.Prefix != nil {
				t.Errorf("%s: the first %d bytes are in the section %+v", name, n, got)
			}
		}
	}
}
