// Package router makes many Raft groups look like tables: it finds the partition
// that a key belongs to and follows partitions in key order. It also coordinates
// the two-phase commit of transactions across partitions.
//
// It routes by the revision of the catalog that this node holds. When a group says
// that a key is not its own, it has split, and the router follows it to its
// children. It evaluates no conditions or updates: the partitions do.
package router

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/vector"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// staleFor is how long a router waits for a newer revision of the catalog
// after a group has refused a key.
const staleFor = 2 * time.Second

// Router routes by key. It is safe for concurrent use.
type Router struct {
	catalog    places
	dispatcher groups
	now        func() (time.Time, error)
	faults     Faults
	background background
	splits     splits
	queues     itemQueues
	readLocks  readLocks
	vectors    *vector.Client
	pace       func(context.Context) (pause func() error)
	// crossRegion is set by SpanRegions.
	crossRegion bool
}

// Faults break rules, for tests that show that somebody would notice.
type Faults struct {
	// ReadOnce has GetAll take what a first look at the partitions finds.
	ReadOnce bool
}

// places is what a router needs of the catalog, and groups of the dispatcher.
type (
	places interface {
		State() *catalog.State
		Await(ctx context.Context, ok func(*catalog.State) bool) (*catalog.State, error)
		Refresh(ctx context.Context) error
	}
	groups interface {
		ExecuteAll(ctx context.Context, writes []dispatch.Write) []dispatch.Outcome
		Get(ctx context.Context, t dispatch.Target, key []byte, consistent bool) (layout.Record, error)
		GetAll(ctx context.Context, t dispatch.Target, keys [][]byte) ([]layout.Record, error)
		Page(ctx context.Context, t dispatch.Target, req machine.PageRequest, consistent bool) (machine.Page, error)
		Events(ctx context.Context, t dispatch.Target, req dispatch.EventsRequest) (journal.Events, error)
		Clashes(ctx context.Context, t dispatch.Target, req dispatch.ConflictsRequest) (dispatch.Conflicts, error)
		Compare(ctx context.Context, t dispatch.Target, from []byte, limit int) (machine.Compared, error)
		Digest(ctx context.Context, t dispatch.Target, q machine.DigestRequest) (machine.Digest, error)
		Versions(ctx context.Context, t dispatch.Target, lo, hi []byte, limit int) (dispatch.Versions, error)
		TokenUsed(ctx context.Context, t dispatch.Target, key []byte, token *command.Txn, nowMillis int64) (bool, error)
		HasPeer(cluster.GroupID) bool
	}
)

var (
	_ places = (*catalog.Catalog)(nil)
	_ groups = (*dispatch.Dispatcher)(nil)
)

// New makes a router. now is the region's time.
func New(c *catalog.Catalog, d *dispatch.Dispatcher, now func() (time.Time, error), faults Faults) *Router {
	return &Router{catalog: c, dispatcher: d, now: now, faults: faults}
}

// SpanRegions adapts transactions to partitions whose commits wait for another region. It precedes all requests.
func (r *Router) SpanRegions() { r.crossRegion = true }

// Close ends what goes on behind answers. The router can still be used, and leaves that to
// others then.
func (r *Router) Close() { r.background.close() }

// TableCommand is a command on a key of a table.
type TableCommand struct {
	Table   *catalog.Table
	Command *command.Command
	// Group, if set, sends the command to that partition whatever its key. Commands that concern a whole
	// partition should set it. They never follow a split: the caller gets WrongPartition.
	Group cluster.GroupID
}

// Outcome is what became of a TableCommand.
type Outcome = dispatch.Outcome

// Lookup returns a table by name: ResourceNotFound when there is none, and
// Unavailable when that cannot be known. A table that this node does not know,
// or does not know to be ready, may have become so through another node a moment
// ago: then the newest catalog is asked for first.
func (r *Router) Lookup(name string) (*catalog.Table, error) {
	t, ok := r.catalog.State().Tables[name]
	if ok && t.Status == catalog.Active {
		return t, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), staleFor)
	defer cancel()
	if err := r.catalog.Refresh(ctx); err != nil {
		if ok && t.Status == catalog.Updating {
			return t, nil // it serves meanwhile
		}
		return nil, storage.Errorf(storage.Unavailable, "cannot determine whether table %s exists: %w", name, err)
	}
	if t, ok = r.catalog.State().Tables[name]; !ok {
		return nil, storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Table: %s not found", name)
	}
	return t, nil
}

