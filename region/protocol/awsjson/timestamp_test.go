package awsjson_test

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

func TestTimestampKeepsMilliseconds(t *testing.T) {
	for text, want := range map[string]int64{
		"1790000000": 1790000000000, "1790000000.123": 1790000000123, "1.790000000001E9": 1790000000001,
		"1e999": 9e15, "-1e999": -9e15,
	} {
		var in struct{ At *time.Time }
		if err := awsjson.Unmarshal([]byte(`{"At": `+text+` }`), &in); err != nil || in.At.UnixMilli() != want {
			t.Errorf("%s: got %v, %v, want %d ms", text, in.At, err, want)
		}
	}
}
