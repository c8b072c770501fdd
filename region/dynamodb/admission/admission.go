// Package admission protects a node from a shortage of CPU or disk throughput: it decides when a client's
// request starts, and whether it is rejected. A table's capacity is enforced by package throttle. It also
// exchanges load signals with the other nodes, and reports exhausted resources in the status and the metrics.
//
// Each table has its own limits and queues, so a table that waits for the network or a disk takes
// nothing from the others. The limits apply only while CPU or storage is short. Accounts have the same
// limits, within which their tables take turns. The Controller knows tables and accounts by their IDs,
// and nothing of HTTP or the cluster. See docs/design/admission.md.
package admission

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Resource is something that a node can run out of.
type Resource string

// The resources. A Controller manages the first two.
const (
	CPU         Resource = "cpu"
	Storage     Resource = "storage"
	Memory      Resource = "memory"
	Connections Resource = "connections"
)

// Rejection is the error of a request that was not started for lack of a resource.
type Rejection Resource

func (r Rejection) Error() string { return "overloaded: " + string(r) }

// Work describes a request.
type Work struct {
	// Table is the ID of an existing table.
	Table string
	// Account is the member account that has the table, or empty for the management account.
	Account string
	// Reads and Writes count items. Bytes is the size of the request.
	Reads, Writes, Bytes int
	// Grows is set for writes other than deletions, which must work on a full disk.
	Grows bool
	Scan  bool
}

// Costs are in units of one small read.
const (
	writeCost    = 4
	bytesPerUnit = 4 << 10
)

func (w Work) cost() float64 { return float64(max(1, w.Reads+writeCost*w.Writes+w.Bytes/bytesPerUnit)) }

// Pressure is the state of the nodes that serve a table.
type Pressure struct {
	// Busy is the fraction of recent samples in which work was waiting for a CPU.
	Busy float64
	// Debt is the storage engine's, from 0 to 1.
	Debt float64
	// Shared says that another table has short requests, which scans and overload must not delay.
	Shared bool
}

// Options connect a Controller to its node. The functions are required, and must not block.
type Options struct {
	CPUs int
	// MaxWait is how long a request may wait in a queue. The default is 10 s.
	MaxWait time.Duration
	// Busy reports whether work is waiting for a CPU. late is how late the sampling timer fired.
	Busy func(late time.Duration) bool
	// Pressure is called once per interval while the node has load. It adds what the controller
	// cannot measure itself.
	Pressure func(tables []string) map[string]Pressure
	// Disconnected reports whether the client of a request has closed its connection.
	Disconnected func(context.Context) bool
}

// Controller is the admission controller of a node. It is safe for concurrent use, and limits
// nothing unless Run is running.
type Controller struct {
	opts      Options
	wake      chan struct{}
	contended atomic.Bool

	mu     sync.Mutex
	tables map[string]*table
	// accounts has the owners of those tables.
	accounts map[string]*account
	// generation is that of all slots.
	generation lease
	// backlog has the tables with waiting requests.
	backlog map[*table]struct{}
	// now advances only while the node samples, and skips pauses of the process.
	now time.Duration
	// The node has load until loadedUntil, and samples until sampleUntil.
	loadedUntil, sampleUntil time.Duration
	running                  bool
	// unsampled is the cost that has arrived since the last call of noteLoadLocked.
	unsampled float64
	busy      float64
	// peakWrites is the highest recent write rate of any table, in cost per second, and
	// peakAccountWrites that of any account.
	peakWrites, peakAccountWrites float64
	counters                      [gates]counters
}

// New returns a Controller.
func New(o Options) *Controller {
	o.MaxWait = cmp.Or(o.MaxWait, defaultMaxWait)
	return &Controller{
		opts: o, wake: make(chan struct{}, 1), tables: map[string]*table{}, accounts: map[string]*account{}, backlog: map[*table]struct{}{},
	}
}