// ServingItems returns a table whose items can be served from the cached catalog although it is
// UPDATING, or nil. That holds while its replica set changes or an index is built, which can take hours.
// Lookup would ask the catalog's leader for every request. An index that the result lacks, or shows as
// building, may be ready.
func (r *Router) ServingItems(name, region string) *catalog.Table {
	t := r.catalog.State().Tables[name]
	if t == nil || t.Status != catalog.Updating || t.Strong != nil || t.Closed(region) || t.Global.Settled(region) && !buildsIndex(t) {
		return nil
	}
	return t
}

func buildsIndex(t *catalog.Table) bool {
	return t.BuildsVectorIndex() || slices.ContainsFunc(t.Indexes, func(x schema.Index) bool { return x.Building })
}

// Table is Lookup for those who do not ask why.
func (r *Router) Table(name string) (*catalog.Table, bool) {
	t, err := r.Lookup(name)
	return t, err == nil
}

// Execute carries out one command, exactly once.
func (r *Router) Execute(ctx context.Context, t *catalog.Table, cmd *command.Command) (command.Result, error) {
	out := r.ExecuteAll(ctx, []TableCommand{{Table: t, Command: cmd}})[0]
	return out.Result, out.Err
}

// ExecuteAll carries out commands side by side, in no promised order. One that meets a
// transaction is tried again for a moment.
func (r *Router) ExecuteAll(ctx context.Context, cmds []TableCommand) []Outcome {
	wait := r.newBackoff()
	for outcomes := r.executeAll(ctx, cmds); ; {
		var met []TableCommand
		var at []int
		for i := range outcomes {
			if storage.KindOf(refusalOf(&outcomes[i])) == storage.TransactionConflict {
				met, at = append(met, cmds[i]), append(at, i)
			}
		}
		if met == nil || !r.awaitLocks(ctx, &wait, met) {
			return outcomes
		}
		for i, out := range r.executeAll(ctx, met) {
			outcomes[at[i]] = out
		}
	}
}

// refusalOf is what the partition had against a command, nil for nothing.
func refusalOf(out *Outcome) error {
	if out.Err == nil && out.Result.Err != nil {
		return out.Result.Err
	}
	return nil
}

func (r *Router) executeAll(ctx context.Context, cmds []TableCommand) []Outcome {
	outcomes := make([]Outcome, len(cmds))
	pending := make([]routed, len(cmds))
	for i := range cmds {
		pending[i].at = i
	}
	for len(pending) > 0 {
		writes := make([]dispatch.Write, 0, len(pending))
		sent := pending[:0]
		for _, c := range pending {
			p, err := r.destination(cmds[c.at])
			if err != nil {
				outcomes[c.at] = Outcome{Err: err}
				continue
			}
			sent = append(sent, routed{at: c.at, partition: p})
			writes = append(writes, dispatch.Write{Target: r.target(p), Command: cmds[c.at].Command})
		}
		pending = sent[:0]
		var stale error // after one wait for the catalog has failed, the other commands do not wait again
		for i, out := range r.dispatcher.ExecuteAll(ctx, writes) {
			c := sent[i]
			outcomes[c.at] = out
			if !isMisrouted(out) || !cmds[c.at].followsSplits() {
				continue
			}
			if stale == nil {
				stale = r.reroute(ctx, c.partition)
			}
			if stale != nil {
				outcomes[c.at] = Outcome{Err: stale}
				continue
			}
			pending = append(pending, c)
		}
	}
	return outcomes
}

// routed is the position of a command in its batch, and the partition that it was last sent to.
type routed struct {
	at        int
	partition *catalog.Partition
}

// find returns the partition that owns a key, by the newest catalog: t may be older.
func (r *Router) find(t *catalog.Table, key []byte) (*catalog.Partition, error) {
	state := r.catalog.State()
	current, ok := state.Stored(t.ID)
	if !ok {
		return nil, errNoTable(t)
	}
	p := current.Find(key)
	if p == nil {
		return nil, errNoPartitions(t)
	}
	return r.owner(state, p, key), nil
}

// current returns the newest record of a table, with the partitions that own its keys now.
func (r *Router) current(t *catalog.Table) (*catalog.Table, error) {
	state := r.catalog.State()
	current, ok := state.Stored(t.ID)
	if !ok {
		return nil, errNoTable(t)
	}
	if len(current.Partitions) == 0 {
		return nil, errNoPartitions(t)
	}
	return r.owners(state, current), nil
}

func errNoTable(t *catalog.Table) error {
	return storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Table: %s not found", t.Name)
}

func errNoPartitions(t *catalog.Table) error {
	return storage.Errorf(storage.Unavailable, "table %s has no partitions yet", t.Name)
}

