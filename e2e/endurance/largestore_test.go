package endurance_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/bench/wire"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
	"github.com/roundtabledb/roundtable/e2e/must"
)

const (
	storeClients = 8
	storeMemory  = 512 // MiB
	// stallTimeout is how long a start may take, or a client may go without success.
	stallTimeout = 10 * time.Minute
	lastLevel    = 6
)

// largeStore is a run of TestLargeStore.
type largeStore struct {
	node    *server.Deployment
	log     *log.Logger
	random  *rand.Rand
	size    int64
	clients []*storeClient

	live, checked, unacknowledged, refusals atomic.Int64

	// Only the test's goroutine uses the rest.
	peakMemory int64
	kills      int
	tables     map[uint64]badger.TableManifest
	// depth is the most levels below level 0 that were in use at once.
	depth int
	// rewritten counts the SSTables that left the last level since the last look at a shallower store.
	rewritten int
}

// TestLargeStore compares one encrypted node with a model, while it grows far beyond its memory and is killed repeatedly.
func TestLargeStore(t *testing.T) {
	if os.Getenv("LARGE_STORE_SEED") == "" {
		t.Skip("set LARGE_STORE_SEED, or run make soak ONLY=large-store")
	}
	r, ctx := newLargeStore(t), t.Context()
	must.Succeed(t, r.start(ctx))
	must.Succeed(t, r.clients[0].call(ctx, "CreateTable", `"BillingMode":"PAY_PER_REQUEST",
		"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"},{"AttributeName":"sk","AttributeType":"S"}],
		"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"},{"AttributeName":"sk","KeyType":"RANGE"}]`, new(any)))

	must.Succeed(t, r.supervise(ctx, "load", r.killer(), r.eachClient(func(c *storeClient, ctx context.Context) error {
		return c.grow(ctx, r.size/storeClients)
	})))
	must.Succeed(t, r.crash(ctx))
	must.Succeed(t, r.supervise(ctx, "Scan", nil, r.checkScan))
	must.Succeed(t, r.supervise(ctx, "reverse Queries", nil, r.eachClient((*storeClient).checkReverseQueries)))
	must.Succeed(t, r.supervise(ctx, "verify", nil, func(ctx context.Context) error { return r.node.Command(ctx, "verify") }))
	must.Succeed(t, r.node.Stop(ctx))
	must.Succeed(t, r.readLevels())

	r.log.Printf("no item differs; peak anonymous memory was %.2f times --memory-mb", float64(r.peakMemory)/(storeMemory<<20))
	want := 2
	if r.size >= 20e9 {
		want = 3
	}
	if r.size < 2e9 {
		r.log.Print("the levels are not checked below 2 GB")
	} else if r.depth < want || r.rewritten == 0 {
		t.Errorf("%d levels below level 0 were in use, and %d SSTables of the last were then rewritten; want %d levels and some SSTables", r.depth, r.rewritten, want)
	}
}

func newLargeStore(t *testing.T) *largeStore {
	seed, seedErr := strconv.ParseUint(os.Getenv("LARGE_STORE_SEED"), 10, 64)
	gigabytes, err := strconv.ParseFloat(cmp.Or(os.Getenv("LARGE_STORE_GB"), "25"), 64)
	if seedErr != nil || err != nil || !(gigabytes >= 0.01) {
		t.Fatal("LARGE_STORE_SEED must be an unsigned integer, and LARGE_STORE_GB at least 0.01")
	}
	r := &largeStore{size: int64(gigabytes * 1e9), random: rand.New(rand.NewPCG(seed, storeClients))}
	state := must.Get(filepath.Abs("../../.roundtable"))
	dir := filepath.Join(state, "large-store", time.Now().Format("20060102-150405"))
	// Old versions, compactions and the WAL need the rest.
	must.Succeed(t, server.RequireSpace(dir, r.size*3/2+2<<30))
	r.node, err = server.OpenDeployment(t.Context(), server.RegionOptions{
		Binary: cmp.Or(os.Getenv("ROUNDTABLE_BINARY"), filepath.Join(state, "bin", "roundtable")),
		Dir:    dir, Name: "local-1", Nodes: 1, Arguments: []string{"--pprof", fmt.Sprint("--memory-mb=", storeMemory)},
	})
	must.Succeed(t, err)
	events := must.Get(os.Create(filepath.Join(dir, "events.log")))
	r.log = log.New(io.MultiWriter(events, t.Output()), "", log.Ltime)
	r.log.Printf("seed %d, %v GB in %s, https://%s/debug/pprof/", seed, gigabytes, dir, r.node.Nodes[0].Operations)
	t.Cleanup(func() {
		must.Succeed(t, errors.Join(r.node.Kill(), events.Close()))
		if !t.Failed() {
			must.Succeed(t, os.RemoveAll(r.node.Nodes[0].Dir))
		}
	})
	for i := range storeClients {
		c := wire.New(wire.Options{URL: must.Get(url.Parse(r.node.Endpoints()[0])), TLS: r.node.TLS, Region: r.node.Name, AccessKey: r.node.AccessKey, SecretKey: r.node.SecretKey})
		t.Cleanup(c.Close)
		r.clients = append(r.clients, &storeClient{Client: c, run: r, model: newStoreModel(i), random: rand.New(rand.NewPCG(seed, uint64(i)))})
	}
	return r
}

