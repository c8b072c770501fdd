package machine

import (
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// expiry returns an item's TTL. The attribute "n" can hold one; "v" has the wrong type.
func (m *model) expiry(s modelState) int64 {
	if s.exists && m.settings != nil && m.settings.TTLAttribute == "n" {
		return int64(s.n)
	}
	return 0
}

// tendAll backfills a partition after a change of settings.
func (m *model) tendAll() []op {
	done := *m.settings
	done.Backfilled = true
	ops := []op{{kind: command.Configure, settings: done}}
	for key := range m.items {
		ops = append(ops, op{kind: command.Tend, key: key})
	}
	slices.Reverse(ops)
	return ops
}

func (m *model) expire(o op) command.Result {
	old := m.items[o.key]
	size := old.size(o.key)
	r := command.Result{Existed: old.exists, OldSize: size, NewSize: size, Version: old.version}
	locked := m.locks.items[o.key] != nil
	if t := m.expiry(old); t > 0 && t*1000 <= m.made && (!locked || m.level < command.V7) {
		if locked {
			return r
		}
		m.tell(o, old, modelState{})
		m.put(o.key, modelState{version: hlc.Version{Time: old.version.Time + 1, Region: home}}, false, false, &r)
	} else if old.exists {
		old.expires = t
		m.index(o.key, old)
		m.items[o.key] = old
	}
	return r
}

// due is the keys of items that were noted to expire by a time, in order.
func (m *model) due(millis int64) (due [][]byte) {
	for t := int64(1); t*1000 <= millis; t++ {
		for _, key := range slices.Sorted(maps.Keys(m.items)) {
			if m.items[key].expires == t {
				due = append(due, []byte(key))
			}
		}
	}
	return due
}
