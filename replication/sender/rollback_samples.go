package sender

import (
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	// maxSamples is how many states are sampled. One is not enough, because the region may
	// overwrite it after a rollback. Keys longer than maxSampleKey are not sampled.
	maxSamples   = 4
	maxSampleKey = 1 << 10
	// liveBit stores held.live in the time of the version, which never uses this bit.
	liveBit = hlc.Timestamp(1) << 63
)

// sampledState is a state that the remote region has acknowledged or written itself.
type sampledState struct {
	version hlc.Version
	key     string
	// live says that the state is an item, and that the cursor has passed no deletion of it.
	// Tombstone GC waits for the cursor, so the region must still have something under the key.
	live bool
}

// remember puts a state in front of those in a position, and drops the oldest if there are too
// many. The last live state is kept, because the others prove nothing after tombstone GC.
//
// If the table merges attributes, a key has one sample per region. A region's write then proves nothing
// about an older write of another, which may have arrived later.
func remember(states string, h sampledState, merges bool) string {
	if h.version.IsZero() || len(h.key) > maxSampleKey {
		return states
	}
	all := slices.DeleteFunc(decodeSamples(states), func(old sampledState) bool {
		return old.key == h.key && (!merges || old.version.Region == h.version.Region)
	})
	all = slices.Insert(all, 0, h)
	if i := slices.IndexFunc(all, func(h sampledState) bool { return h.live }); i >= maxSamples {
		all[maxSamples-1] = all[i]
	}
	return encodeSamples(all[:min(len(all), maxSamples)])
}

func (s *Sender) mergesAttributes() bool {
	settings := s.options.Partition.Meta().Settings
	return settings != nil && settings.MergeAttributes
}

// sampledVersion returns the write to sample when a state is sent for a change of origin. The remote
// region may have had the newest write of a merged state long before it got origin's.
func sampledVersion(stored *layout.Record, origin string) hlc.Version {
	for v := range machine.Writes(stored) {
		if v.Region == origin {
			return v
		}
	}
	return stored.Version
}

// noteDeletion records that a key was deleted at a version, by whichever region.
func noteDeletion(states, key string, v hlc.Version) string {
	if !strings.Contains(states, key) {
		return states
	}
	all := decodeSamples(states)
	for i := range all {
		all[i].noteDeletion(key, v)
	}
	return encodeSamples(all)
}

func (h *sampledState) noteDeletion(key string, v hlc.Version) {
	if h.key == key && !h.version.Newer(v) {
		h.live = false
	}
}

// dropSample removes a key from the samples that a cursor has read but the region has not acknowledged.
// The sampled state will not be sent after all.
func (c *cursor) dropSample(key string) {
	without := func(states string) string {
		return encodeSamples(slices.DeleteFunc(decodeSamples(states), func(h sampledState) bool { return h.key == key }))
	}
	c.read.held = without(c.read.held)
	for _, f := range c.window.flights {
		f.mark.held = without(f.mark.held)
	}
}

// keepSamples keeps the samples of a cursor that has finished. They are not live, because the
// remaining cursor may have passed their deletion.
func (s *Sender) keepSamples(c *cursor) {
	for _, h := range slices.Backward(decodeSamples(c.acked.held)) {
		h.live = false
		s.otherSamples = remember(s.otherSamples, h, s.mergesAttributes())
	}
}

// samples returns those of the change cursor, filled up with those of finished cursors.
func (s *Sender) samples() string {
	own := s.changes.acked.held
	if s.otherSamples == "" {
		return own
	}
	all, states := s.otherSamples, decodeSamples(own)
	if len(states) == maxSamples {
		s.otherSamples = ""
	}
	for _, h := range slices.Backward(states) {
		all = remember(all, h, s.mergesAttributes())
	}
	return all
}

// encodeSamples writes each state as its version, and its key behind its length as a uvarint.
func encodeSamples(all []sampledState) string {
	var b []byte
	for _, h := range all {
		if h.live {
			h.version.Time |= liveBit
		}
		b = codec.AppendBytes(h.version.Append(b), h.key)
	}
	return string(b)
}

// decodeSamples reads states as far as they can be read: the rest are not asked for.
func decodeSamples(states string) []sampledState {
	var all []sampledState
	for r := (codec.Reader{Rest: []byte(states)}); len(r.Rest) > 0; {
		if h := (sampledState{version: hlc.Read(&r), key: string(r.Bytes())}); !r.Failed() {
			h.live = h.version.Time&liveBit != 0
			h.version.Time &^= liveBit
			all = append(all, h)
		}
	}
	return all
}
