package dispatch

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Get reads one item of a group. A consistent read sees every write that was
// acknowledged before it began; another may come from any peer.
func (d *Dispatcher) Get(ctx context.Context, t Target, key []byte, consistent bool) (layout.Record, error) {
	if g, ok := d.readable(t, consistent); ok {
		if stored, err := d.localGet(ctx, t.Group, g.Machine(), key); !needsAnotherPeer(err) {
			return stored, err
		}
	}
	c := &call{target: t, method: transport.Read, body: appendGet(nil, key, consistent)}
	get := func(m *machine.Partition) (layout.Record, error) { return d.localGet(ctx, t.Group, m, key) }
	return read(ctx, d, c, consistent, get, decodeStored)
}

// Page reads a page of a group.
func (d *Dispatcher) Page(ctx context.Context, t Target, req machine.PageRequest, consistent bool) (machine.Page, error) {
	page := d.pageReader(ctx, req, consistent)
	if g, ok := d.readable(t, consistent); ok {
		if found, err := page(g.Machine()); !needsAnotherPeer(err) {
			return found, err
		}
	}
	body, err := encodePageRequest(req, consistent)
	if err != nil {
		return machine.Page{}, err
	}
	c := &call{target: t, method: transport.Page, body: body}
	return read(ctx, d, c, consistent, page, decodePage)
}

// needsAnotherPeer reports whether a local read has failed because its peer is damaged, or has just closed.
func needsAnotherPeer(err error) bool {
	return errors.Is(err, engine.ErrDamagePending) || errors.Is(err, machine.ErrClosed)
}

// pageReader returns a function that reads a page at this node. The page includes the requested
// groups whose local peers could answer by themselves.
func (d *Dispatcher) pageReader(ctx context.Context, req machine.PageRequest, consistent bool) func(*machine.Partition) (machine.Page, error) {
	return func(m *machine.Partition) (machine.Page, error) {
		var others []*machine.Partition
		for _, id := range req.Include {
			if g, ok := d.readable(Target{Group: cluster.GroupID(id)}, consistent); ok {
				others = append(others, g.Machine())
			}
		}
		page, err := readStore(ctx, d, groupOf(m), largestPage(req.MaxBytes), func() (machine.Page, error) { return m.PageWith(req, others) })
		if err == nil && req.Verified && d.admitBackup != nil {
			if err := d.admitBackup(m); err != nil {
				return machine.Page{}, err
			}
		}
		return page, err
	}
}

// GuardBackups has admit decide whether a local peer may answer a request for a Verified page or an
// Export. It must be called before the node serves or calls.
func (d *Dispatcher) GuardBackups(admit func(*machine.Partition) error) { d.admitBackup = admit }

// HasPeer reports whether this node has a peer that answers a group's eventually consistent reads.
func (d *Dispatcher) HasPeer(id cluster.GroupID) bool {
	_, ok := d.readable(Target{Group: id}, false)
	return ok
}

// read carries out a read: by here at this node's peer, or at another node, whose
// answer is decoded.
func read[T any](ctx context.Context, d *Dispatcher, c *call, consistent bool, here func(*machine.Partition) (T, error), decode func([]byte) (T, error)) (T, error) {
	var found, none T
	if consistent && takesEpoch(c.method) {
		c.epoch = epochOf(ctx)
	}
	epoch := c.epoch
	c.here = func(m *machine.Partition) (err error) {
		if err = checkEpoch(m, epoch); err == nil {
			found, err = here(m)
		}
		return err
	}
	c.atLeader = !consistent // or at a peer that is not so far behind as this node's
	c.anyPeer = !consistent
	if consistent {
		d.retry(ctx, []*call{c}, d.tryRead)
	} else if c = d.search(ctx, c, d.tryRead); c.foundNoPeer() {
		if g, ok := d.peer(c.target.Group); ok && hasState(g) {
			if found, err := here(g.Machine()); !errors.Is(err, machine.ErrClosed) {
				return found, err
			}
		}
		c = c.again(flagAnyAge)
		d.retry(ctx, []*call{c}, d.tryRead)
	}
	if c.misrouted() {
		return none, c.err // an earlier attempt without an answer makes no difference to a read
	}
	if err := c.failure(); err != nil {
		return none, undoubted(err)
	}
	if c.peer != nil {
		return found, nil
	}
	return decode(c.reply)
}

