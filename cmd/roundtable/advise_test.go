package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/admin/advise/gather"
)

func runAdvise(t *testing.T, args ...string) (string, error) {
	t.Helper()
	var out bytes.Buffer
	cmd := root(nil)
	cmd.SetOut(&out)
	cmd.SetArgs(append([]string{"advise"}, args...))
	err := cmd.ExecuteContext(t.Context())
	return out.String(), err
}

func TestAdvisePrintsEditablePrices(t *testing.T) {
	printed, err := runAdvise(t, "--print-prices")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "prices.yaml")
	if err := os.WriteFile(path, []byte(strings.Replace(printed, "storage: 0.25", "storage: 0.3", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	if prices, err := readPrices(path); err != nil || prices.Standard.Storage != 0.3 {
		t.Errorf("got %+v, %v", prices, err)
	}
}

// The endpoint is invalid, so no case can reach a server.
func TestAdviseRefusesBadArguments(t *testing.T) {
	for args, want := range map[string]string{
		"":                            "accepts 1 arg",
		"orders --print-prices":       "takes no table",
		"orders --since 15d":          "invalid --since",
		"orders --since 59s":          "invalid --since",
		"orders --since 7":            "invalid --since",
		"orders --since -1d":          "invalid --since",
		"orders --sample 51s":         "--sample must be",
		"orders --sample -1s":         "--sample must be",
		"orders --prices absent.yaml": "absent.yaml",
		"orders --prices advise.go":   "read the prices advise.go",
		"orders":                      "invalid endpoint",
	} {
		if _, err := runAdvise(t, append(strings.Fields(args), "--endpoint-url", "none")...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("advise %s: got %v, want %s", args, err, want)
		}
	}
}

func TestParseSince(t *testing.T) {
	for text, want := range map[string]time.Duration{"1m": time.Minute, "1h30m": 90 * time.Minute, "14d": 336 * time.Hour} {
		if got, err := gather.ParseSince("--since", text); err != nil || got != want {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
}
