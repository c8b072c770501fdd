package sender

import (
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/replication/internal/flow"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/change"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	// shipmentBytes is the size at which a shipment goes. The state that
	// reaches it is its last.
	shipmentBytes = limits.ReplicationBatchBytes
	// readChanges and readItems bound what is read at once.
	readChanges = limits.ReplicationBatchItems
	readItems   = limits.ReplicationBatchItems
	// maxNewer bounds the memory of keys shipped in newer states. What is not
	// remembered is shipped once more.
	maxNewer = 1 << 16
)

// sentState is a state that was read when the change log ended at head, and so includes all changes up to it.
type sentState struct {
	version hlc.Version
	head    uint64
}

// batch is a flight while it is being read.
type batch struct {
	*flight
	link.Shipment
	// maxItems and maxBytes end it.
	maxItems, maxBytes int
}

// fill sends one batch from each cursor that has room and something to send. When the link is full or
// down, room says when that may have changed. again says that there is more to do at once.
func (s *Sender) fill(now time.Time) (room <-chan struct{}, again bool, err error) {
	if ok, space := s.options.Link.Room(s.options.Partition.ID()); !ok {
		s.releaseAll()
		if s.options.Link.Err() != nil {
			s.rejoinBacklog()
		}
		return space, false, nil
	}
	s.splitOffBacklog(now)
	for _, c := range s.cursors() {
		if c == nil {
			continue
		}
		if !s.hasWork(c, now) {
			c.release()
			continue
		}
		if !s.reserve(c) {
			continue
		}
		if c == s.scan && !s.admitScan(now) {
			c.release()
			continue
		}
		if err := s.sendNext(c, now); err != nil {
			return nil, false, err
		}
		again = again || s.hasWork(c, now)
	}
	s.advanceCursors()
	return nil, again, nil
}

func (s *Sender) hasWork(c *cursor, now time.Time) bool {
	if c == s.scan && now.Before(s.scanRetryAt) {
		return false
	}
	return c.window.due(now) != nil || s.hasMore(c) && !c.window.full(s.windowed)
}

// admitScan reports whether the scan may go on. A peer that lacks items would leave the other replica
// ACTIVE without them. New changes are sent meanwhile.
func (s *Sender) admitScan(now time.Time) bool {
	s.scanRefusal = ""
	if s.checkpoints.pending() && !s.guarded() { // nothing would notice the loss of what precedes the first checkpoint
		s.scanRetryAt = now.Add(retryEvery)
		return false
	}
	if err := s.options.Partition.AdmitScan(); err != nil {
		s.scanRefusal, s.scanRetryAt = err.Error(), now.Add(retryEvery)
	}
	return s.scanRefusal == ""
}

// liveReservation is the room that a batch of live changes asks for. Most are far below the maximum.
const liveReservation = 32 << 10

// reserve reports whether a cursor has room in the link's window. If not, s.wake is signaled when it has.
func (s *Sender) reserve(c *cursor) bool {
	if !s.windowed {
		c.size = flow.MaxBatch
		return true
	}
	if c.ticket == nil {
		w := s.options.Link.Window(c.priority)
		reserved := liveReservation
		if c.size = flow.MaxBatch; c.priority != flow.Live {
			c.size = w.BatchSize()
			reserved = c.size
		}
		c.ticket = w.Request(flow.Class{Table: s.options.Global.ID, Priority: c.priority}, reserved, func() { loop.Signal(s.wake) })
	}
	return c.ticket.Granted()
}

// sendNext sends a flight that is due again, or else reads on.
func (s *Sender) sendNext(c *cursor, now time.Time) error {
	defer c.release()
	b := batch{
		flight:   c.window.due(now),
		maxItems: min(readItems, c.size/flow.ItemCost),
		maxBytes: min(shipmentBytes, c.size/2),
		Shipment: link.Shipment{
			// Taken before the states are read. If another round begins meanwhile, the worst is a refusal.
			Turn:         s.membership.turn(s.options.Partition.Meta().GCRounds),
			Priority:     c.priority,
			Table:        s.options.Global.ID,
			Source:       s.options.Partition.ID(),
			SourceJoined: s.membership.joined(s.options.Self),
			TargetJoined: s.membership.joined(s.options.Remote),
		},
	}
	if b.flight != nil {
		if err := s.readAgain(c, &b); err != nil {
			return err
		}
		s.ship(c, &b)
		return nil
	}
	b.flight = &flight{from: c.read}
	read := s.readFeed
	if c == s.scan {
		read = s.readScan
	}
	if err := read(c, &b); err != nil {
		return err
	}
	b.mark, b.sent, b.bytes = c.read, len(b.keys), len(b.Body)
	if b.Count == 0 && !c.window.empty() {
		c.window.last().mark = c.read
		return nil
	}
	c.window.add(b.flight)
	s.ship(c, &b)
	return nil
}

// readScan reads the next keys.
func (s *Sender) readScan(c *cursor, b *batch) error {
	page, err := s.options.Partition.Scan(machine.PageRequest{
		Lo: c.read.nextKey(), Limit: b.maxItems, MaxBytes: b.maxBytes, WithTombstones: true,
	})
	if err != nil {
		return fmt.Errorf("sender: scan: %w", err)
	}
	for _, stored := range page.Stored {
		if s.scans(&stored, c.read) {
			if err := s.add(b, stored.Key, stored); err != nil {
				return err
			}
			b.keys = append(b.keys, string(stored.Key))
			b.sample = sampledState{version: stored.Version, key: string(stored.Key)}
		}
	}
	s.remember(c, b.sample)
	if page.More {
		c.read.after = string(page.Last)
	} else {
		c.read = s.membership.finish(c.read)
	}
	return nil
}

