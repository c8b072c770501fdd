package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip/memnet"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/e2e/iofault/internal/plan"
	"github.com/roundtabledb/roundtable/e2e/sim/simnet"
	"github.com/roundtabledb/roundtable/storage/seal"
)

const (
	// stallAfter is how long a step waits for a persistent fault, and hangAfter how long it may take.
	stallAfter, hangAfter = 15 * time.Second, 5 * time.Minute
	// subject and partner index region.nodes.
	subject, partner = 0, 1
)

var ctx = context.Background()

// A region is the subject, alone or with a partner. One partner is no quorum, so it can neither outvote
// the subject nor replace its disk.
type region struct {
	run    plan.Run
	nodes  []*node.Node
	ledger *ledger
	tuning group.Tuning
}

func newRegion(run plan.Run, replicated bool) *region {
	r := &region{run: run, nodes: make([]*node.Node, 1), ledger: openLedger(filepath.Join(run.Root, "ledger"))}
	if replicated {
		r.nodes = append(r.nodes, nil)
	}
	return r
}

func (r *region) event(name string) {
	_, _ = os.Stat(filepath.Join(r.run.Root, plan.Subject, plan.EventPrefix+name))
}

// step repeats f until it succeeds, as a client would.
func (r *region) step(name string, f func() error) {
	defer time.AfterFunc(stallAfter, func() { r.event(plan.Stalled) }).Stop()
	defer time.AfterFunc(hangAfter, func() {
		_ = pprof.Lookup("goroutine").WriteTo(os.Stdout, 1)
		fail("hang: %s has not succeeded after %v", name, hangAfter)
	}).Stop()
	last := ""
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		err := f()
		if err == nil {
			return
		}
		if err.Error() != last {
			last = err.Error()
			fmt.Fprintf(os.Stderr, "retrying %s: %v\n", name, err)
		}
		time.Sleep(pause)
	}
}

func (r *region) config(i int) node.Config {
	id := []string{plan.Subject, "b"}[i]
	c := node.Config{
		ID: cluster.NodeID(id), Region: "eu", Dir: filepath.Join(r.run.Root, id), Expect: len(r.nodes), Partitions: 1,
		LogSegmentBytes: 64 << 10, LogCacheBytes: 64 << 10, Group: r.tuning,
		Fatal: stop, Logger: slog.New(slog.NewTextHandler(logWriter{r}, nil)),
	}
	if i != subject {
		return c
	}
	if r.run.Encrypted {
		c.Keys = []seal.Key{{1}}
	}
	// The system calls of an ingestion look like those of a flush, and those of a drop like a compaction's.
	c.Background = func() func() {
		switch pc, _, _, _ := runtime.Caller(1); filepath.Ext(runtime.FuncForPC(pc).Name()) {
		case ".ingest":
			r.event(plan.Ingested)
		case ".dropFromTables":
			r.event(plan.Dropped)
		}
		return func() {}
	}
	return c
}

type logWriter struct{ *region }

func (w logWriter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "rolled the store back") {
		w.event(plan.RolledBack)
	}
	return os.Stderr.Write(line)
}

// start starts all nodes, and creates the table before the first write.
func (r *region) start() {
	network := simnet.New(1)
	gossip := memnet.New(network.Link)
	r.step("start", func() (err error) {
		var started sync.WaitGroup
		for i := range r.nodes {
			c := r.config(i)
			c.Dial = network.Dialer(string(c.ID))
			c.Listener, err = network.Listen(string(c.ID) + ":7000")
			must(err)
			if len(r.nodes) > 1 {
				addresses := []string{"127.0.0.1:7001", "127.0.0.2:7001"}
				c.Gossip = &node.Gossip{Bind: addresses[i], Advertise: addresses[i], Seeds: addresses}
				c.Gossip.Transport, err = gossip.Attach(string(c.ID), addresses[i])
				must(err)
			}
			if r.nodes[i], err = node.New(c); err != nil {
				stop(err)
			}
		}
		for _, n := range r.nodes {
			started.Go(func() {
				if err := n.Start(ctx); err != nil {
					stop(errors.Join(err, n.Close()))
				}
			})
		}
		started.Wait()
		return nil
	})
	if r.ledger.round == 0 {
		r.step("create the table", r.createTable)
	}
}

func (r *region) close() {
	r.step("close", func() error {
		for _, n := range r.nodes {
			if err := n.Close(); err != nil {
				stop(err)
			}
		}
		return nil
	})
}

// checkpoint also leaves time for the compactions that it causes.
func (r *region) checkpoint() {
	r.step("checkpoint", func() error { return r.nodes[subject].Host().Checkpoint(ctx) })
	time.Sleep(150 * time.Millisecond)
}

// peer returns a node's peer of the table.
func (r *region) peer(i int) (*group.Group, error) {
	t, err := r.nodes[i].Lookup(tableName)
	if err != nil {
		return nil, err
	}
	g, ok := r.nodes[i].Host().Group(t.Partitions[0].Group)
	if !ok {
		return nil, errors.New("the peer is not running")
	}
	return g, nil
}

// snapshot makes a node replace its copy of the table with the other's.
func (r *region) snapshot(receiver int) {
	host := r.nodes[receiver].Host()
	r.step("request a snapshot", func() error {
		g, err := r.peer(receiver)
		if err != nil {
			return err
		}
		return host.Outvote(ctx, g, true)
	})
	r.step("install a snapshot", func() error {
		if host.SnapshotStats().Installed == 0 {
			return errors.New("none is installed")
		}
		return nil
	})
}

// verify is roundtable verify.
func (r *region) verify() {
	r.step("verify", func() error {
		v, err := r.nodes[subject].Verify(ctx, nil, integrity.VerifyOptions{}, func(integrity.Verification) {})
		if err == nil && len(v.Findings)+len(v.Unchecked) > 0 {
			err = fmt.Errorf("%+v", v)
		}
		return err
	})
}

// checkFindings keeps a repair from hiding a loss. Only EIO itself may pass for damage.
func (r *region) checkFindings() error {
	for _, n := range r.nodes {
		for _, f := range n.Checker.Status().Findings {
			requested := strings.Contains(f.Detail, "outvoted before the node restarted") // by snapshot
			if !requested && !strings.Contains(f.Detail, "input/output error") {
				fail("the fault has caused a finding: %+v", f)
			}
			if f.State != finding.Repaired {
				return fmt.Errorf("a finding is open: %+v", f)
			}
		}
	}
	return nil
}
