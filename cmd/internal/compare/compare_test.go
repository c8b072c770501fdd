package compare

import (
	"fmt"
	"maps"
	"testing"
)

func TestDifferences(t *testing.T) {
	for _, passBytes := range []int64{100, 1 << 20} {
		c := New()
		defer c.Close()
		c.passBytes = passBytes
		set := func(side Side, key int, digest string) {
			if err := c.Set(side, fmt.Append(nil, key), []byte(digest)); err != nil {
				t.Fatal(err)
			}
		}
		for i := range 3000 {
			set(Source, i, "same")
			set(Target, 2999-i, "same")
		}
		set(Source, 1, "")
		set(Source, 2, "other")
		set(Source, 3000, "only")
		set(Source, 3001, "")
		got := map[string]Kind{}
		counts, err := c.Result(t.Context(), func(key []byte, kind Kind) { got[string(key)] = kind })
		if err != nil || counts != (Counts{3000, 3000, 1, 1, 1}) || !maps.Equal(got, map[string]Kind{"1": Extra, "2": Changed, "3000": Missing}) {
			t.Errorf("with passes of %d bytes: %+v, %v, %v", passBytes, counts, got, err)
		}
	}
}
