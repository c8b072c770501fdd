package insights

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/share"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// historyBytes is divided equally among all windows of all rules, up to maxWindowBytes each.
	historyBytes   = 32 << 20
	maxWindowBytes = 16 << 10

	// maxSampledSeries bounds the memory of all samples. Each counts as at least minSampleSeries,
	// which bounds how many of them a request has to update.
	maxSampledSeries = 256
	minSampleSeries  = 16
)

// sampleLimits leave each account room for samples while another runs all that it can.
var sampleLimits = share.Limits{Total: maxSampledSeries, AllMembers: maxSampledSeries * 3 / 4, OneMember: maxSampledSeries / 4}

// tracker holds a node's series and passes accesses to them. It is safe for concurrent use.
type tracker struct {
	// active maps a table's ID and an index's ID to their series. It is replaced, never changed.
	active  atomic.Pointer[map[string]map[uint16][]*series]
	samples *share.Pool

	mu struct {
		sync.Mutex
		rules   map[ruleID]*series
		sampled []*series
	}
}

var _ usage.Observer = (*tracker)(nil)

// WantsKeys implements usage.Observer.
func (t *tracker) WantsKeys(table *catalog.Table) bool {
	active := t.active.Load()
	return active != nil && (*active)[table.ID] != nil
}

// Observe implements usage.Observer.
func (t *tracker) Observe(r *usage.Request) {
	active := t.active.Load()
	if active == nil {
		return
	}
	for i := range r.Accesses {
		a := &r.Accesses[i]
		if len(a.Key.Partition) == 0 {
			continue
		}
		for _, s := range (*active)[a.Table.ID][subject{a.Table, a.Index}.indexID()] {
			s.add(a)
		}
	}
}

func (t *tracker) publishLocked() {
	all := slices.AppendSeq(slices.Clone(t.mu.sampled), maps.Values(t.mu.rules))
	if len(all) == 0 {
		t.active.Store(nil)
		return
	}
	active := map[string]map[uint16][]*series{}
	for _, s := range all {
		if active[s.id.Table] == nil {
			active[s.id.Table] = map[uint16][]*series{}
		}
		active[s.id.Table][s.id.Index] = append(active[s.id.Table][s.id.Index], s)
	}
	t.active.Store(&active)
}

// update tracks the rules of the current catalog, discards the keys of all others, and closes the
// windows that are over. It returns the number of rules.
func (t *tracker) update(current func() *catalog.State, clock func() time.Time) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	// Both are read under the lock, so that a slow caller cannot apply an older value.
	rules, now := allRules(current()), clock()
	tracked := make(map[ruleID]*series, len(rules))
	for _, r := range rules {
		s := t.mu.rules[r.id()]
		// The region's time is the Unix epoch until the node has learned it.
		if s == nil || s.created.Unix() == 0 {
			s = newSeries(r.id(), now)
		}
		s.rotate(now, min(historyBytes/len(rules)/(minuteWindows+hourWindows), maxWindowBytes))
		tracked[s.id] = s
	}
	t.mu.rules = tracked
	t.publishLocked()
	return len(rules)
}

// seriesOf returns nil if the rule is not enabled.
func (t *tracker) seriesOf(id ruleID) *series {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.rules[id]
}

// startSample counts keys in new series until stop is called. member is the account of their table.
func (t *tracker) startSample(member string, ids []ruleID, now time.Time) (sample []*series, stop func(), err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	release, ok := t.samples.TryAcquire(member, int64(max(len(ids), minSampleSeries)))
	if !ok {
		return nil, nil, storage.Errorf(storage.Unavailable, "too many samples of hot keys are running")
	}
	for _, id := range ids {
		sample = append(sample, newSeries(id, now))
	}
	t.mu.sampled = append(t.mu.sampled, sample...)
	t.publishLocked()
	return sample, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		release()
		t.mu.sampled = slices.DeleteFunc(t.mu.sampled, func(s *series) bool { return slices.Contains(sample, s) })
		t.publishLocked()
	}, nil
}