// scans reports whether a scan sends a state. A merged one is sent for any of the writes in it.
func (s *Sender) scans(stored *layout.Record, p position) bool {
	for v := range machine.Writes(stored) {
		if s.membership.ships(v.Region, stored.Tombstone, p) {
			return true
		}
	}
	return mayReplaceUnsent(stored.Version, p)
}

// readFeed reads the next changes.
func (s *Sender) readFeed(c *cursor, b *batch) error {
	changes, err := s.options.Partition.Changes(c.read.seq, int(min(uint64(b.maxItems), c.end-c.read.seq)))
	if err != nil {
		return fmt.Errorf("sender: feed: %w", err)
	}
	for i := range changes {
		ch := &changes[i]
		c.read.seq = ch.Seq
		if !s.keys.Contains(ch.Key) {
			continue // inherited in a split
		}
		h, err := s.addChange(c, b, ch)
		if err != nil {
			return err
		}
		if ch.Tombstone {
			key := string(ch.Key)
			b.sample.noteDeletion(key, ch.Version)
			c.read.held = noteDeletion(c.read.held, key, ch.Version)
		}
		if !h.version.IsZero() {
			b.sample = h
		}
		if len(b.Body) >= b.maxBytes {
			break
		}
	}
	s.remember(c, b.sample)
	return nil
}

// remember notes a state that the remote region holds once it has acknowledged c.read.
func (s *Sender) remember(c *cursor, h sampledState) {
	c.read.held = remember(c.read.held, h, s.mergesAttributes())
}

// addChange adds the newest state of a changed item, unless it is not this
// region's to ship or was shipped already. It returns the state that the remote
// region holds once the flight is done, if that is known.
func (s *Sender) addChange(c *cursor, b *batch, ch *change.Change) (sampledState, error) {
	if sent, ok := c.newer[string(ch.Key)]; ok {
		if ch.Seq >= sent.head || ch.Version == sent.version {
			delete(c.newer, string(ch.Key))
		}
		if ch.Seq <= sent.head {
			return sampledState{}, nil
		}
	}
	if ch.Version.Region == s.options.Remote {
		if !s.echoes(ch.Version, c.read) {
			return sampledState{ch.Version, string(ch.Key), !ch.Tombstone}, nil
		}
	} else if !s.membership.ships(ch.Version.Region, ch.Tombstone, c.read) {
		return sampledState{}, nil
	}
	head := s.options.Partition.Head()
	stored, err := s.options.Partition.Get(ch.Key)
	if err != nil {
		return sampledState{}, fmt.Errorf("sender: feed: %w", err)
	}
	key := string(ch.Key)
	if stored.Version != ch.Version && head > ch.Seq && len(c.newer) < maxNewer {
		c.newer[key] = sentState{stored.Version, head}
	}
	if !s.sends(&stored, c.read) {
		return sampledState{}, nil
	}
	b.keys, b.made = append(b.keys, key), append(b.made, ch.TimeMillis)
	return sampledState{sampledVersion(&stored, ch.Version.Region), key, stored.Exists}, s.add(b, ch.Key, stored)
}

// sends reports whether the current state of a key with an unsent write is to be sent. A third region
// that has overwritten the item sends it too, but may be cut off while the watermark passes the write.
// A merged state may include the write even if the remote region made its newest one.
func (s *Sender) sends(stored *layout.Record, p position) bool {
	origin := stored.Version.Region
	return (stored.Exists || stored.Tombstone) &&
		(origin != s.options.Remote || stored.Metadata != nil || s.membership.ships(origin, stored.Tombstone, p) || s.echoes(stored.Version, p))
}

// mayReplaceUnsent reports whether a scan must send a third region's state, for the reason given at
// sends. What that region wrote before the remote one joined is part of its own backfill.
func mayReplaceUnsent(v hlc.Version, p position) bool {
	return p.phase == Scan && v.Time.Millis() >= p.joined.Time.Millis()-clock.Tolerance.Milliseconds()
}

// readAgain reads the current states of a flight that was refused or lost. The old ones may belong to
// an earlier GC round, or have versions that were reset since. If they no longer fit in one batch, the
// rest follows when this one is done.
func (s *Sender) readAgain(c *cursor, b *batch) error {
	for b.sent = 0; b.sent < len(b.keys) && b.sent < b.maxItems && len(b.Body) < b.maxBytes; b.sent++ {
		key := b.keys[b.sent]
		stored, err := s.options.Partition.Get([]byte(key))
		if err != nil {
			return fmt.Errorf("sender: read an item again: %w", err)
		}
		if key == b.sample.key && stored.Version != b.sample.version && (stored.Metadata == nil || !machine.Includes(&stored, b.sample.version)) {
			c.dropSample(key)
			b.sample = sampledState{}
		}
		if s.sends(&stored, b.from) {
			if err := s.add(b, []byte(key), stored); err != nil {
				return err
			}
		}
	}
	return nil
}

// add adds a state to a batch.
func (s *Sender) add(b *batch, key []byte, stored layout.Record) error {
	st := link.State{Version: stored.Version, Tombstone: stored.Tombstone, Item: stored.Item, Saw: stored.Saw, Metadata: stored.Metadata}
	if stored.Tombstone {
		attributes, err := s.options.Table.DecodeKey(key)
		if err != nil {
			return fmt.Errorf("sender: key of a tombstone: %w", err)
		}
		st.Item = item.Encode(attributes)
	}
	b.Add(st)
	return nil
}
