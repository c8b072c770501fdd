package schema

import "testing"

func TestRetention(t *testing.T) {
	const hour = 60 * 60 * 1000
	for value, want := range map[string]int64{
		"": 0, "d": 0, "7": 0, "7w": 0, "7dd": 0, "-7d": 0, "1.5d": 0, "23h": 0, "169h": 0, "8d": 0, "99999999999999999999d": 0,
		"1d": 24 * hour, "24h": 24 * hour, "36h": 36 * hour, "7d": 168 * hour, "168h": 168 * hour,
	} {
		millis, ok := parseRetention(value)
		if ok != (want != 0) || ok && millis != want {
			t.Errorf("%q: %d, %v; want %d", value, millis, ok, want)
		}
		if CheckRetention(ConflictRetentionTag, value) != ok || !CheckRetention("team", value) {
			t.Errorf("the tag %q is judged wrongly", value)
		}
		table := Table{Tags: map[string]string{StreamRetentionTag: value}}
		if want == 0 {
			want = StreamRetention
		}
		if got := table.StreamRetentionMillis(); got != want {
			t.Errorf("a table with the tag %q keeps records for %d ms", value, got)
		}
		if got := table.ConflictRetentionMillis(); got != ConflictRetention {
			t.Errorf("its clashes are kept for %d ms", got)
		}
	}
}
