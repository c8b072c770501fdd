package split

import (
	"maps"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/load"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
)

const (
	// maxGap is how many polls a streak may miss, as it does when the leader changes.
	maxGap = 2
	// minThrottled is how many rejections a second count as throttling.
	minThrottled = 1
	// maxThrottledKeys bounds the keys kept of a throttled bucket.
	maxThrottledKeys = 256
	// The wait after a failed split doubles from firstBackoff to maxBackoff.
	firstBackoff, maxBackoff = time.Minute, 30 * time.Minute
)

// streak is a run of polls in which a condition held.
type streak struct {
	since time.Time
	// missed counts the polls since it last did.
	missed int
	// keys is the latest rejected keys, for throttling.
	keys [][]byte
}

// streaks tracks a condition for each key.
type streaks[K comparable] map[K]*streak

// age begins a poll. It ends the streaks that have missed too many.
func (all streaks[K]) age() {
	for key, s := range all {
		if s.missed++; s.missed > maxGap+1 {
			delete(all, key)
		}
	}
}

// extend records that the condition holds.
func (all streaks[K]) extend(key K, now time.Time) *streak {
	if all[key] == nil {
		all[key] = &streak{since: now}
	}
	all[key].missed = 0
	return all[key]
}

type failure struct {
	message string
	backoff time.Duration
	until   time.Time
}

// history is what the decisions need to know of earlier polls. It is lost with the catalog's
// leadership, which only delays splits.
type history struct {
	config    Config
	saturated streaks[cluster.GroupID]
	throttled streaks[load.Bucket]
	// sampled is when a group's keys were last evaluated.
	sampled map[cluster.GroupID]time.Time
	hot     map[cluster.GroupID]status.HotKey
	failed  map[cluster.GroupID]failure
}

func newHistory(c Config) *history {
	return &history{
		config: c, saturated: streaks[cluster.GroupID]{}, throttled: streaks[load.Bucket]{},
		sampled: map[cluster.GroupID]time.Time{}, hot: map[cluster.GroupID]status.HotKey{}, failed: map[cluster.GroupID]failure{},
	}
}

// observe records a poll, and returns the input of the next decision.
func (h *history) observe(s *catalog.State, poll *load.Snapshot) input {
	in := input{
		config: h.config, catalog: s, load: poll,
		saturated: map[cluster.GroupID]bool{}, throttled: map[cluster.GroupID][][]byte{}, failed: map[cluster.GroupID]string{},
	}
	now := poll.Time
	h.saturated.age()
	for _, id := range saturatedGroups(poll, h.config.MinWrites) {
		sustained := now.Sub(h.saturated.extend(id, now).since) >= h.config.Sustain
		in.saturated[id] = sustained && now.Sub(h.sampled[id]) >= h.config.Sustain
	}
	h.throttled.age()
	worst := map[cluster.GroupID]int{}
	for bucket, t := range poll.Throttled {
		if poll.Period == 0 || float64(t.Count) < minThrottled*poll.Period.Seconds() {
			continue
		}
		run := h.throttled.extend(bucket, now)
		run.keys = append(run.keys, t.Keys...)
		run.keys = run.keys[max(0, len(run.keys)-maxThrottledKeys):]
		// A split lifts the limit of one bucket only.
		if now.Sub(run.since) >= h.config.Sustain && t.Count > worst[bucket.Group] {
			worst[bucket.Group], in.throttled[bucket.Group] = t.Count, run.keys
		}
	}
	h.forget(s)
	for id, f := range h.failed {
		if now.Before(f.until) {
			in.failed[id] = f.message
		}
	}
	return in
}

// forget drops what is known of groups that are gone, and the hot keys of those that have cooled.
func (h *history) forget(s *catalog.State) {
	gone := func(id cluster.GroupID) bool { return s.Groups[id] == nil || s.Groups[id].Retired() }
	throttled := map[cluster.GroupID]bool{}
	for bucket := range h.throttled {
		throttled[bucket.Group] = true
	}
	cool := func(id cluster.GroupID) bool { return gone(id) || h.saturated[id] == nil && !throttled[id] }
	maps.DeleteFunc(h.hot, func(id cluster.GroupID, _ status.HotKey) bool { return cool(id) })
	maps.DeleteFunc(h.sampled, func(id cluster.GroupID, _ time.Time) bool { return cool(id) })
	maps.DeleteFunc(h.failed, func(id cluster.GroupID, _ failure) bool { return gone(id) })
}

// record takes the evaluated samples of a decision, and returns the hot keys that are new.
func (h *history) record(d decision, now time.Time) (found []status.HotKey) {
	for id, key := range d.sampled {
		h.sampled[id] = now
		if key == nil {
			delete(h.hot, id)
			continue
		}
		if h.hot[id].Hash != key.Hash {
			found = append(found, *key)
		}
		h.hot[id] = *key
	}
	return found
}

// fail records a split that was refused or canceled, and returns how long the next one waits.
func (h *history) fail(id cluster.GroupID, err error, now time.Time) time.Duration {
	backoff := min(max(2*h.failed[id].backoff, firstBackoff), maxBackoff)
	h.failed[id] = failure{message: err.Error(), backoff: backoff, until: now.Add(backoff)}
	return backoff
}
