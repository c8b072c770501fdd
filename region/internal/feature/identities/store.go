package identities

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/internal/identity"
	"github.com/roundtabledb/roundtable/region/policy"
)

// The spaces and keys are a stored format. Each entity is one record of entitySpace, under the sequence number of
// its last change, so a node reads only what it lacks. The head has the last number, and every change compares it.
const (
	entitySpace = "identities/entities"
	metaSpace   = "identities/meta"
	headKey     = "head"

	// A transaction has up to 100 writes: the head, and a put and a deletion for each entity.
	batchEntities = 49
	batchBytes    = 512 << 10
)

func sequenceKey(n uint64) string { return fmt.Sprintf("%020d", n) }

// store is a node's copy of the region's identities, and its way to change them. It is safe for concurrent use.
type store struct {
	system  *systable.Table
	account policy.Account
	// onChange is called after the copy has changed.
	onChange func()

	// current is nil until the first read. confirmed is when it was last known to be up to date.
	current   atomic.Pointer[identity.Directory]
	confirmed atomic.Pointer[time.Time]

	// begun counts the calls of catchUp.
	begun atomic.Uint64

	// lock guards the rest. It is a channel, so that a wait can end.
	lock chan struct{}
	log  log
	// finished is the number of the last catchUp, or 0 if that has failed.
	finished uint64
}

// log is what a node has read of entitySpace.
type log struct {
	// head and last are the revision and the value of the head up to which all records have been read.
	head      systable.Revision
	last      uint64
	positions map[string]uint64
	directory *identity.Directory
}

func newStore(system *systable.Table, account policy.Account, onChange func()) *store {
	s := &store{system: system, account: account, onChange: onChange, lock: make(chan struct{}, 1)}
	s.log = s.emptyLog()
	return s
}

func (s *store) emptyLog() log {
	return log{positions: map[string]uint64{}, directory: identity.NewDirectory(s.account)}
}

func (s *store) acquire(ctx context.Context) error {
	select {
	case s.lock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for the identity store: %w", ctx.Err())
	}
}

// read returns the directory with every change that was acknowledged in this region before the call. Concurrent
// calls share a request.
func (s *store) read(ctx context.Context) (*identity.Directory, error) {
	earlier := s.begun.Load()
	if err := s.acquire(ctx); err != nil {
		return nil, err
	}
	defer func() { <-s.lock }()
	if s.finished <= earlier {
		if err := s.catchUp(ctx); err != nil {
			return nil, fmt.Errorf("read the identity store: %w", err)
		}
	}
	return s.log.directory, nil
}

// update merges the result of change into the current directory, and starts over if another node writes meanwhile.
// Only a result that fits into one batch is stored atomically.
func (s *store) update(ctx context.Context, change func(*identity.Directory) ([]*identity.Entity, error)) error {
	if err := s.acquire(ctx); err != nil {
		return err
	}
	defer func() { <-s.lock }()
	for {
		if err := s.catchUp(ctx); err != nil {
			return fmt.Errorf("read the identity store: %w", err)
		}
		entities, err := change(s.log.directory)
		if err != nil {
			return err
		}
		if err := s.commit(ctx, s.log.directory.Changes(entities)); !errors.Is(err, systable.ErrConflict) {
			return err
		}
	}
}

func (s *store) catchUp(ctx context.Context) error {
	began, number := time.Now(), s.begun.Add(1)
	s.finished = 0
	head, err := s.system.Get(ctx, metaSpace, headKey)
	if err != nil && !errors.Is(err, systable.ErrNotFound) {
		return err
	}
	if head.Revision != s.log.head {
		last, _ := strconv.ParseUint(string(head.Value), 10, 64) // 0 without a head
		if last < s.log.last {
			s.log = s.emptyLog() // the system table was recovered from an older copy
		}
		// The read may pass this head. What follows is then read again, and a commit that compares the head fails.
		if err := s.readInto(ctx, &s.log, false); err != nil {
			return err
		}
		s.log.head, s.log.last = head.Revision, last
	}
	s.publish(s.log.directory)
	s.confirmed.Store(&began)
	s.finished = number
	return nil
}

// readInto adds the records after the last one of l. After an error, l is unchanged.
func (s *store) readInto(ctx context.Context, l *log, stale bool) error {
	var entities []*identity.Entity
	var positions []uint64
	for r, err := range s.system.All(ctx, entitySpace, systable.Range{After: sequenceKey(l.last), Stale: stale}) {
		if err != nil {
			return err
		}
		e := new(identity.Entity)
		position, err := strconv.ParseUint(r.Key, 10, 64)
		if err := errors.Join(err, json.Unmarshal(r.Value, e)); err != nil {
			return fmt.Errorf("record %s: %w", r.Key, err)
		}
		entities, positions = append(entities, e), append(positions, position)
	}
	for i, e := range entities {
		l.positions[e.ID()] = positions[i]
	}
	l.directory = l.directory.With(entities...)
	return nil
}

// readStale gives a node that has no copy yet whichever one is available.
func (s *store) readStale(ctx context.Context) error {
	l := s.emptyLog()
	if err := s.readInto(ctx, &l, true); err != nil {
		return err
	}
	if s.current.CompareAndSwap(nil, l.directory) {
		s.onChange()
	}
	return nil
}

func (s *store) publish(d *identity.Directory) {
	if s.current.Swap(d) != d {
		s.onChange()
	}
}

// commit stores changes in order, and publishes those that it has stored.
func (s *store) commit(ctx context.Context, changes []*identity.Entity) (err error) {
	stored := 0
	for stored < len(changes) && err == nil {
		batch := takeBatch(changes[stored:], batchEntities, batchBytes)
		if err = s.commitBatch(ctx, batch); err == nil {
			stored += len(batch)
		}
	}
	s.log.directory = s.log.directory.With(changes[:stored]...)
	s.publish(s.log.directory)
	return err
}

// takeBatch returns a prefix of entities within some limits, but at least one.
func takeBatch(entities []*identity.Entity, maxCount, maxBytes int) []*identity.Entity {
	size := 0
	for i, e := range entities {
		if i == maxCount || size >= maxBytes {
			return entities[:i]
		}
		size += e.Size()
	}
	return entities
}

func (s *store) commitBatch(ctx context.Context, batch []*identity.Entity) error {
	l := &s.log
	last := l.last + uint64(len(batch))
	head := systable.Record{Key: headKey, Value: strconv.AppendUint(nil, last, 10), Revision: l.head}
	writes := []systable.Write{{Space: metaSpace, Record: head, Compare: true}}
	for i, e := range batch {
		writes = append(writes, systable.Write{Space: entitySpace, Record: systable.Record{Key: sequenceKey(l.last + 1 + uint64(i)), Value: e.Encode()}})
		if old, ok := l.positions[e.ID()]; ok {
			writes = append(writes, systable.Write{Space: entitySpace, Record: systable.Record{Key: sequenceKey(old)}, Delete: true})
		}
	}
	revision, err := s.system.Commit(ctx, writes...)
	if err != nil {
		return err
	}
	for i, e := range batch {
		l.positions[e.ID()] = l.last + 1 + uint64(i)
	}
	l.head, l.last = revision, last
	return nil
}
