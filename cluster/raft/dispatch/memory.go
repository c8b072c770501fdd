package dispatch

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// unreservedCommand is the size up to which another node's command needs no reservation.
const unreservedCommand = 16 << 10

// Responder limits the memory with which a node's peers serve requests, and owns the goroutines that
// reply to other nodes.
type Responder struct {
	self      cluster.NodeID
	transport *transport.Transport
	memory    budget.Serving
	// isSystem may be nil.
	isSystem func(cluster.GroupID) bool
	serving  sync.WaitGroup // requests under way for other nodes
}

// Responder returns the node's Responder.
func (d *Dispatcher) Responder() *Responder { return &d.responder }

// UseMemory limits the memory with which local peers serve requests. It must be called before the
// node serves or calls.
func (d *Dispatcher) UseMemory(m budget.Serving) { d.responder.memory = m }

// ExemptSystemTable names the groups of the system table. It must be called before the node serves or calls.
func (d *Dispatcher) ExemptSystemTable(has func(cluster.GroupID) bool) { d.responder.isSystem = has }

// exempt reports whether a group belongs to the control plane, which must not wait for clients.
func (rs *Responder) exempt(id cluster.GroupID) bool {
	return id == cluster.CatalogGroup || rs.isSystem != nil && rs.isSystem(id)
}

// searchMemoryWait makes a peer report a lack of memory before the caller's search gives up on it.
const searchMemoryWait = searchFor / 4

var searchContext = budget.WithMaxWait(context.Background(), searchMemoryWait)

// servingContext returns the context for another node's read with the given flags.
func servingContext(ctx context.Context, flags byte) context.Context {
	switch {
	case flags&(flagConsistent|flagAnyAge) != 0:
		return ctx
	case ctx == context.Background(): // not traced, so nothing needs to be allocated
		return searchContext
	}
	return budget.WithMaxWait(ctx, searchMemoryWait)
}

// errNoMemory is Unavailable, which nodes of every release retry.
// It does not wrap budget.ErrBusy, which would tell a client that its whole request had no effect.
func (rs *Responder) errNoMemory() error {
	return errcode.NoMemory.Wrap(storage.Errorf(storage.Unavailable, "node %s has no memory for the request", rs.self))
}

// readStore runs a read of the local store with a reservation for its largest result.
func readStore[T any](ctx context.Context, d *Dispatcher, id cluster.GroupID, largest int, read func() (T, error)) (T, error) {
	r := budget.Reservation{Pool: d.responder.memory.Reads}
	if size := int64(largest); !r.TryGrow(size) && !d.responder.exempt(id) && r.Grow(ctx, size) != nil {
		var none T
		return none, d.responder.errNoMemory()
	}
	defer r.Release()
	return timeStoreRead(ctx, &d.tracing, id, read)
}

func (d *Dispatcher) localGet(ctx context.Context, id cluster.GroupID, m *machine.Partition, key []byte) (layout.Record, error) {
	return readStore(ctx, d, id, limits.MaxItemSize, func() (layout.Record, error) { return m.Get(key) })
}

func (d *Dispatcher) localGetAll(ctx context.Context, m *machine.Partition, keys [][]byte) ([]layout.Record, error) {
	largest := min(len(keys)*limits.MaxItemSize, limits.MaxTransactSize)
	return readStore(ctx, d, groupOf(m), largest, func() ([]layout.Record, error) { return m.GetAll(keys) })
}

func (d *Dispatcher) localEvents(ctx context.Context, m *machine.Partition, req *EventsRequest) (journal.Events, error) {
	// The end of ctx ends a wait for events, but not the last read.
	return readStore(context.WithoutCancel(ctx), d, groupOf(m), largestPage(req.MaxBytes)+limits.MaxItemSize, func() (journal.Events, error) {
		return m.Events(req.From, req.Limit, req.MaxBytes)
	})
}

func groupOf(m *machine.Partition) cluster.GroupID { return cluster.GroupID(m.Meta().Group) }

// largestPage allows for the last item, which may cross the limit.
func largestPage(maxBytes int) int {
	return min(cmp.Or(maxBytes, limits.MaxPageSize), limits.MaxTransactSize) + limits.MaxItemSize
}

