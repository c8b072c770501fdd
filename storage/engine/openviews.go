package engine

import (
	"math"
	"math/rand/v2"
	"sync"

	"golang.org/x/sys/cpu"
)

// openViews counts the open views at each timestamp. It is sharded, so that they share no lock.
type openViews [32]viewShard

type viewShard struct {
	sync.Mutex
	open map[uint64]int
	_    cpu.CacheLinePad
}

// add registers a view at the timestamp that read returns. A concurrent call of oldest either counts the
// view, or has begun before read is called.
func (o *openViews) add(read func() uint64) *viewShard {
	s := &o[rand.IntN(len(o))]
	s.Lock()
	defer s.Unlock()
	if s.open == nil {
		s.open = make(map[uint64]int)
	}
	s.open[read()]++
	return s
}

func (s *viewShard) remove(ts uint64) {
	s.Lock()
	defer s.Unlock()
	if s.open[ts]--; s.open[ts] == 0 {
		delete(s.open, ts)
	}
}

// oldest returns the timestamp of the oldest view, or the greatest one if none is open.
func (o *openViews) oldest() uint64 {
	oldest := uint64(math.MaxUint64)
	for i := range o {
		o[i].Lock()
		for ts := range o[i].open {
			oldest = min(oldest, ts)
		}
		o[i].Unlock()
	}
	return oldest
}