// search looks for a peer that has heard from its leader of late, and returns the call that has the
// outcome. If such a peer lacks memory, the read queues at the leader instead of accepting stale data.
func (d *Dispatcher) search(ctx context.Context, c *call, try attempt) *call {
	searching, cancel := context.WithTimeout(ctx, searchFor)
	defer cancel()
	d.retry(searching, []*call{c}, try)
	aged := c.foundNoPeer()
	d.outages.setAged(c.target.Group, aged && !c.busy)
	if aged && c.busy {
		c = c.again(flagConsistent)
		c.anyPeer = false
		d.retry(ctx, []*call{c}, try)
	}
	return c
}

// foundNoPeer reports whether a read that any peer may answer has failed.
func (c *call) foundNoPeer() bool { return c.anyPeer && c.failure() != nil && !c.misrouted() }

// misrouted reports whether the last attempt found that the group does not own the key.
func (c *call) misrouted() bool { return !c.open && storage.KindOf(c.err) == storage.WrongPartition }

// again is the same read with another flag. The first one's body may still be on its
// way.
func (c *call) again(flag byte) *call {
	body := slices.Clone(c.body)
	body[0] |= flag
	return &call{target: c.target, method: c.method, here: c.here, atLeader: c.atLeader, anyPeer: c.anyPeer, attempts: c.attempts, body: body}
}

// hasState says whether a peer has any state of its group yet.
func hasState(g *group.Group) bool { return g.Machine().Meta().ConfigIndex != 0 }

// undoubted turns Ambiguous, which says nothing of a read, into Unavailable.
func undoubted(err error) error {
	if storage.KindOf(err) == storage.Ambiguous {
		return storage.Errorf(storage.Unavailable, "the read was not answered: %w", err)
	}
	return err
}

// readable returns this node's peer of a group if it may answer a read without
// asking anybody.
func (d *Dispatcher) readable(t Target, consistent bool) (*group.Group, bool) {
	if consistent {
		return nil, false
	}
	g, ok := d.peer(t.Group)
	return g, ok && (g.Fresh(staleAfter) || hasState(g) && d.outages.isAged(t.Group))
}

// staleAfter is how long a peer may not have heard from its leader and still
// answer reads that need not be consistent. If there is no such peer to be found, what
// is at hand answers, however old: without a quorum nobody has anything newer, and
// a node that is cut off cannot know.
const staleAfter = 10 * time.Second

// tryRead makes one attempt at a read.
func (d *Dispatcher) tryRead(c *call, done chan<- answer) {
	if c.node != d.self {
		if c.atLeader || !d.follow(c, done) {
			d.remote(c, c.method, done)
		}
		return
	}
	id := c.target.Group
	d.tracing.beginAttempt(c, trace.ReadIndex)
	if _, ok := d.peer(id); !ok {
		done <- refused(c, "")
		return
	}
	d.host.Confirm(id, host.Asker{}, func(g *group.Group, err error) {
		if err != nil {
			d.answered(c, done)(d.refusal(id, err))
			return
		}
		d.demand.count(id, d.self, 1)
		done <- answer{call: c, peer: g}
	})
}

// serveGet answers a Get: at once, or once the leadership of this node's peer
// is confirmed.
func (d *Dispatcher) serveGet(ctx context.Context, from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	key, flags, err := decodeGet(body)
	if err != nil {
		reply(nil, err)
		return
	}
	d.admit(ctx, from, id, flags, reply, func(m *machine.Partition) { d.getFor(ctx, from, id, flags, reply, m, key) })
}

