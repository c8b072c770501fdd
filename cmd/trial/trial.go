// Package trial has a node go through what its machine may do to it: a clock that is
// wrong, a disk that is slow, and ways to other nodes that somebody else can cut.
//
// Conditions are written to a file by whoever tries the node, and followed by the node,
// as long as it runs. Without a file there is no trial, and nothing of this.
package trial

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/raftlog"
)

// Conditions is what a node goes through.
type Conditions struct {
	// Ways is where connections and packets to addresses of other nodes go instead.
	Ways map[string]string
	// Ahead is by how much the machine's clock is ahead.
	Ahead time.Duration
	// Sync is how much longer the log's disk takes to make writes durable.
	Sync time.Duration
	// IgnoreDamage switches off the detection of damaged SSTables, to test checkers. A node reads it
	// only when it starts.
	IgnoreDamage bool `json:",omitempty"`
	// SegmentBytes is the size of WAL segments, or 0 for the default. A node reads it only when it starts.
	SegmentBytes int64 `json:",omitempty"`
}

// Write writes conditions to a file. A node that follows it goes by them soon.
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

func read(file string) (*Conditions, error) {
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

// Trial is the conditions that a node is under.
type Trial struct{ now atomic.Pointer[Conditions] }

// Every is how often a node looks what its conditions are.
const Every = 50 * time.Millisecond

// Follow goes by the conditions in a file until ctx ends.
func Follow(ctx context.Context, file string) (*Trial, error) {
	c, err := read(file)
	if err != nil {
		return nil, err
	}
	t := new(Trial)
	t.now.Store(c)
	go func() {
		for range duty.Ticks(ctx, Every) {
			if c, err := read(file); err == nil { // or all stays as it is
				t.now.Store(c)
			}
		}
	}()
	return t, nil
}

// Now is what the machine's clock says.
func (t *Trial) Now() time.Time { return time.Now().Add(t.now.Load().Ahead) }

// IgnoreDamage returns Conditions.IgnoreDamage.
func (t *Trial) IgnoreDamage() bool { return t.now.Load().IgnoreDamage }

// SegmentBytes returns Conditions.SegmentBytes.
func (t *Trial) SegmentBytes() int64 { return t.now.Load().SegmentBytes }

// Way is where the way to an address of another node begins.
func (t *Trial) Way(address string) string { return cmp.Or(t.now.Load().Ways[address], address) }

// Dial connects to another node, by the way that there is to it.
func (t *Trial) Dial(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", t.Way(address))
}

// Disk is the disk of the log of a node with a data directory.
func (t *Trial) Disk(dir string) raftlog.FS { return disk{FS: raftlog.OS(), dir: dir, trial: t} }
