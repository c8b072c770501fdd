package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
)

const checkpointVersion = 1

// checkpoint is the progress of a copy. A cursor advances only after its page is written, so
// a resumed copy repeats at most one page per segment.
type checkpoint struct {
	Version int `json:"version"`
	// Route names both tables. The IDs reveal a table that was deleted and created again.
	Route    string `json:"route"`
	SourceID string `json:"sourceId"`
	TargetID string `json:"targetId"`
	// Creates means that the copy creates the target, and so also applies the source's settings.
	Creates  bool     `json:"creates"`
	Segments []cursor `json:"segments"`
	Skipped  skipList `json:"skipped,omitzero"`

	mu   sync.Mutex
	path string
}

// loadCheckpoint returns nil if there is no such file.
func loadCheckpoint(path string) (*checkpoint, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	c := &checkpoint{path: path}
	if json.Unmarshal(text, c) != nil || c.Version != checkpointVersion || len(c.Segments) == 0 {
		return nil, fmt.Errorf("%s is not a checkpoint of roundtable copy: choose another file with --checkpoint", path)
	}
	return c, nil
}

func (c *checkpoint) save() error {
	return writeAtomically(c.path, true, func(w io.Writer) error { return json.NewEncoder(w).Encode(c) })
}

func (c *checkpoint) advance(segment int, to cursor, skipped []*rejection) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(skipped) > 0 {
		if err := c.Skipped.add(skipped); err != nil {
			return err
		}
	}
	c.Segments[segment] = to
	return c.save()
}

func (c *checkpoint) items() (n int64) {
	for _, s := range c.Segments {
		n += s.Items
	}
	return n
}