// Ticket is an admitted request. The zero value is none.
type Ticket struct {
	table *table
	cost  float64
	lease lease
	scan  bool
	// ctx is the request's. shared and oldestOf are from its pass.
	ctx      context.Context
	shared   bool
	oldestOf *queue
}

// Admit waits until a request may start. The caller must Release the ticket. Errors are Rejections.
func (c *Controller) Admit(ctx context.Context, w Work) (Ticket, error) {
	// The request may have outlived its client before it was even read.
	gone, cost := c.contended.Load() && c.opts.Disconnected(ctx), w.cost()
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.tableLocked(w.Table)
	if t.account == nil {
		c.joinLocked(t, w.Account)
	}
	held := t.requests.held()
	if len(c.accounts) > 1 {
		held = t.account.requests
	}
	if c.unsampled += cost; c.unsampled >= loadCost || held >= loadRequests {
		c.noteLoadLocked()
	}
	if gone {
		return Ticket{}, c.rejectLocked(requestGate)
	}
	var write pass
	if w.Grows {
		if write = c.passLocked(ctx, t, writeGate, cost); write.verdict != admitted {
			return Ticket{}, c.rejectLocked(writeGate)
		}
	}
	p := c.passLocked(ctx, t, requestGate, cost)
	if p.verdict != admitted {
		return Ticket{}, c.rejectLocked(requestGate)
	}
	t.account.requests++
	return Ticket{table: t, cost: cost, lease: p.lease, scan: w.Scan, ctx: ctx, shared: p.shared, oldestOf: cmp.Or(write.oldestOf, p.oldestOf)}, nil
}

// Release ends a request before its context ends, and makes its ticket the zero value.
func (c *Controller) Release(k *Ticket) {
	t := k.table
	if t == nil {
		return
	}
	tooLate := k.oldestOf != nil && c.opts.Disconnected(k.ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if tooLate && len(k.oldestOf.waiters) > 0 {
		k.oldestOf.newest += newestPerLoss
	}
	t.requests.release(k.lease)
	t.count(k)
	if k.shared {
		t.account.limits.requests.release(k.lease)
	}
	t.account.limits.count(k)
	t.account.requests--
	if !k.scan {
		t.shortUntil = c.now + shortMemory
		if c.sampleUntil <= c.now {
			t.unsampledShort = time.Now()
		}
	}
	*k = Ticket{}
	c.grantLocked(t, requestGate)
}

func (c *Controller) tableLocked(id string) *table {
	t := c.tables[id]
	if t == nil {
		t = new(c.newTableLocked())
		c.tables[id] = t
	}
	t.lastUsed = c.now
	return t
}

func (c *Controller) newTableLocked() table {
	return table{scanSlots: c.opts.CPUs, requests: slots{generation: c.generation}, scans: slots{generation: c.generation}}
}

// Contended reports whether work often waits for this node's CPUs. It takes no lock.
func (c *Controller) Contended() bool { return c.contended.Load() }

// WaitsForCPU reports whether requests are queued, and would start sooner if other work used less CPU time.
// Long reads lose their share long before the CPUs are saturated. It is false for a nil Controller.
func (c *Controller) WaitsForCPU() bool {
	if c == nil || c.Stats(CPU).Waiting == 0 {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.busy > scanBusy
}

// Busier reports whether table a has recently used more of the node than table b.
func (c *Controller) Busier(a, b string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tableLocked(a).served.perSecond > c.tableLocked(b).served.perSecond
}

// Report returns this node's Pressure.Busy and up to two tables with short requests, for another
// node that has load. It keeps this node sampling, even if it has no clients of its own.
func (c *Controller) Report() (busy float64, short []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keepSamplingLocked()
	return c.busy, c.shortTablesLocked()
}

// shortTablesLocked stops at two, which tells every table whether there is another.
func (c *Controller) shortTablesLocked() (ids []string) {
	for id, t := range c.tables {
		if t.shortUntil > c.now {
			if ids = append(ids, id); len(ids) == 2 {
				break
			}
		}
	}
	return ids
}
