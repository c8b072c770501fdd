package iam

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// The spaces and keys are a stored format. Each entity is one record of entitySpace, under the sequence number of
// its last change, so a node reads only what it lacks. The head has the last number, and every change compares it.
const (
	entitySpace = "identities/entities"
	metaSpace   = "identities/meta"
	headKey     = "head"

	// stagedMark starts the records of a step that takes several transactions, except those of the last, which alone
	// advances the head. Such records count only once another follows them. If none does, the next changes overwrite them.
	stagedMark = " "

	// A transaction has up to maxWrites: the head, and a put and a deletion for each entity.
	maxWrites     = 100
	batchEntities = (maxWrites - 1) / 2
	batchBytes    = 512 << 10
)

// errOvertaken says that the staged records that a node has read may have been overwritten instead of completed.
var errOvertaken = errors.New("the identity store changed during the read")

func sequenceKey(n uint64) string { return fmt.Sprintf("%020d", n) }

// systemTable is what a store uses of a *systable.Table.
type systemTable interface {
	Get(ctx context.Context, space, key string) (systable.Record, error)
	All(ctx context.Context, space string, r systable.Range) iter.Seq2[systable.Record, error]
	Commit(ctx context.Context, writes ...systable.Write) (systable.Revision, error)
}

// store is a node's copy of the region's identities, and its way to change them. It is safe for concurrent use.
type store struct {
	system  systemTable
	account policy.Account
	// onChange is called after the copy has changed.
	onChange func()
	// mayStage reports whether all nodes know stagedMark.
	mayStage func() bool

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
	// superseded has the records that a step of several transactions has left to be deleted.
	superseded []uint64
}

func newStore(system systemTable, account policy.Account, mayStage func() bool, onChange func()) *store {
	s := &store{system: system, account: account, mayStage: mayStage, onChange: onChange, lock: make(chan struct{}, 1)}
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
// A large result is stored in steps, none of which allows more than both the old and the new directory.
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
		if err := s.readInto(ctx, &s.log, last, false); errors.Is(err, errOvertaken) {
			return s.catchUp(ctx)
		} else if err != nil {
			return err
		}
		s.log.head, s.log.last = head.Revision, last
	}
	s.publish(s.log.directory)
	s.confirmed.Store(&began)
	s.finished = number
	return nil
}

// readInto adds the records after the last one of l. head is a value that the head had before. After an error, l is unchanged.
func (s *store) readInto(ctx context.Context, l *log, head uint64, stale bool) error {
	var entities []*identity.Entity
	var positions []uint64
	var complete int
	var lastStaged uint64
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
		if bytes.HasPrefix(r.Value, []byte(stagedMark)) {
			lastStaged = position
		} else if complete = len(entities); lastStaged > head {
			return errOvertaken
		}
	}
	read := map[string]bool{}
	for i, e := range entities[:complete] {
		if read[e.ID()] { // the writer may have crashed before it deleted the earlier record
			l.superseded = append(l.superseded, l.positions[e.ID()])
		}
		l.positions[e.ID()], read[e.ID()] = positions[i], true
	}
	l.directory = l.directory.With(entities[:complete]...)
	return nil
}

// readStale gives a node that has no copy yet whichever one is available.
func (s *store) readStale(ctx context.Context) error {
	l := s.emptyLog()
	if err := s.readInto(ctx, &l, math.MaxUint64, true); err != nil {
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

// commit stores changes, and publishes those that it has stored.
func (s *store) commit(ctx context.Context, changes []*identity.Entity) (err error) {
	var stored []*identity.Entity
	for _, step := range steps(s.log.directory, changes, batchEntities, batchBytes, s.mayStage()) {
		if err = s.commitStep(ctx, step); err != nil {
			break
		}
		stored = append(stored, step...)
	}
	s.log.directory = s.log.directory.With(stored...)
	s.publish(s.log.directory)
	if err == nil {
		s.deleteSuperseded(ctx)
	}
	return err
}

// steps divides changes of d into batches. With whole, those that are only safe together stay one step of any size.
func steps(d *identity.Directory, changes []*identity.Entity, maxCount, maxBytes int, whole bool) [][]*identity.Entity {
	if all := batches(changes, maxCount, maxBytes); len(all) <= 1 {
		return all
	}
	first, together, last := d.Order(changes)
	if !whole || len(together) == 0 {
		return batches(slices.Concat(first, together, last), maxCount, maxBytes)
	}
	return slices.Concat(batches(first, maxCount, maxBytes), [][]*identity.Entity{together}, batches(last, maxCount, maxBytes))
}

// batches divides entities. The last entity of a batch may exceed maxBytes.
func batches(entities []*identity.Entity, maxCount, maxBytes int) (all [][]*identity.Entity) {
	from, size := 0, 0
	for i, e := range entities {
		if size += e.Size(); i+1-from == maxCount || size >= maxBytes || i+1 == len(entities) {
			all, from, size = append(all, entities[from:i+1]), i+1, 0
		}
	}
	return all
}

// commitStep stores entities so that each node sees all of them or none, even if this one crashes.
func (s *store) commitStep(ctx context.Context, step []*identity.Entity) error {
	l, all := &s.log, batches(step, batchEntities, batchBytes)
	var replaced []uint64
	position := l.last
	for i, batch := range all {
		mark, last := stagedMark, l.last
		if i == len(all)-1 {
			mark, last = "", l.last+uint64(len(step))
		}
		head := systable.Record{Key: headKey, Value: strconv.AppendUint(nil, last, 10), Revision: l.head}
		writes := []systable.Write{{Space: metaSpace, Record: head, Compare: true}}
		for _, e := range batch {
			position++
			writes = append(writes, systable.Write{Space: entitySpace, Record: systable.Record{Key: sequenceKey(position), Value: append([]byte(mark), e.Encode()...)}})
			if old, ok := l.positions[e.ID()]; ok {
				replaced = append(replaced, old)
			}
		}
		if len(all) == 1 {
			writes, replaced = append(writes, deletions(replaced)...), nil
		}
		revision, err := s.system.Commit(ctx, writes...)
		if err != nil {
			return err
		}
		l.head = revision
	}
	for i, e := range step {
		l.positions[e.ID()] = l.last + 1 + uint64(i)
	}
	l.last, l.superseded = position, append(l.superseded, replaced...)
	return nil
}

// deleteSuperseded leaves to the next update what it cannot delete. The records only take up space.
func (s *store) deleteSuperseded(ctx context.Context) {
	for l := &s.log; len(l.superseded) > 0; {
		n := min(len(l.superseded), maxWrites)
		if _, err := s.system.Commit(ctx, deletions(slices.Compact(slices.Sorted(slices.Values(l.superseded[:n]))))...); err != nil {
			return
		}
		l.superseded = l.superseded[n:]
	}
}

func deletions(positions []uint64) (writes []systable.Write) {
	for _, position := range positions {
		writes = append(writes, systable.Write{Space: entitySpace, Record: systable.Record{Key: sequenceKey(position)}, Delete: true})
	}
	return writes
}
