package pricing

import (
	"math"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

func defaults(t *testing.T) Prices {
	t.Helper()
	p, err := Parse([]byte(DefaultFile))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// edited returns the default file with the first old replaced.
func edited(t *testing.T, old, replacement string) string {
	t.Helper()
	if !strings.Contains(DefaultFile, old) {
		t.Fatalf("the default file has no %q", old)
	}
	return strings.Replace(DefaultFile, old, replacement, 1)
}

// AWS documents discounts of 54% and 77%, which catches a mistyped or misplaced reserved price.
func TestDefaultReservedDiscounts(t *testing.T) {
	p := defaults(t)
	for _, c := range []struct {
		block                Block
		years, rate, percent float64
	}{
		{p.OneYear.Read, 1, p.Standard.Provisioned.Read, 54},
		{p.OneYear.Write, 1, p.Standard.Provisioned.Write, 54},
		{p.ThreeYear.Read, 3, p.Standard.Provisioned.Read, 77},
		{p.ThreeYear.Write, 3, p.Standard.Provisioned.Write, 77},
	} {
		hourly := c.block.Upfront/(c.years*8760) + c.block.Hourly
		if got := math.Round(100 - hourly/c.rate); got != c.percent {
			t.Errorf("%+v saves %v%%, want %v%%", c.block, got, c.percent)
		}
	}
}

func TestParseAcceptsFilesAsPeopleSaveThem(t *testing.T) {
	crlf := strings.ReplaceAll(DefaultFile, "\n", "\r\n")
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(crlf)
	if err != nil {
		t.Fatal(err)
	}
	for name, file := range map[string]string{
		"CRLF and BOM":     "\ufeff" + crlf,
		"UTF-16":           utf16,
		"Latin-1 comment":  "# Preise f\xfcr AWS\n" + DefaultFile,
		"no-break spaces":  strings.ReplaceAll(DefaultFile, " ", "\u00a0"),
		"document markers": "---\n" + DefaultFile + "---\n",
		"quotes":           edited(t, "0.125", `"0.125"`),
		"exponent":         edited(t, "0.00013", "1.3E-04"),
		"alias":            edited(t, "0.625\n    replicated-write: 0.625", "&w 0.625\n    replicated-write: *w"),
	} {
		got, err := Parse([]byte(file))
		if err != nil || got != defaults(t) {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
	if got, err := Parse([]byte(edited(t, "0.25", "0"))); err != nil || got.Standard.Storage != 0 {
		t.Errorf("free storage: got %+v, %v", got, err)
	}
}

func TestParseRefusesByName(t *testing.T) {
	for _, c := range []struct{ file, want string }{
		{edited(t, "read: 0.125", "reads: 0.125"), "line 10: standard.on-demand.reads: unknown key\nmissing: standard.on-demand.read"},
		{DefaultFile + "backups:\n  pitr: 0.2\n", "backups: unknown key"},
		{edited(t, "  storage: 0.10\n", ""), "missing: standard-ia.storage"},
		{edited(t, "currency: USD\n", ""), "missing: currency"},
		{edited(t, "0.00081", ""), "standard-ia.provisioned.write: the value is missing"},
		{edited(t, "0.00081", "null"), "standard-ia.provisioned.write: the value is missing"},
		{edited(t, "150", "-150"), "reserved.one-year.write-upfront: the price -150 is negative"},
		{edited(t, "0.125", "0,125"), `standard.on-demand.read: "0,125" is not a price`},
		{edited(t, "0.125", "$0.125"), `standard.on-demand.read: "$0.125" is not a price`},
		{edited(t, "0.125", "NaN"), `standard.on-demand.read: "NaN" is not a price`},
		{edited(t, "0.125", "1e308"), "standard.on-demand.read: the price 1e308 is too large"},
		{edited(t, "0.125", "[1, 2]"), "standard.on-demand.read: expected one value"},
		{edited(t, "0.125", "0.125\n    read: 0.2"), "line 11: standard.on-demand.read: the key appears twice"},
		{edited(t, "2026-10-28", "01/02/2026"), `date: "01/02/2026" is not a date`},
		{"standard: 3\n", "standard: expected indented keys"},
		{"standard: &s\n  on-demand: *s\n", "standard.on-demand.on-demand: unknown key"},
		{DefaultFile + "---\ndate: 2027-01-01\n", "second YAML document"},
		{"date:2026-01-01\n", "with a space after the colon"},
		{edited(t, "  on-demand", "\ton-demand"), "indent with spaces"},
		{"# nothing\n", "no prices"},
	} {
		if _, err := Parse([]byte(c.file)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}