// Respond answers another node's read on the Client lane, and holds memory for the reply until it is
// sent. read returns the size of its result and a function that encodes it, and is called again if
// it has to wait for memory. Respond blocks, so it must not run on the transport's reader.
func (rs *Responder) Respond(ctx context.Context, to cluster.NodeID, reply transport.Reply, read func(context.Context) (encode func() []byte, size int, err error)) {
	account := new(budget.Account)
	account.Open(rs.memory.Replies)
	ctx = budget.WithAccount(ctx, account)
	encode, err := budget.Read(ctx, account, func() (func() []byte, int, error) { return read(ctx) })
	if err != nil {
		account.Settle(0)
		if errors.Is(err, budget.ErrBusy) {
			err = rs.errNoMemory()
		}
		reply(nil, err)
		return
	}
	rs.replyAndRelease(to, reply, encode(), account)
}

func (rs *Responder) replyAndRelease(to cluster.NodeID, reply transport.Reply, body []byte, account *budget.Account) {
	small := len(body) <= budget.Allowance
	if reply(body, nil); small {
		account.Settle(0)
		return
	}
	rs.transport.AfterReplies(to, transport.Client, func() { account.Settle(0) })
}

// respondWith calls Respond on a new goroutine.
func respondWith[T any](ctx context.Context, rs *Responder, to cluster.NodeID, flags byte, reply transport.Reply, read func(context.Context) (T, error), sizeOf func(T) int, encode func([]byte, T) []byte) {
	rs.serving.Go(func() {
		rs.Respond(servingContext(ctx, flags), to, reply, func(ctx context.Context) (func() []byte, int, error) {
			found, err := read(ctx)
			size := sizeOf(found)
			return func() []byte { return encode(append(make([]byte, 0, size+size/16+64), replyDone), found) }, size, err
		})
	})
}

// respondWithLargeItem answers a Get without blocking. If no memory is free, it reads the item again later.
func (rs *Responder) respondWithLargeItem(ctx context.Context, to cluster.NodeID, flags byte, reply transport.Reply, m *machine.Partition, key []byte, stored layout.Record) {
	size, account := storedBytes(stored), new(budget.Account)
	account.Open(rs.memory.Replies)
	if account.TryReserve(size) {
		body := appendStored([]byte{replyDone}, stored)
		rs.serving.Go(func() { rs.replyAndRelease(to, reply, body, account) })
		return
	}
	respondWith(ctx, rs, to, flags, reply, func(ctx context.Context) (layout.Record, error) {
		if err := budget.AccountOf(ctx).Reserve(ctx, size); err != nil {
			return layout.Record{}, err
		}
		return m.Get(key)
	}, storedBytes, appendStored)
}

// reserveCommand reserves memory for another node's command, and calls propose with a Reply that
// releases it. Otherwise it replies with a refusal. It does not block.
func (rs *Responder) reserveCommand(ctx context.Context, body []byte, reply transport.Reply, propose func(transport.Reply)) {
	r, size := budget.Reservation{Pool: rs.memory.Commands}, int64(len(body))
	release := func(body []byte, err error) {
		r.Release()
		reply(body, err)
	}
	reserved := r.TryGrow(size)
	if !reserved && command.Writes(body) == 0 {
		r.Pool = rs.memory.Internal
		reserved = r.TryGrow(size)
	}
	if reserved {
		propose(release)
		return
	}
	wait, err := r.Enqueue(size)
	if err != nil {
		reply(nil, rs.errNoMemory())
		return
	}
	rs.serving.Go(func() {
		if wait(ctx) != nil {
			reply(nil, rs.errNoMemory())
			return
		}
		propose(release)
	})
}

func storedBytes(s layout.Record) int { return len(s.Key) + len(s.Item) + len(s.Metadata) }

// StoredBytes returns the memory of items that have been read.
func StoredBytes(all []layout.Record) (n int) {
	for _, s := range all {
		n += storedBytes(s)
	}
	return n
}

func pageBytes(p machine.Page) int {
	n := StoredBytes(p.Stored)
	for _, it := range p.Items {
		n += len(it)
	}
	return n
}

// EventBytes returns the memory of events that have been read.
func EventBytes(e journal.Events) (n int) {
	for i := range e.Events {
		n += len(e.Events[i].Key) + len(e.Events[i].Old) + len(e.Events[i].New)
	}
	return n
}
