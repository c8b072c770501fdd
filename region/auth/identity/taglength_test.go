package identity

import (
	"strings"
	"testing"
)

func TestTagLengthsCountCharacters(t *testing.T) {
	for text, want := range map[string]struct{ key, value bool }{
		"":                       {false, true},
		strings.Repeat("é", 128): {true, true},
		strings.Repeat("é", 129): {false, true},
		strings.Repeat("é", 256): {false, true},
		strings.Repeat("é", 257): {false, false},
		"a\n":                    {false, false},
		"a\xff":                  {false, false},
	} {
		if key, value := IsTagKey(text), IsTagValue(text); key != want.key || value != want.value {
			t.Errorf("%q: valid as a key %t, as a value %t; want %+v", text, key, value, want)
		}
	}
}
