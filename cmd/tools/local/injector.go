package local

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
)

// Conditions describes the faults to inject into a node.
type Conditions struct {
	// Routes maps the addresses of other nodes to those that connections and packets use instead.
	Routes map[string]string `json:"Ways"`
	// Ahead is by how much the machine's clock is ahead.
	Ahead time.Duration
	// Sync is the latency added to each sync of the log's disk.
	Sync time.Duration
	// IgnoreDamage switches off the detection of damaged SSTables, to test checkers. A node reads it
	// only when it starts.
	IgnoreDamage bool `json:",omitempty"`
	// SegmentBytes is the size of WAL segments, or 0 for the default. A node reads it only when it starts.
	SegmentBytes int64 `json:",omitempty"`
}

// Write writes the conditions to a file. A node that polls the file applies them shortly afterwards.
func (c Conditions) Write(file string) error {
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	if err := os.WriteFile(file+".new", text, 0o600); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}

func readConditions(file string) (*Conditions, error) {
	c := new(Conditions)
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, c)
	}
	if err != nil {
		return nil, fmt.Errorf("fault injection file: %w", err)
	}
	return c, nil
}

// Injector injects faults into the node that runs it: clock skew, a slow disk, and routes to other nodes through
// proxies that a test can cut. The test writes the Conditions to a file, which the node polls while it runs. Without
// that file, no fault injection is active.
type Injector struct{ now atomic.Pointer[Conditions] }

// ConditionsInterval is the interval at which a node reads its conditions.
const ConditionsInterval = 50 * time.Millisecond

// FollowConditions polls a file for conditions until ctx ends.
func FollowConditions(ctx context.Context, file string) (*Injector, error) {
	c, err := readConditions(file)
	if err != nil {
		return nil, err
	}
	in := new(Injector)
	in.now.Store(c)
	go func() {
		for range loop.Ticks(ctx, ConditionsInterval) {
			if c, err := readConditions(file); err == nil { // on an error, keep the previous conditions
				in.now.Store(c)
			}
		}
	}()
	return in, nil
}

// Now returns the time of the skewed clock.
func (in *Injector) Now() time.Time { return time.Now().Add(in.now.Load().Ahead) }

// IgnoreDamage returns Conditions.IgnoreDamage.
func (in *Injector) IgnoreDamage() bool { return in.now.Load().IgnoreDamage }

// SegmentBytes returns Conditions.SegmentBytes.
func (in *Injector) SegmentBytes() int64 { return in.now.Load().SegmentBytes }

// Route returns the address to use in place of another node's.
func (in *Injector) Route(address string) string {
	return cmp.Or(in.now.Load().Routes[address], address)
}

// Dial connects to another node, through its replacement address if it has one.
func (in *Injector) Dial(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", in.Route(address))
}

// Disk returns the file system for the log of a node with the given data directory.
func (in *Injector) Disk(dir string) wal.FS { return slowDisk{FS: wal.OS(), dir: dir, injector: in} }
