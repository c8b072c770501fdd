package maintenance

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// commandTime is the virtual time that each proposed command takes.
const commandTime = time.Millisecond

// rig is a scheduler with one real partition. It plays the catalog and the Raft group.
type rig struct {
	*Scheduler
	t         *testing.T
	partition *machine.Partition
	state     atomic.Pointer[catalog.State]
	// ahead is added to the wall clock.
	ahead, resolved, tended atomic.Int64
	// unconfirmed is how far other regions are behind the wall clock, and suspended stops TTL.
	unconfirmed atomic.Int64
	suspended   atomic.Bool
	// configureTime is how much longer a Configure takes.
	configureTime atomic.Int64
	// remote hides the local peer, and down makes the leader unreachable. waiting refuses growth
	// because a peer with free space is down.
	full, waiting, remote, down atomic.Bool
	// following makes the peer a follower, and restarts counts how often it has been replaced.
	following atomic.Bool
	restarts  atomic.Int64
	applying  sync.Mutex
}

// incarnation is the rig's peer between two restarts.
type incarnation struct {
	*rig
	n int64
}

func withRig(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, partition: machinetest.New(t, layout.Meta{Group: 2, Table: "id"}, "eu")}
		p := &catalog.Partition{Group: 2, TableID: "id"}
		r.state.Store(&catalog.State{
			Tables: map[string]*catalog.Table{"t": {Table: schema.Table{Name: "t", ID: "id"}, Partitions: []*catalog.Partition{p}}},
			Groups: map[cluster.GroupID]*catalog.Partition{2: p},
		})
		r.Scheduler = New(Options{
			Budget:  background.NewBudget(background.Options{CPUs: 2}),
			Catalog: r, Execute: r.execute, Logger: slog.New(slog.DiscardHandler),
			Group: func(cluster.GroupID) (Group, bool) { return incarnation{r, r.restarts.Load()}, !r.remote.Load() },
			Now:   func() (time.Time, error) { return r.now(), nil },
			Passed: func(*catalog.Table) (time.Time, string) {
				if r.suspended.Load() {
					return time.Time{}, "suspended"
				}
				return r.now().Add(-time.Duration(r.unconfirmed.Load())), ""
			},
			ResolveLocks: func(context.Context, *catalog.Table, []layout.Lock, []machine.Unfinished) error {
				r.resolved.Add(1)
				return nil
			},
		})
		var running sync.WaitGroup
		running.Go(func() { r.Run(t.Context()) })
		t.Cleanup(running.Wait)
		test(t, r)
	})
}

func (r *rig) State() *catalog.State       { return r.state.Load() }
func (r *rig) Changed() <-chan struct{}    { return nil }
func (r *rig) IsLeader() bool              { return !r.following.Load() }
func (r *rig) AcceptsGrowth() bool         { return !r.full.Load() && !r.waiting.Load() }
func (r *rig) OutOfSpace() bool            { return r.full.Load() }
func (r *rig) Machine() *machine.Partition { return r.partition }
func (r *rig) meta() layout.Meta           { return r.partition.Meta() }
func (r *rig) table() *catalog.Table       { return r.State().Tables["t"] }
func (r *rig) now() time.Time              { return time.Now().Add(time.Duration(r.ahead.Load())) }

func (r *rig) streamRecords() uint64 {
	m := r.meta()
	return m.NextEvent - m.FirstEvent
}

func (r *rig) Propose(encoded []byte, done func(command.Result, error)) {
	time.Sleep(commandTime)
	cmd, err := command.Decode(encoded)
	if err != nil {
		panic(err)
	}
	if cmd.Kind == command.Tend {
		r.tended.Add(1)
	} else if cmd.Kind == command.Configure {
		time.Sleep(time.Duration(r.configureTime.Load()))
	}
	done(r.apply(cmd), nil)
}

func (r *rig) execute(_ context.Context, writes []dispatch.Write) []dispatch.Outcome {
	if r.down.Load() {
		return []dispatch.Outcome{{Err: storage.Errorf(storage.Unavailable, "no leader")}}
	}
	return []dispatch.Outcome{{Result: r.apply(writes[0].Command)}}
}

func (r *rig) apply(cmd *command.Command) command.Result {
	r.applying.Lock()
	defer r.applying.Unlock()
	res, err := machinetest.Apply(r.partition, command.Batch{Level: command.NewestVersion, WallMillis: r.now().UnixMilli()}, cmd)
	if err != nil {
		r.t.Error(err)
	}
	return res
}

// fill writes items whose attribute "ttl" is an hour ago.
func (r *rig) fill(n, padding int) {
	it := item.Encode(item.NewItem().With("ttl", item.Num(item.NumberFromInt(r.now().Unix()-3600))).
		With("padding", item.String(strings.Repeat("x", padding))))
	for i := range n {
		r.apply(&command.Command{Kind: command.Put, Key: fmt.Append(nil, i), Item: it})
	}
}

// change publishes new settings and waits until the partition has them.
func (r *rig) change(edit func(*catalog.Table)) {
	r.t.Helper()
	epoch := r.publish(edit)
	r.until("new settings", func() bool { return r.appliedEpoch(2) == epoch })
}

func (r *rig) publish(edit func(*catalog.Table)) (epoch uint64) {
	state, table := *r.State(), r.table().Clone()
	table.Partitions = r.table().Partitions
	table.Epoch++
	edit(table)
	state.Tables = map[string]*catalog.Table{"t": table}
	if table.Status == catalog.Deleting {
		state.Tables, state.Past = nil, map[string]*catalog.Table{"id": table}
	}
	r.state.Store(&state)
	r.Wake()
	return table.Epoch
}

func (r *rig) until(what string, ok func() bool) {
	r.t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(10 * commandTime) {
		if time.Now().After(deadline) {
			r.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// staysIdle fails if the partition still gets log entries after it has had time to finish.
func (r *rig) staysIdle() {
	r.t.Helper()
	time.Sleep(2 * trimInterval)
	before := r.meta().AppliedIndex
	time.Sleep(3 * trimInterval)
	if n := r.meta().AppliedIndex - before; n != 0 {
		r.t.Errorf("an idle partition got %d entries", n)
	}
}

func enableTTL(t *catalog.Table)     { t.Expires = "ttl" }
func enableStream(t *catalog.Table)  { t.StartStream("NEW_IMAGE", time.Now().UnixMilli()) }
func disableStream(t *catalog.Table) { t.StopStream(time.Now().UnixMilli()) }

func deleteTable(t *catalog.Table) {
	disableStream(t)
	t.Status = catalog.Deleting
}

func addIndex(t *catalog.Table) {
	t.AddIndex(schema.Index{Name: "x", Partition: []schema.KeyAttribute{{Name: "ttl", Kind: item.N}}, Projection: schema.ProjectAll})
	t.Index("x").Building = true
}
