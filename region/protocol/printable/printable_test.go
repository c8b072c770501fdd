package printable

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
	"unicode"
)

const ordinary = "Grüße, 日本語, مرحبا, می\u200cخواهم, 👩\u200d👩\u200d👧 ❤\ufe0f 🏴\U000e0067\U000e0062\U000e007f \ufffd \\n"

func TestEscapes(t *testing.T) {
	for text, want := range map[string]string{
		ordinary:              ordinary,
		"a\tb\n":              "a\tb\n",
		"\x1b]0;x\a\r\x7f":    `\u001b]0;x\u0007\u000d\u007f`,
		"\u009b2J\u0085":      `\u009b2J\u0085`,
		"\u202e\u2066\u061c":  `\u202e\u2066\u061c`,
		"\u2028\u200b\ufeff":  `\u2028\u200b\ufeff`,
		"\U000e0001":          `\udb40\udc01`,
		"\x9b2J \xe2\x80 end": `\ufffd2J \ufffd\ufffd end`,
	} {
		if got := Text(text); got != want {
			t.Errorf("Text(%q) = %q, want %q", text, got, want)
		}
		for size := 1; size <= len(text); size++ {
			var out strings.Builder
			w := NewWriter(NewWriter(&out))
			for rest := text; rest != ""; rest = rest[min(size, len(rest)):] {
				part := rest[:min(size, len(rest))]
				if n, err := io.WriteString(w, part); n != len(part) || err != nil {
					t.Fatalf("wrote %d bytes of %q: %v", n, part, err)
				}
			}
			if out.String() != want || Unwrap(w) != &out {
				t.Errorf("%q in writes of %d bytes: got %q, want %q", text, size, &out, want)
			}
		}
	}
	if got, want := Line("a\tb\n"+ordinary), `a\u0009b\u000a`+ordinary; got != want {
		t.Errorf("Line: got %q, want %q", got, want)
	}
}

func TestEscapedJSONKeepsItsValue(t *testing.T) {
	var all strings.Builder
	for r := range rune(unicode.MaxRune) {
		if NeedsEscape(r) || r < 0x3000 {
			all.WriteString(`\` + string(r))
		}
	}
	document, err := json.Marshal(all.String())
	if err != nil {
		t.Fatal(err)
	}
	escaped, decoded := Text(string(document)), ""
	if err := json.Unmarshal([]byte(escaped), &decoded); err != nil || decoded != all.String() || strings.ContainsFunc(escaped, NeedsEscape) {
		t.Errorf("the value changed, or is not escaped: %v", err)
	}
}

func TestValuesStartNoRowOrColumn(t *testing.T) {
	var out strings.Builder
	Fprintf(&out, "%s\t%v\t%3d%%\t%q\n", "a\nb\tc", io.EOF, 7, "d\n")
	if want := `a\u000ab\u0009c` + "\tEOF\t  7%\t" + `"d\n"` + "\n"; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}

func TestMessageHasOneUnindentedLine(t *testing.T) {
	if got, want := Message("failed: a\nno differences\rb\n\n  cause\n"), "failed: a\n  no differences\\u000db\n\n  cause\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
