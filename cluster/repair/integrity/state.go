package integrity

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/roundtabledb/roundtable/cluster"
)

// fileName holds the state as one line of JSON, and a line with its CRC-32. Losing the file only makes
// the checks run early: the hard state keeps an outvoted peer out of service.
const fileName = "integrity.json"

// state is what survives a restart. Times are in Unix milliseconds, and 0 means never.
type state struct {
	// Scrubbed is when the last complete scrub began.
	Scrubbed int64 `json:"scrubbed"`
	// ScrubbedBytes is how much that scrub read. A resumed Verify reports it.
	ScrubbedBytes int64 `json:"scrubbedBytes,omitempty"`
	// Scrubbing is nil unless a scrub is running or was interrupted.
	Scrubbing *scrubPosition `json:"scrubbing,omitempty"`
	// ScrubbedFor are the latest runs of Verify whose scrub is complete.
	ScrubbedFor []uint64 `json:"scrubbedFor,omitempty"`
	// Verifying is the position of the last resumable run of Verify at this node.
	Verifying verifyPosition `json:"verifying,omitzero"`
	// Compared has, for each group with a peer on this node, when its last complete comparison began.
	// AllCompared is the latest time that all of them have reached.
	Compared    map[cluster.GroupID]int64 `json:"compared"`
	AllCompared int64                     `json:"allCompared"`
	Findings    []*record                 `json:"findings,omitempty"`
}

func withChecksum(line []byte) []byte {
	return fmt.Appendf(bytes.Clone(line), "\n%08x\n", crc32.ChecksumIEEE(line))
}

func (c *Checker) load() {
	c.state = state{Compared: map[cluster.GroupID]int64{}}
	if c.opts.Dir == "" {
		return
	}
	text, err := os.ReadFile(filepath.Join(c.opts.Dir, fileName))
	if err == nil {
		err = errors.New("checksum mismatch")
		if line, _, _ := bytes.Cut(text, []byte("\n")); bytes.Equal(withChecksum(line), text) {
			c.saved, err = line, json.Unmarshal(line, &c.state)
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.opts.Logger.Warn("ignoring the saved times and findings of integrity checks", "file", fileName, "error", err)
	}
}

// save writes the state if it has changed. After a failure, the next call tries again.
func (c *Checker) save() {
	if c.opts.Dir == "" {
		return
	}
	c.saving.Lock()
	defer c.saving.Unlock()
	c.mu.Lock()
	line, err := json.Marshal(c.state)
	c.mu.Unlock()
	if bytes.Equal(line, c.saved) {
		return
	}
	path := filepath.Join(c.opts.Dir, fileName)
	if err == nil {
		err = os.WriteFile(path+".new", withChecksum(line), 0o600)
	}
	if err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		c.opts.Logger.Warn("failed to save the times and findings of integrity checks", "error", err)
		return
	}
	c.saved = line
}
