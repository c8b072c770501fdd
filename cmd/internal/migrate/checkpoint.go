package migrate

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// A copy with Follow has its own version, so that earlier releases do not resume it as a plain scan.
const (
	checkpointVersion = 1
	followVersion     = 2
)

// checkpoint is the progress of a copy. A cursor advances only after its page is written, so
// a resumed copy repeats at most one page per segment, or with Follow the pages of a second.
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

	// Stream is nil without Follow, and after a cutover to a table without a stream.
	Stream   *position   `json:"stream,omitempty"`
	Scanned  bool        `json:"scanned,omitempty"`
	Changes  int64       `json:"changes,omitempty"`
	Settings drift       `json:"settings,omitzero"`
	Sample   writeSample `json:"sample,omitzero"`
	// Discovering means that so many shards have just closed that a cutover would wait long for their children.
	Discovering bool `json:"discovering,omitempty"`
	// Exclusive means that an existing target began without items of its own.
	Exclusive bool `json:"exclusive,omitempty"`
	// SourceHasMore marks the way back from a merged table, whose own items are not copied.
	SourceHasMore bool `json:"sourceHasMore,omitempty"`
	// Compares is for the cutover of release 1.0.0. Comparison is the last one of the running copy.
	Compares   bool        `json:"compares,omitempty"`
	Comparison *comparison `json:"comparison,omitempty"`
	// Extension belongs to the last cutover that waited for a comparison.
	Extension extension `json:"extension,omitzero"`
	// Verified is what the last cutover checked.
	Verified *verification `json:"verified,omitempty"`
	// Blocker is what delays the last requested cutover.
	Blocker string `json:"obstacle,omitempty"`
	// Completed is the opposite route, from its cutover until this one starts.
	Completed string `json:"completed,omitempty"`

	mu   sync.Mutex
	path string
	// created says that this run has created the target. protected is that table, if it has got a policy.
	created   bool
	protected *table
}

// loadCheckpoint returns nil if there is no such file.
func loadCheckpoint(path string) (*checkpoint, error) { return new(checkpointReader).load(path) }

// checkpointReader polls a checkpoint, which can have megabytes, and parses it only when it has changed.
type checkpointReader struct {
	text  []byte
	state *checkpoint
}

func (r *checkpointReader) load(path string) (*checkpoint, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	} else if r.state != nil && bytes.Equal(text, r.text) {
		return r.state, nil
	}
	c := &checkpoint{path: path}
	if json.Unmarshal(text, c) != nil || !c.valid() {
		return nil, fmt.Errorf("%s is not a checkpoint of roundtable copy: choose another file with --checkpoint", path)
	}
	r.text, r.state = text, c
	return c, nil
}

func (c *checkpoint) valid() bool {
	if len(c.Segments) == 0 {
		return false
	}
	if c.Stream == nil {
		return c.Version == checkpointVersion || c.Version == followVersion && c.Completed != ""
	}
	for _, s := range c.Stream.Shards {
		if s == nil || s.State != shardReading && s.State != shardEnded && s.State != shardDone {
			return false
		}
	}
	return c.Version == followVersion && !c.Stream.through().IsZero()
}

// ownsTarget reports whether all items of the target come from the source.
func (c *checkpoint) ownsTarget() bool { return c.Creates || c.Exclusive }

func (c *checkpoint) save() error {
	if err := WriteAtomically(c.path, true, func(w *os.File) error { return json.NewEncoder(w).Encode(c) }); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(c.path))
	if err != nil {
		return err
	}
	defer dir.Close()
	// Not every file system can sync a directory.
	if err := dir.Sync(); !errors.Is(err, syscall.EINVAL) && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return nil
}

func (c *checkpoint) advance(segment int, to cursor, skipped []*rejection) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(skipped) > 0 {
		if err := c.Skipped.add(skipped); err != nil {
			return err
		}
	}
	if c.Segments[segment] = to; c.Stream != nil {
		return nil // the follower saves every second, and thousands of shards would make it slow to do so here
	}
	return c.save()
}

func (c *checkpoint) items() (n int64) {
	for _, s := range c.Segments {
		n += s.Items
	}
	return n
}
