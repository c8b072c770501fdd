package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"

	"github.com/roundtabledb/roundtable/e2e/internal/replay/simkind"
)

// coverageFile is where one combined run records what it has exercised.
const coverageFile = "coverage.jsonl"

// coverage collects those records in one report, in the format of SIM_REPORT.
type coverage struct {
	file      *os.File
	temporary bool
	schedules uint64
	// earlier has the seeds that the report had at the start.
	earlier map[uint64]bool
	// pending holds a seed's records until all its schedules have passed, since a resumed search skips the seed.
	pending map[uint64][][]byte
}

// openCoverage continues the report at a path, or starts a temporary one if the path is empty.
func openCoverage(path string, schedules uint64) (c *coverage, err error) {
	c = &coverage{temporary: path == "", schedules: schedules, earlier: map[uint64]bool{}, pending: map[uint64][][]byte{}}
	if c.temporary {
		c.file, err = os.CreateTemp("", "roundtable-coverage-")
	} else {
		c.file, err = os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644)
	}
	if err != nil {
		return nil, err
	}
	for d := json.NewDecoder(c.file); d.More(); {
		var line struct{ Seed uint64 }
		if err := d.Decode(&line); err != nil {
			c.close()
			return nil, fmt.Errorf("read %s: %w", path, err)
		}
		c.earlier[line.Seed] = true
	}
	return c, nil
}

func (c *coverage) close() {
	c.file.Close()
	if c.temporary {
		os.Remove(c.file.Name())
	}
}

// add records a run that has passed.
func (c *coverage) add(r result) error {
	if len(r.coverage) == 0 {
		return nil
	}
	records := append(c.pending[r.seed], r.coverage)
	if uint64(len(records)) < c.schedules {
		c.pending[r.seed] = records
		return nil
	}
	delete(c.pending, r.seed)
	_, err := c.file.Write(bytes.Join(records, nil))
	return err
}

// check has the simulator judge the report, without running a seed.
func (c *coverage) check(ctx context.Context, out io.Writer, sim *simulator) error {
	if info, err := c.file.Stat(); err != nil || info.Size() == 0 {
		return err
	}
	cmd := exec.CommandContext(ctx, sim.binary, "-test.v", "-test.run=^"+simkind.Combined.Test+"$")
	cmd.Env = []string{"SIM_FROM=1", "SIM_COMBINED=0", "SIM_REPORT=" + c.file.Name()}
	output, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("check the coverage of the combined runs: %w\n%s", err, output)
	}
	for line := range bytes.Lines(output) {
		if _, message, ok := bytes.Cut(line, []byte(": ")); ok && line[0] == ' ' {
			fmt.Fprintf(out, "combined: %s", message)
		}
	}
	return nil
}
