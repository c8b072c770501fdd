package damage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// maxStarts is how often a node may start after the damage: once to find it, once to repair it,
// and once more if it was started by the test.
const maxStarts = 3

// victim is a node and the damage that it gets in the current case.
type victim struct {
	*local.Node
	Case
	Result
	index  int
	before identity
	// starts counts the starts by the test since the damage, and exits how often the process ended by itself.
	starts, exits int
	// foundBy says what revealed the damage. It is empty if the node overwrote the damaged part or
	// never needed it.
	foundBy string
}

// identity is the part of node.json that changes with a rebuild of the node, and with a restart.
type identity struct {
	Store string
	Boot  int
}

func (v *victim) identity() (id identity, _ error) {
	text, err := os.ReadFile(filepath.Join(v.Dir, patterns[Identity]))
	if err == nil {
		err = json.Unmarshal(text, &id)
	}
	return id, err
}

func (v *victim) String() string {
	s := v.Name() + ": " + v.Description
	if v.foundBy != "" {
		s += "; found by " + v.foundBy
	}
	return fmt.Sprintf("%s; %d exits", s, v.exits)
}

func (v *victim) damage() (err error) {
	if v.before, err = v.identity(); err == nil {
		v.Result, err = v.Apply(v.Dir)
	}
	return err
}

func (v *victim) start() error {
	v.starts++
	return v.Start()
}

// flush restarts the node, which writes an SSTable and empties the caches.
func (v *victim) flush(ctx context.Context) error {
	if err := v.Process().Terminate(ctx); err != nil {
		return err
	}
	if err := v.Start(); err != nil {
		return err
	}
	return until(ctx, v.Name()+" to be ready", func(ctx context.Context) error {
		if !v.Running() {
			return v.Ready(ctx) // gives up, with the log
		}
		_, err := v.Ask(ctx, "/readyz")
		return err
	})
}

// awaitCheckpoint returns once the node has flushed its recent writes to the memtable.
func (v *victim) awaitCheckpoint(ctx context.Context) error {
	begin := time.Now()
	return local.Until(ctx, "a checkpoint", func(context.Context) (bool, error) {
		info, err := os.Stat(filepath.Join(v.Dir, patterns[Checkpoint]))
		return err == nil && info.ModTime().After(begin), err
	})
}

// keepRunning restarts a process that has exited, as a service manager would.
func (v *victim) keepRunning(ctx context.Context) error {
	if v.Running() {
		return nil
	}
	p := v.Process()
	exit := p.Wait(ctx)
	v.exits++
	if v.State == Running && v.Kind == Truncation {
		p.ExpectCrash() // access to a mapped file beyond its end raises SIGBUS
	}
	if err := p.Failure(); err != nil {
		return giveUp("%v", err)
	}
	if v.starts >= maxStarts {
		return giveUp("%s is in a crash loop (%v):\n%s", v.Name(), exit, p.Tail(10))
	}
	return v.start()
}

// remedy returns what the node's own status advises for a blocked repair, or "" if it reports none.
func (v *victim) remedy(ctx context.Context) string {
	status, _ := v.Status(ctx) // callers ask again
	for _, n := range status.Nodes {
		for _, f := range n.Integrity.Findings {
			if string(n.ID) == v.ID && f.Kind == finding.DamagedFile && f.State == finding.Blocked {
				return f.Remedy
			}
		}
	}
	return ""
}

// cost classifies what the damage has cost the node. It fails if that is more than the manual allows.
func (v *victim) cost() (string, error) {
	now, err := v.identity()
	class := ""
	switch {
	case err != nil:
		return "", err
	case now.Store != v.before.Store:
		class = "node rebuilt"
	case v.exits > 0 || now.Boot > v.before.Boot+v.starts:
		class = "node restarted"
	case v.foundBy != "":
		return "repaired in place", nil
	default:
		return "no effect", nil
	}
	if v.contained {
		return class, errors.New("the damage must not affect the whole node, but the outcome is: " + class)
	}
	if v.File == SSTableData && (v.Kind == BitFlip || v.Kind == ZeroedPage) {
		class += " for a data block"
	}
	return class, nil
}
