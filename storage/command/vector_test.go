package command

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestVectorSettingsNeedVersion10(t *testing.T) {
	s := Settings{Epoch: 2, Stream: StreamSettings{ID: 1, View: ViewBoth}, Vectors: []index.Vector{
		{ID: 1, Name: "plain", Attribute: "v", Dimensions: 4096, Distance: schema.Cosine},
		{ID: 2, Name: "tenants", Attribute: "v", Dimensions: 3, Distance: schema.DotProduct, Projected: []string{"pk", "v"},
			Hash: &schema.KeyAttribute{Name: "tenant", Kind: item.S}, Filters: []schema.KeyAttribute{{Name: "year", Kind: item.N}}},
	}}
	b := (&Command{Kind: Configure, Settings: s}).Append(nil)
	golden(t, "command-configure-vectors", b)
	var c Command
	if err := DecodeInto(&c, b, V9); err == nil {
		t.Error("version 9 reads vector indexes")
	}
	if err := DecodeInto(&c, b, V10); err != nil || !cmp.Equal(c.Settings, s) {
		t.Errorf("got %+v, %v", c.Settings, err)
	}
	if older := s.At(V9); older.RequiredVersion() > V9 {
		t.Errorf("settings for version 9 need version %d", older.RequiredVersion())
	}
}

func TestVectorWritesRoundTrip(t *testing.T) {
	writes := []VectorWrite{{ID: 1, Bytes: 16 << 10}, {ID: 65535, Bytes: 1}}
	for i, want := range []Result{
		{Vectors: writes},
		{Vectors: writes, Millis: 12345, Indexes: []IndexWrite{{ID: 2, Units: 1}}},
		{Results: []Result{{}, {Vectors: writes}}},
	} {
		got, err := DecodeResult(want.Append(nil))
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("result %d: %v\n%s", i, err, diff)
		}
	}
	for _, trailer := range [][]byte{{0, 0, 0}, {1, 0, 0}, {0, 0, 1, 1}, {0, 0, 1, 0x80, 0x80, 4, 1}} {
		if _, err := DecodeResult(append([]byte{0}, trailer...)); err == nil {
			t.Errorf("the trailer %v was accepted", trailer)
		}
	}
}