// getFor reads an item for another node. Its caller serves others too, so a read of the disk gets a
// goroutine of its own.
func (d *Dispatcher) getFor(ctx context.Context, to cluster.NodeID, id cluster.GroupID, flags byte, reply transport.Reply, m *machine.Partition, key []byte) {
	if m.GetMayBlock(key) {
		d.responder.serving.Go(func() {
			stored, err := d.localGet(servingContext(ctx, flags), id, m, key)
			d.respondWithItem(ctx, to, id, flags, reply, m, key, stored, err)
		})
		return
	}
	stored, err := timeStoreRead(ctx, &d.tracing, id, func() (layout.Record, error) { return m.Get(key) })
	d.respondWithItem(ctx, to, id, flags, reply, m, key, stored, err)
}

// respondWithItem answers a Get without blocking.
func (d *Dispatcher) respondWithItem(ctx context.Context, to cluster.NodeID, id cluster.GroupID, flags byte, reply transport.Reply, m *machine.Partition, key []byte, stored layout.Record, err error) {
	switch {
	case err != nil:
		reply(nil, err)
	case storedBytes(stored) > budget.Allowance && !d.responder.exempt(id):
		d.responder.respondWithLargeItem(ctx, to, flags, reply, m, key, stored)
	default:
		reply(appendStored([]byte{replyDone}, stored), nil)
	}
}

// servePage answers a Page.
func (d *Dispatcher) servePage(ctx context.Context, from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	req, flags, err := decodePageRequest(body)
	if err != nil {
		reply(nil, err)
		return
	}
	if flags&flagVersions != 0 {
		serveMuch(ctx, d, from, id, flags, reply, versionsReader(req), appendVersions)
		return
	}
	if d.responder.exempt(id) {
		serveMuch(ctx, d, from, id, flags, reply, d.pageReader(ctx, req, flags&flagConsistent != 0), appendPage)
		return
	}
	d.admit(ctx, from, id, flags, reply, func(m *machine.Partition) {
		page := func(ctx context.Context) (machine.Page, error) {
			return d.pageReader(ctx, req, flags&flagConsistent != 0)(m)
		}
		respondWith(ctx, &d.responder, from, flags, reply, page, pageBytes, appendPage)
	})
}

// serveMuch answers with what is read of this node's peer of a group, on a goroutine of its own:
// it takes a while.
func serveMuch[T any](ctx context.Context, d *Dispatcher, from cluster.NodeID, id cluster.GroupID, flags byte, reply transport.Reply, read func(*machine.Partition) (T, error), encode func([]byte, T) []byte) {
	d.admit(ctx, from, id, flags, reply, func(m *machine.Partition) {
		d.responder.serving.Go(func() {
			found, err := read(m)
			if err != nil {
				reply(nil, err)
				return
			}
			reply(encode([]byte{replyDone}, found), nil)
		})
	})
}

// admit calls read as soon as this node's peer of a group may be read. If it
// may not, it answers why.
func (d *Dispatcher) admit(ctx context.Context, from cluster.NodeID, id cluster.GroupID, flags byte, reply transport.Reply, read func(*machine.Partition)) {
	consistent, anyAge := flags&flagConsistent != 0, flags&flagAnyAge != 0
	g, ok := d.peer(id)
	switch {
	case !ok, !consistent && !g.Fresh(staleAfter) && !(anyAge && hasState(g)):
		reply(notLeader(""), nil)
		return
	case !consistent:
		read(g.Machine())
		return
	}
	d.confirmFor(ctx, from, id, host.Asker{}, reply, read)
}

// confirmFor is admit for a consistent read.
func (d *Dispatcher) confirmFor(ctx context.Context, from cluster.NodeID, id cluster.GroupID, asker host.Asker, reply transport.Reply, read func(*machine.Partition)) {
	timer := d.tracing.begin(ctx, trace.ReadIndex, id)
	d.host.Confirm(id, asker, func(g *group.Group, err error) {
		if timer.End(err); err == nil {
			err = checkEpoch(g.Machine(), epochOf(ctx))
		}
		if err != nil {
			reply(d.refusal(id, err))
			return
		}
		d.demand.count(id, from, 1)
		read(g.Machine())
	})
}
