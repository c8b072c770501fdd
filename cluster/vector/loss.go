package vector

import (
	"errors"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/keyspace"
)

var errLost = errors.New("a damaged file held some of its data")

// Lose calls discard while the indexes that may have lost keys are closed and have no stored progress.
// They are rebuilt afterwards, also after a crash. Calls must not overlap.
func (s *Service) Lose(l keyspace.Loss, discard func() error) error {
	s.losing.Store(&l)
	defer s.losing.Store(nil)
	s.mu.Lock()
	indexes := slices.Collect(maps.Values(s.mu.indexes))
	s.mu.Unlock()
	for _, x := range indexes {
		if !x.losing() {
			continue
		}
		if err := x.invalidate(); err != nil {
			return err
		}
	}
	return discard()
}

func (x *derived) losing() bool {
	l := x.service.losing.Load()
	return l != nil && l.Overlaps(x.id.key(0), x.id.key(0xff))
}

func (x *derived) invalidate() error {
	defer loop.Signal(x.wake)
	x.open.Lock()
	defer x.open.Unlock()
	x.open.index = nil
	x.invalid.Store(true)
	return x.deleteProgress()
}

// revalidate precedes the deletion of the stored index. It fails while keys may still reappear.
func (x *derived) revalidate() error {
	x.open.Lock()
	defer x.open.Unlock()
	if x.losing() {
		return errLost
	}
	x.invalid.Store(false)
	return nil
}

func (x *derived) deleteProgress() error {
	var b engine.Batch
	b.Delete(x.id.key(progressSection))
	return x.service.opts.Engine.Commit(&b)
}
