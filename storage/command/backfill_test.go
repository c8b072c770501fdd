package command

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage/codec"
)

func TestBackfillPositionEncoding(t *testing.T) {
	longest := strings.Repeat("k", MaxBackfillKeyBytes)
	for position, valid := range map[BackfillPosition]bool{
		{Next: "k", Items: 300}: true, {Done: true}: true, {Next: longest}: true, {Next: longest + "k"}: false,
	} {
		s := Settings{Epoch: 1, TTLAttribute: "ttl", Backfill: position}
		r := codec.Reader{Rest: s.Append(nil)}
		got := ReadSettings(&r)
		if err := r.End("settings"); valid != (err == nil) || valid && (got.Backfill != position || got.TTLAttribute != s.TTLAttribute) {
			t.Errorf("a key of %d bytes: %v", len(position.Next), err)
		}
		if earlier := s.At(VersionBackfillPositions - 1); s.RequiredVersion() != VersionBackfillPositions || earlier.HasBackfillPosition() {
			t.Error("the position does not depend on its cluster version")
		}
	}
}