// noteRefusal logs a sample of the error responses. Broken connections are expected.
func (r *largeStore) noteRefusal(operation string, err error) {
	if _, ok := errors.AsType[*wire.StatusError](err); ok && r.refusals.Add(1)%50 == 1 {
		r.log.Printf("%s: %.300v", operation, err)
	}
}

func (r *largeStore) eachClient(work func(*storeClient, context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		all, ctx := errgroup.WithContext(ctx)
		for _, c := range r.clients {
			all.Go(func() error { return work(c, ctx) })
		}
		return all.Wait()
	}
}

// supervise runs work, and meanwhile watches the node and calls fault, which may be nil.
func (r *largeStore) supervise(ctx context.Context, phase string, fault, work func(context.Context) error) error {
	working, cancel := context.WithCancel(ctx)
	var worker errgroup.Group
	worker.Go(func() error {
		defer cancel()
		return work(working)
	})
	var err error
	for logged := time.Now(); err == nil && loop.Sleep(working, 50*time.Millisecond); {
		if m, err := server.MemoryOf(r.node.Processes()[0]); err == nil {
			r.peakMemory = max(r.peakMemory, m.Anonymous)
		}
		if err = r.node.Ended(); err == nil && fault != nil {
			err = fault(ctx)
		}
		if time.Since(logged) > 30*time.Second {
			logged = time.Now()
			r.logProgress(phase)
		}
	}
	cancel()
	err = cmp.Or(err, worker.Wait())
	r.logProgress(phase + " ended")
	return err
}

func (r *largeStore) logProgress(phase string) {
	r.log.Printf("%s: %.2f GB live, %d items checked, %d kills, %d unacknowledged batches, %d error responses, peak anonymous memory %d MiB",
		phase, float64(r.live.Load())/1e9, r.checked.Load(), r.kills, r.unacknowledged.Load(), r.refusals.Load(), r.peakMemory>>20)
}

// killer crashes the node about once per gigabyte. It goes by progress, so that long compactions can finish on a slow machine.
func (r *largeStore) killer() func(context.Context) error {
	longest := min(2e9, r.size/3)
	next := r.random.Int64N(longest)
	return func(ctx context.Context) error {
		if r.live.Load() < next {
			return nil
		}
		next += r.random.Int64N(longest)
		return r.crash(ctx)
	}
}

func (r *largeStore) kill() error {
	r.kills++
	return errors.Join(r.node.Ended(), r.node.Kill())
}

// crash kills and restarts the node. Sometimes it also kills the recovery.
func (r *largeStore) crash(ctx context.Context) error {
	if err := errors.Join(r.kill(), r.readLevels()); err != nil {
		return err
	}
	if r.random.IntN(4) == 0 {
		if err := r.node.Launch(); err != nil {
			return err
		}
		loop.Sleep(ctx, time.Duration(r.random.IntN(2000))*time.Millisecond)
		if err := r.kill(); err != nil {
			return err
		}
	}
	return r.start(ctx)
}

func (r *largeStore) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	if err := r.node.Launch(); err != nil {
		return err
	}
	return r.supervise(ctx, "start", nil, r.node.AwaitReady)
}

// readLevels reads the manifest of the stopped node.
func (r *largeStore) readLevels() error {
	f, err := os.Open(filepath.Join(r.node.Nodes[0].Dir, "state", badger.ManifestFilename))
	if err != nil {
		return err
	}
	defer f.Close()
	manifest, _, err := badger.ReplayManifestFile(f, 0, badger.Options{})
	if err != nil {
		return fmt.Errorf("%s: %w", f.Name(), err)
	}
	var counts [lastLevel + 1]int
	depth := 0
	for _, t := range manifest.Tables {
		if counts[t.Level]++; counts[t.Level] == 1 && t.Level > 0 {
			depth++
		}
	}
	if depth > r.depth {
		r.depth, r.rewritten = depth, 0
	}
	for id, t := range r.tables {
		if _, kept := manifest.Tables[id]; !kept && t.Level == lastLevel {
			r.rewritten++
		}
	}
	r.tables = manifest.Tables
	r.log.Printf("SSTables by level: %v; %d of the last level rewritten at depth %d", counts, r.rewritten, r.depth)
	return nil
}

// checkScan compares every key, with one segment for each client.
func (r *largeStore) checkScan(ctx context.Context) error {
	var listings []*listing
	for _, c := range r.clients {
		listings = append(listings, c.model.listing(false))
	}
	var mu sync.Mutex
	visit := func(got storedItem) error {
		var owner uint
		if _, err := fmt.Sscanf(got["pk"].S, "%d/", &owner); err != nil || owner >= storeClients {
			return fmt.Errorf("item %.40v was never written", got)
		}
		mu.Lock()
		defer mu.Unlock()
		return listings[owner].add(got)
	}
	err := r.eachClient(func(c *storeClient, ctx context.Context) error {
		return c.list(ctx, "Scan", fmt.Sprintf(`"Segment":%d,"TotalSegments":%d`, c.model.owner, storeClients), visit)
	})(ctx)
	if err != nil {
		return err
	}
	for _, l := range listings {
		if err := l.checkMissing(0, 1); err != nil {
			return fmt.Errorf("missing from the Scan: %w", err)
		}
	}
	return nil
}
