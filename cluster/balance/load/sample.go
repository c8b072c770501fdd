package load

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	// MaxSampled is how many groups a node samples at a time.
	MaxSampled = 4
	// sampleKeys puts the sample's median within 7% of the true one, 19 times out of 20.
	sampleKeys = 200
	// sampleTimeout ends sampling if no further poll comes.
	sampleTimeout = 30 * time.Second
	// maxThrottled bounds the buckets that a node counts between two polls, and throttledKeys is how
	// many keys it keeps of each.
	maxThrottled  = 16
	throttledKeys = 32
)

// reservoir is a uniform sample of a stream (Vitter's algorithm R).
type reservoir struct {
	seen int
	kept []sampledKey
}

type sampledKey struct {
	position int
	key      []byte
}

// offer counts one element. Only if it is to be kept does it call key, which returns nil if it has none.
func (r *reservoir) offer(capacity int, key func() []byte) {
	r.seen++
	slot := len(r.kept)
	if slot == capacity {
		if slot = rand.IntN(r.seen); slot >= capacity {
			return
		}
	}
	sampled := sampledKey{r.seen, bytes.Clone(key())}
	if slot == len(r.kept) {
		r.kept = append(r.kept, sampled)
	} else {
		r.kept[slot] = sampled
	}
}

// keys returns the sample, oldest first.
func (r *reservoir) keys() [][]byte {
	slices.SortFunc(r.kept, func(a, b sampledKey) int { return cmp.Compare(a.position, b.position) })
	var keys [][]byte
	for _, k := range r.kept {
		if len(k.key) > 0 {
			keys = append(keys, k.key)
		}
	}
	return keys
}

// sampler samples the keys that are written to a few groups. It sees commands only while it does.
type sampler struct {
	dispatcher Dispatcher

	mu       sync.Mutex
	groups   map[cluster.GroupID]*reservoir
	deadline time.Time
}

// restart returns the samples so far, and begins new ones.
func (s *sampler) restart(groups []cluster.GroupID) map[cluster.GroupID][][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	samples := make(map[cluster.GroupID][][]byte, len(s.groups))
	for id, r := range s.groups {
		samples[id] = r.keys()
	}
	s.stopLocked()
	if len(groups) == 0 {
		return samples
	}
	s.groups, s.deadline = map[cluster.GroupID]*reservoir{}, time.Now().Add(sampleTimeout)
	for _, id := range groups[:min(len(groups), MaxSampled)] {
		s.groups[id] = new(reservoir)
	}
	s.dispatcher.Observe(s.observe)
	return samples
}

func (s *sampler) stopLocked() {
	s.groups = nil
	s.dispatcher.Observe(nil)
}

func (s *sampler) observe(id cluster.GroupID, cmd []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Now().After(s.deadline) {
		s.stopLocked()
	}
	if r := s.groups[id]; r != nil {
		r.offer(sampleKeys, func() []byte { return keyOf(cmd) })
	}
}

// keyOf returns one of the keys that an encoded command writes, or nil.
func keyOf(encoded []byte) []byte {
	cmd, err := command.Decode(encoded)
	switch {
	case err != nil:
		return nil
	case len(cmd.Ops) > 0:
		return cmd.Ops[rand.IntN(len(cmd.Ops))].Key
	case cmd.Index != nil && len(cmd.Index.Changes) > 0:
		return cmd.Index.Changes[rand.IntN(len(cmd.Index.Changes))].Key
	}
	return cmd.Key
}

// Bucket is a key range of a partition that has a throughput limit of its own.
type Bucket struct {
	Group cluster.GroupID `json:"group"`
	Range uint64          `json:"range"`
	Write bool            `json:"write,omitempty"`
}

// Throttled is the requests that a bucket has rejected since the previous poll.
type Throttled struct {
	Bucket
	Count int `json:"count"`
	// Keys is a sample of their keys.
	Keys [][]byte `json:"keys"`
}

// throttleCounts collects rejections where requests arrive, since they never reach a leader.
type throttleCounts struct {
	mu      sync.Mutex
	buckets map[Bucket]*reservoir
}

// Throttled records that the limit of a bucket has rejected a request for key.
func (r *Reporter) Throttled(b Bucket, key []byte) {
	c := &r.throttled
	c.mu.Lock()
	defer c.mu.Unlock()
	sample := c.buckets[b]
	if sample == nil {
		if len(c.buckets) == maxThrottled {
			return
		}
		if c.buckets == nil {
			c.buckets = map[Bucket]*reservoir{}
		}
		sample = new(reservoir)
		c.buckets[b] = sample
	}
	sample.offer(throttledKeys, func() []byte { return key })
}

func (c *throttleCounts) take() (all []Throttled) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for b, sample := range c.buckets {
		all = append(all, Throttled{Bucket: b, Count: sample.seen, Keys: sample.keys()})
	}
	c.buckets = nil
	return all
}

// mergeThrottled adds up the reports of several nodes. Each contributes keys in proportion to its count.
func mergeThrottled(reports []Throttled) map[Bucket]Throttled {
	merged := map[Bucket]Throttled{}
	for _, r := range reports {
		merged[r.Bucket] = Throttled{Bucket: r.Bucket, Count: merged[r.Bucket].Count + r.Count}
	}
	for _, r := range reports {
		sum := merged[r.Bucket]
		share := min(len(r.Keys), (throttledKeys*r.Count+sum.Count/2)/max(sum.Count, 1))
		share = max(share, min(len(r.Keys), 1))
		for i := range share {
			sum.Keys = append(sum.Keys, r.Keys[i*len(r.Keys)/share])
		}
		merged[r.Bucket] = sum
	}
	return merged
}