// Get reads one item, nil when there is none. A consistent read sees every
// write of this region that was acknowledged before it began.
func (r *Router) Get(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (item.Encoded, error) {
	stored, err := r.Stored(ctx, t, key, consistent)
	if err != nil || !stored.Exists || stored.Tombstone {
		return nil, err
	}
	return stored.Item, nil
}

// Stored reads one item with its version, or its tombstone.
func (r *Router) Stored(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (layout.Record, error) {
	stored, err := r.stored(ctx, t, key, consistent)
	if err != nil || stored.Lock == nil || !consistent {
		return stored, err
	}
	// What has locked the item since then was committed after this read began.
	decided, err := r.resolveLocks(ctx, t, []layout.Lock{*stored.Lock})
	if err != nil || !decided {
		return stored, err
	}
	return r.stored(ctx, t, key, consistent)
}

func (r *Router) stored(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (layout.Record, error) {
	return atOwner(ctx, r, t, key, func(target dispatch.Target) (layout.Record, error) {
		return r.dispatcher.Get(ctx, target, key, consistent)
	})
}

// Events reads what a partition of a table tells in streams.
func (r *Router) Events(ctx context.Context, p *catalog.Partition, req dispatch.EventsRequest) (journal.Events, error) {
	return r.dispatcher.Events(ctx, r.target(p), req)
}

// Page reads items in key order, forwards from req.Lo or backwards from
// req.Hi, across partitions, until a limit of req or the end of its range is
// reached. Page.Last is where the next page resumes. The order is that of an index
// if req names one.
func (r *Router) Page(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error) {
	if req.MaxBytes == 0 {
		req.MaxBytes = machine.MaxPageBytes
	}
	if req.Index != 0 && t.IndexOf == nil {
		return r.routeIndexPage(ctx, t, req, consistent)
	}
	var total machine.Page
	for {
		p, err := r.partition(t, req)
		if err != nil {
			return machine.Page{}, err
		}
		part, err := r.partPage(ctx, t, p, within(req, p), consistent)
		if isRefusal(err) {
			if err = r.reroute(ctx, p); err == nil {
				continue // where the last part ended
			}
		}
		if err != nil {
			return machine.Page{}, err
		}
		total.Items = append(total.Items, part.Items...)
		total.Stored = append(total.Stored, part.Stored...)
		total.Count += part.Count
		total.Scanned += part.Scanned
		total.ScannedBytes += part.ScannedBytes
		total.Garbage += part.Garbage
		if part.Last != nil {
			total.Last = part.Last
		}
		// A page that stops at a limit says that there is more even when it
		// stopped at the last item, as DynamoDB does.
		if part.More || spend(&req, part) {
			total.More = true
			return total, nil
		}
		req.SpendGarbage(part.Garbage) // if none is left, the next garbage ends the page
		if !advance(&req, p) {
			return total, nil
		}
	}
}

// partition finds where the next part of a page is read.
func (r *Router) partition(t *catalog.Table, req machine.PageRequest) (*catalog.Partition, error) {
	if !req.Reverse {
		return r.find(t, req.Lo)
	}
	current, err := r.current(t)
	if err != nil {
		return nil, err
	}
	for i := len(current.Partitions) - 1; i > 0; i-- {
		if p := current.Partitions[i]; len(req.Hi) == 0 || bytes.Compare(p.Lo, req.Hi) < 0 {
			return p, nil
		}
	}
	return current.Partitions[0], nil
}

// within narrows a request to a partition's range.
func within(req machine.PageRequest, p *catalog.Partition) machine.PageRequest {
	if bytes.Compare(req.Lo, p.Lo) < 0 {
		req.Lo = p.Lo
	}
	if len(p.Hi) > 0 && (len(req.Hi) == 0 || bytes.Compare(p.Hi, req.Hi) < 0) {
		req.Hi = p.Hi
	}
	return req
}

// spend lowers the limits of a request by what was read, and reports whether
// one of them is used up.
func spend(req *machine.PageRequest, read machine.Page) bool {
	if req.Limit > 0 {
		if req.Limit -= read.Scanned; req.Limit <= 0 {
			return true
		}
	}
	if req.MaxBytes > 0 {
		if req.MaxBytes -= read.ScannedBytes; req.MaxBytes <= 0 {
			return true
		}
	}
	return false
}

// advance moves a request past a partition that was read to its end, and
// reports false when that was the end of the request's range.
func advance(req *machine.PageRequest, p *catalog.Partition) bool {
	if req.Reverse {
		req.Hi = p.Lo
		return len(p.Lo) > 0 && bytes.Compare(req.Lo, p.Lo) < 0
	}
	req.Lo = p.Hi
	return len(p.Hi) > 0 && (len(req.Hi) == 0 || bytes.Compare(p.Hi, req.Hi) < 0)
}
