package sim_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/roundtabledb/roundtable/e2e/sim"
)

// isolated is set by e2e/internal/replay, which gives one run a process and a working directory of its own.
var isolated = os.Getenv("SIM_ISOLATED") != ""

// dataDir makes the directory for the nodes of a run.
func dataDir() (string, error) {
	if !isolated {
		return sim.FastDir()
	}
	if err := os.Mkdir("data", 0o700); err != nil {
		return "", err
	}
	return filepath.Abs("data")
}

func logPath(seed uint64) string {
	if isolated {
		return "nodes.log"
	}
	return filepath.Join(os.TempDir(), fmt.Sprintf("roundtable-sim-%d.log", seed))
}

// unrepeatable matches stack dumps and heap addresses, which differ even under the same schedule.
var unrepeatable = regexp.MustCompile(`(?s)goroutine \d+ \[.*|0x[0-9a-f]{9,12}\b`)

// reportObserved saves the log of an isolated run, and prints a hash of what its nodes and clients saw.
func reportObserved(rec *sim.Record) {
	hash := sha256.New()
	for _, line := range rec.Log.Lines(true) {
		if strings.Contains(line, "0x") {
			line = unrepeatable.ReplaceAllString(line, "")
		}
		fmt.Fprintln(hash, line)
	}
	// Package fmt sorts maps.
	hash.Write(unrepeatable.ReplaceAll(fmt.Appendln(nil, rec.Histories, rec.Held, rec.Work, rec.Requests, rec.Tally), nil))
	fmt.Printf("replay: observed %.16x\n%s\n", hash.Sum(nil), saveLog(rec.Plan.Seed, rec.Log))
}
