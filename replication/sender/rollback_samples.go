package sender

import (
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/version"
)

const (
	// maxHeld is how many states are remembered. One can be overwritten by the
	// region after it was put back, and then says nothing. Of keys longer than
	// maxHeldKey none is.
	maxHeld    = 4
	maxHeldKey = 1 << 10
	// liveBit stores held.live in the time of the version, which never uses this bit.
	liveBit = version.Timestamp(1) << 63
)

// held is a state that the remote region has acknowledged or written itself.
type held struct {
	version version.Version
	key     string
	// live says that the state is an item, and that the cursor has passed no deletion of it.
	// Tombstone GC waits for the cursor, so the region must still have something under the key.
	// It is set from command.SeventhLevel on.
	live bool
}

// remember puts a state in front of those in a position, and drops the oldest if there are too
// many. The last live state is kept, because the others prove nothing after tombstone GC.
func remember(states string, h held) string {
	if h.version.IsZero() || len(h.key) > maxHeldKey {
		return states
	}
	all := slices.DeleteFunc(decodeHeld(states), func(old held) bool { return old.key == h.key })
	all = slices.Insert(all, 0, h)
	if i := slices.IndexFunc(all, func(h held) bool { return h.live }); i >= maxHeld {
		all[maxHeld-1] = all[i]
	}
	return encodeHeld(all[:min(len(all), maxHeld)])
}

// noteDeletion records that a key was deleted at a version, by whichever region.
func noteDeletion(states, key string, v version.Version) string {
	if !strings.Contains(states, key) {
		return states
	}
	all := decodeHeld(states)
	for i := range all {
		all[i].noteDeletion(key, v)
	}
	return encodeHeld(all)
}

func (h *held) noteDeletion(key string, v version.Version) {
	if h.key == key && v.Newer(h.version) {
		h.live = false
	}
}

// encodeHeld writes each state as its version, and its key behind its length as a uvarint.
func encodeHeld(all []held) string {
	var b []byte
	for _, h := range all {
		if h.live {
			h.version.Time |= liveBit
		}
		b = codec.AppendBytes(h.version.Append(b), h.key)
	}
	return string(b)
}

// decodeHeld reads states as far as they can be read: the rest are not asked for.
func decodeHeld(states string) []held {
	var all []held
	for r := (codec.Reader{Rest: []byte(states)}); len(r.Rest) > 0; {
		if h := (held{version: version.Read(&r), key: string(r.Bytes())}); !r.Failed() {
			h.live = h.version.Time&liveBit != 0
			h.version.Time &^= liveBit
			all = append(all, h)
		}
	}
	return all
}
