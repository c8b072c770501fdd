package model

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

const (
	// maxResidentMB bounds the peak RSS of a node with --memory-mb 256. RSS includes
	// mapped files, and the Go memory limit is a soft one.
	maxResidentMB = 1024
	// timeout ends a wait that is stuck. It is not an assertion about speed.
	timeout = 2 * time.Minute
)

// topology describes three regions. The second and third have one node.
type topology struct {
	nodes      int
	partitions []int // of a table, by region
	encrypted  bool
}

// deployment runs the nodes and watches their health.
type deployment struct {
	*local.Deployment
	topology
	t      *testing.T
	client *http.Client
	// objects is the folder of the object store.
	objects string

	// ctx ends with the first violation that any goroutine reports to abort.
	ctx      context.Context
	abort    context.CancelCauseFunc
	routines sync.WaitGroup

	// faultEpoch is odd while a fault is being injected.
	faultEpoch atomic.Int64

	mu     sync.Mutex
	peakMB int
}

func deploy(t *testing.T, top topology) *deployment {
	d := &deployment{topology: top, t: t}
	d.client = &http.Client{Transport: &http.Transport{DisableCompression: true, ExpectContinueTimeout: timeout}}
	d.ctx, d.abort = context.WithCancelCause(t.Context())
	o := local.Options{Regions: 3, Nodes: 1, NodesIn: map[string]int{local.Regions[0]: top.nodes}}
	d.objects = harness.Dir(t)
	o.Args = []string{"--object-store", "file://" + d.objects, "--object-store-buckets", bulkBucket}
	if top.encrypted {
		key := filepath.Join(harness.Dir(t), "key")
		d.must("write the encryption key", os.WriteFile(key, []byte(strings.Repeat("5a", 32)), 0o600))
		o.Args = append(o.Args, "--encryption-key-file", key)
	}
	d.Deployment = harness.New(t, o)
	t.Cleanup(func() {
		d.routines.Wait()
		d.client.CloseIdleConnections()
	})
	for i, region := range d.Regions {
		for _, n := range region.Nodes {
			n.Args = append(n.Args, "--partitions", strconv.Itoa(top.partitions[i]))
		}
	}
	return d
}

// must ends the test on an error, or on a violation that another goroutine has found.
func (d *deployment) must(what string, err error) {
	d.t.Helper()
	if cause := context.Cause(d.ctx); cause != nil {
		d.t.Fatalf("%s: %v", what, cause)
	}
	if err != nil {
		d.t.Fatalf("%s: %v", what, err)
	}
}

// permanent is an error that poll does not retry.
type permanent struct{ error }

// poll retries until try succeeds. It backs off because a try may scan a whole table.
func (d *deployment) poll(try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(d.ctx, timeout)
	defer cancel()
	for pause := 10 * time.Millisecond; ; pause = min(pause*3/2, 300*time.Millisecond) {
		err := try(ctx)
		if p, ok := err.(permanent); ok || err == nil {
			return p.error
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return err
		}
	}
}

func (d *deployment) await(what string, check func() error) {
	d.t.Helper()
	d.must("wait for "+what, d.poll(func(context.Context) error { return check() }))
}

// start starts nodes and waits until they are ready.
func (d *deployment) start(nodes ...*local.Node) {
	for _, n := range nodes {
		d.must("start "+n.Name(), n.Start())
		p := n.Process()
		d.routines.Go(func() { d.watch(p) })
	}
	ctx, cancel := context.WithTimeout(d.ctx, timeout)
	defer cancel()
	for _, n := range nodes {
		d.must("start "+n.Name(), n.Ready(ctx))
	}
}

// watch aborts the run if a process fails or exceeds the memory bound. It kills the
// latter at once to protect the machine.
func (d *deployment) watch(p *local.Process) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-d.t.Context().Done():
			return
		case <-p.Done():
			if err := p.Failure(); err != nil {
				d.abort(err)
			}
			return
		case <-tick.C:
		}
		mb := peakResidentMB(p.ID())
		d.mu.Lock()
		d.peakMB = max(d.peakMB, mb)
		d.mu.Unlock()
		if mb > maxResidentMB {
			d.abort(fmt.Errorf("%s reached an RSS of %d MiB, the bound is %d", p.Name(), mb, maxResidentMB))
			_ = p.Kill() // the harness tries again and reports the error
		}
	}
}

// peak is the largest RSS of any node so far, in MiB.
func (d *deployment) peak() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.peakMB
}

// peakResidentMB is 0 if the process has ended or the system has no /proc.
func peakResidentMB(pid int) int {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	var kb int
	_, _ = fmt.Sscan(rest, &kb)
	return kb >> 10
}

// healthy checks that nodes are ready, partitions have leaders and regions are linked.
func (d *deployment) healthy() error {
	for _, n := range d.Nodes() {
		s, err := n.Status(d.ctx)
		if err != nil {
			return err
		}
		if len(s.NotReady) > 0 {
			return fmt.Errorf("%s: not ready: %v", n.Name(), s.NotReady)
		}
		for _, remote := range s.Replication {
			if remote.Linked < len(s.Nodes) {
				return fmt.Errorf("%s: only %d nodes are linked to %s", n.Name(), remote.Linked, remote.Region)
			}
		}
		for _, t := range s.Tables {
			for _, p := range t.Partitions {
				if p.Leader == "" {
					return fmt.Errorf("%s: a partition of %.20s has no leader", n.Name(), t.Name)
				}
			}
		}
	}
	return nil
}

// operate runs an operator's command against a node and returns its output.
func (d *deployment) operate(n *local.Node, args ...string) string {
	ctx, cancel := context.WithTimeout(d.ctx, timeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, n.Binary, append(args, "--endpoint", "http://"+n.Operations)...).CombinedOutput()
	d.must(fmt.Sprintf("roundtable %.20s at %s: %.1000s", args, n.Name(), out), err)
	return string(out)
}

// replicated checks that every group of a node's region can lose a node again.
func (d *deployment) replicated(n *local.Node) error {
	s, err := n.Status(d.ctx)
	peers := map[any]int{}
	for _, node := range s.Nodes {
		for _, p := range node.Peers {
			if peers[p.Group]++; p.Changing {
				return fmt.Errorf("the membership of group %v is changing", p.Group)
			}
		}
	}
	for group, count := range peers {
		if count < 3 {
			return fmt.Errorf("group %v has %d peers", group, count)
		}
	}
	return err
}
