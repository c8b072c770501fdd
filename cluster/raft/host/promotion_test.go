package host_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	metrics "github.com/hashicorp/go-metrics"

	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// pausingSink calls pause once, after Raft has handed an entry to its replicators. For a new
// configuration, that is before Raft counts its voters. The library has no other hook there.
type pausingSink struct {
	metrics.BlackholeSink
	pause atomic.Pointer[func()]
}

func (s *pausingSink) AddSampleWithLabels(key []string, _ float32, _ []metrics.Label) {
	if slices.Contains(key, "dispatchLog") {
		if pause := s.pause.Swap(nil); pause != nil {
			(*pause)()
		}
	}
}

func useSink(t *testing.T, sink metrics.MetricSink) {
	if _, err := metrics.NewGlobal(&metrics.Config{FilterDefault: true, TimerGranularity: time.Millisecond}, sink); err != nil {
		t.Fatal(err)
	}
}

// The outgoing voter is gone, so the promotion needs the answer of the incoming one. That arrives
// while Raft still takes it for a nonvoter, and no client writes afterwards.
func TestPromotionCommitsAfterAnEarlyAnswer(t *testing.T) {
	sink := new(pausingSink)
	useSink(t, sink)
	defer useSink(t, new(metrics.BlackholeSink))
	for _, crossRegion := range []bool{false, true} {
		t.Run(fmt.Sprint("cross-region ", crossRegion), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				m := newMove(t, group.Tuning{CrossRegion: crossRegion})
				m.cutOff(m.c)
				last := m.d.group(g1).LastIndex()
				m.withheld.Store(&[]*node{m.b}) // or the entry commits in the old configuration
				sink.pause.Store(new(func() {
					time.Sleep(300 * time.Millisecond)
					if m.d.group(g1).LastIndex() == last {
						t.Error("the incoming voter has not stored the entry during the pause")
					}
					m.withheld.Store(nil)
				}))
				ctx, cancel := context.WithTimeout(background, time.Minute)
				defer cancel()
				m.must(m.promote(ctx))
				if sink.pause.Load() != nil {
					t.Error("Raft was not paused")
				}
			})
		})
	}
}
