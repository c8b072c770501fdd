package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

const (
	referenceItems  = 8_000_000
	referenceMemory = 256 // MiB
	// copyTimeout is for work that may have to copy all data.
	copyTimeout = 2 * time.Hour
)

// reference is the reference deployment: nodes as `roundtable init` configures them, with far more
// data than memory, in a table with a GSI and TTL. Its data is kept between runs.
//
// A benchmark calls lab.loadReferences, then start, and finally reportMemory.
type reference struct {
	endpoints
	lab              *lab
	nodeCount, items int
	encrypted        bool
	binary, dir      string
	arguments        []string // of serve
	deployment       *server.Deployment
	loaded           loadRecord

	// watchers each return the peak memory of one process, and then end.
	watchers []func() server.Memory
}

// referenceSizes returns the two sizes of the table. Both consist of whole item collections.
func (l *lab) referenceSizes() (small, large int) {
	large = l.scaledCount(referenceItems)
	if l.settings.quick {
		large = 50_000
	}
	small = max(1, cmp.Or(l.settings.items, large)/10/collectionItems) * collectionItems
	return small, 10 * small
}

// referenceDuration scales the estimate for the full size.
func referenceDuration(full time.Duration) func(*lab) time.Duration {
	return func(l *lab) time.Duration {
		_, large := l.referenceSizes()
		return 30*time.Second + full/referenceItems*time.Duration(large)
	}
}

func (l *lab) referenceDir() string {
	return cmp.Or(l.settings.keep, filepath.Dir(l.dir))
}

func (l *lab) reference(nodes, items int) *reference {
	name := fmt.Sprintf("%dx%d", nodes, items)
	return &reference{
		endpoints: endpoints{name: name, region: resourceRegionName},
		lab:       l, binary: l.binary, nodeCount: nodes, items: items, encrypted: true, dir: filepath.Join(l.referenceDir(), "reference-orders-"+name),
	}
}

// unencrypted returns a baseline that differs only in having no encryption at rest.
func (r *reference) unencrypted() *reference {
	plain := r.lab.reference(r.nodeCount, r.items)
	plain.encrypted, plain.name, plain.dir = false, plain.name+"-unencrypted", plain.dir+"-unencrypted"
	return plain
}

// start runs the nodes, with further arguments of serve, and waits until they are idle. They end with the goal.
func (r *reference) start(ctx context.Context, arguments ...string) error {
	if err := r.open(ctx, arguments...); err != nil {
		return err
	}
	if err := r.run(ctx); err != nil {
		return err
	}
	return r.settle(ctx)
}

// open prepares the nodes without starting them.
func (r *reference) open(ctx context.Context, arguments ...string) error {
	l := r.lab
	l.progress.say("start %s", r.dir)
	arguments = slices.Concat([]string{"--pprof", fmt.Sprint("--memory-mb=", referenceMemory)}, r.arguments, arguments, l.settings.serve)
	d, err := server.OpenDeployment(ctx, server.RegionOptions{Binary: r.binary, Dir: r.dir, Name: r.region, Nodes: r.nodeCount, Arguments: arguments, Unencrypted: !r.encrypted})
	if err != nil {
		return err
	}
	r.deployment, r.nodes = d, &d.Region
	r.urls, r.tls, r.accessKey, r.secretKey = d.Endpoints(), d.TLS, d.AccessKey, d.SecretKey
	return nil
}

// run starts the prepared nodes.
func (r *reference) run(ctx context.Context) error {
	r.lab.keep(closer(func() error {
		defer r.stopWatchers()
		return r.nodes.Stop(context.WithoutCancel(ctx))
	}))
	return r.launch(ctx, r.nodes)
}

// launch starts the nodes that are down, and waits until they are ready.
func (r *reference) launch(ctx context.Context, down *server.Region) error {
	if err := down.Launch(); err != nil {
		return err
	}
	r.processes = r.nodes.Processes()
	r.watch(ctx, down.Processes())
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	return down.AwaitReady(ctx)
}

// lastNode is the node that benchmarks stop.
func (r *reference) lastNode() *server.Region {
	return &server.Region{Name: r.region, Nodes: r.nodes.Nodes[r.nodeCount-1:]}
}

// awaitCaughtUp waits until the last node is an up-to-date voter everywhere. Only then is the first safe to stop.
func (r *reference) awaitCaughtUp(ctx context.Context) error {
	if r.nodeCount < 3 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	var unsafe error
	err := loop.Poll(ctx, time.Second, func() (bool, error) {
		r.lab.progress.tick("%s: wait until all nodes have caught up", r.name)
		unsafe = r.deployment.Command(ctx, "node", "safe-to-stop", server.NodeID(0))
		return unsafe == nil, r.nodes.Ended()
	})
	return errors.Join(err, unsafe)
}

func (r *reference) settle(ctx context.Context) error {
	if err := r.awaitCaughtUp(ctx); err != nil {
		return err
	}
	return r.rest(ctx)
}

// rest waits for the compactions that a load has left.
func (r *reference) rest(ctx context.Context) error {
	r.awaitCompactions(ctx, r.lab)
	return errors.Join(r.nodes.Ended(), ctx.Err())
}

// profile records the first node during the next d, if -profiles is set.
func (r *reference) profile(ctx context.Context, what string, d time.Duration) (wait func()) {
	return r.lab.profile(ctx, r.nodes, r.name+"-"+what, d)
}

func (r *reference) watch(ctx context.Context, processes []int) {
	for _, pid := range processes {
		r.watchers = append(r.watchers, watchMemoryEvery(ctx, []int{pid}, 50*time.Millisecond))
	}
}

func (r *reference) stopWatchers() (peak int64) {
	for _, stop := range r.watchers {
		peak = max(peak, stop().Anonymous)
	}
	r.watchers = nil
	return peak
}

// takePeakMemory returns the most anonymous memory that any node has had since the last call.
func (r *reference) takePeakMemory(ctx context.Context) int64 {
	defer r.watch(ctx, r.processes)
	return r.stopWatchers()
}

func (r *reference) reportMemory(ctx context.Context, phase string) {
	r.lab.report(r.memoryRow(phase, r.takePeakMemory(ctx)))
}

func (r *reference) memoryRow(phase string, peak int64) judge.Row {
	row := r.lab.ratioRow(fmt.Sprintf("%s, %s: peak anonymous memory", r.name, phase), "MiB", mebibytes(peak), "--memory-mb", referenceMemory, judge.AtMost(1.25))
	if peak == 0 {
		return unjudged(row, "the system does not report it")
	}
	return row
}
