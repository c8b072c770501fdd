package sim

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// The guarantees of a strong table, as violations name them.
const (
	TwoRegions        = "every acknowledged write is on disk in two regions"
	OneVoterPerRegion = "a group has one voter per region"
)

// traceable turns an operation's tag into one that tagPattern finds in the commands of a log.
func traceable(tag string) string { return "<write " + tag + ">" }

var tagPattern = regexp.MustCompile(`<write [a-z0-9.-]+>`)

// durability checks TwoRegions. It relies on nothing that nodes report: a region has a write
// once the write's tag went to a log file there and a later fsync of that file has returned.
// Snapshots need no tracking, as they contain only committed writes. It is safe for
// concurrent use.
type durability struct {
	mu       sync.Mutex
	regions  map[string][]string // by tag
	checked  int
	findings []string
}

func (d *durability) synced(region string, tags []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.regions == nil {
		d.regions = map[string][]string{}
	}
	for _, tag := range tags {
		if !slices.Contains(d.regions[tag], region) {
			d.regions[tag] = append(d.regions[tag], region)
		}
	}
}

// acknowledged must be called before virtual time advances past the acknowledgement.
func (d *durability) acknowledged(by *Node, tag string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.checked++
	if regions := d.regions[tag]; len(regions) < 2 {
		d.findings = append(d.findings, fmt.Sprintf("%s acknowledged %s at %v, synced in %v", by.host, tag, by.region.world.Elapsed(), regions))
	}
}

// result is how many writes were checked, and the violation if there is one.
func (d *durability) result() (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := len(d.findings)
	if n == 0 {
		return d.checked, nil
	}
	detail := fmt.Sprintf("%d of %d writes\n  %s", n, d.checked, strings.Join(d.findings[:min(n, 10)], "\n  "))
	return d.checked, &check.Violation{Promise: TwoRegions, Findings: n, Detail: detail}
}

// observedFile is a log file that reports the tags it has synced.
type observedFile struct {
	wal.File
	process *Process

	mu       sync.Mutex
	tags     tagReader
	unsynced []string
}

func (f *observedFile) WriteAt(b []byte, at int64) (int, error) {
	n, err := f.File.WriteAt(b, at)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unsynced = append(f.unsynced, f.tags.read(b[:n], at)...)
	return n, err
}

func (f *observedFile) Sync() error {
	f.mu.Lock()
	tags := f.unsynced
	f.unsynced = nil
	f.mu.Unlock()
	err := f.File.Sync()
	// A killed process writes to a disk that its machine no longer has.
	if r := f.process.node.region; err == nil && !f.process.killed.Load() {
		r.world.durability.synced(r.Name, tags)
	}
	return err
}
