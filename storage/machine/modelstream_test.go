package machine

import (
	"slices"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// stream opens and closes streams.
func (m *model) stream(s command.StreamSettings) {
	last := len(m.streams) - 1
	if last >= 0 && m.streams[last].End == 0 {
		if m.streams[last].ID == s.ID {
			return
		}
		m.streams[last].End, m.streams[last].ClosedMillis = m.told+1, m.made
	}
	if s.ID != 0 {
		m.streams = append(m.streams, layout.Stream{ID: s.ID, View: s.View, First: m.told + 1})
	}
}

// tell notes what happened to a key.
func (m *model) tell(o op, old, next modelState) {
	key, expired := o.key, o.kind == command.Tend
	if m.settings == nil || m.settings.Stream.ID == 0 || old.exists == next.exists && old.v == next.v && old.n == next.n {
		return
	}
	m.told++
	e := journal.Event{Seq: m.told, Kind: journal.Modified, Expired: expired, Millis: m.made, Key: []byte(key)}
	if m.level >= command.VersionSequenceTimes {
		e.SequenceMillis = m.made
	}
	if !old.exists {
		e.Kind = journal.Inserted
	} else if m.settings.Stream.View.HasOld() {
		e.Old = old.item(key)
	}
	if !next.exists {
		e.Kind = journal.Removed
	} else if m.settings.Stream.View.HasNew() {
		e.New = next.item(key)
	}
	_, writerIsReplica := m.consumers[RegionPrefix+old.version.Region]
	switch merged := o.kind == command.Merge; {
	case m.level < command.VersionStreamOrigins:
	case expired && !writerIsReplica, merged && !next.exists && old.version.Region == home && next.version.Time == old.version.Time+1:
		e.Origin = journal.LocalExpiry
	case expired, merged:
		e.Origin = journal.RemoteOrigin
	default:
		e.Origin = journal.LocalWrite
	}
	m.events = append(m.events, e)
}

// end ends an entry.
func (m *model) end() {
	keep := int64(schema.StreamRetention)
	if m.settings != nil && m.settings.Stream.RetentionMillis > 0 {
		keep = m.settings.Stream.RetentionMillis
	}
	for len(m.events) > 0 && m.made-m.events[0].Millis > keep {
		m.events = m.events[1:]
	}
	first := m.told + 1 - uint64(len(m.events))
	m.streams = slices.DeleteFunc(slices.Clone(m.streams), func(s layout.Stream) bool {
		return s.End != 0 && s.End <= first && m.made-s.ClosedMillis > keep
	})
}

func (m *model) image(o op, old, next modelState) item.Encoded {
	part := func(s modelState) item.Encoded {
		u := modelUpdates[o.update]
		var pairs []any
		if u.v && s.v != "" {
			pairs = append(pairs, "v", s.v)
		}
		if u.n && s.n != 0 {
			pairs = append(pairs, "n", s.n)
		}
		if o.kind != command.Update || pairs == nil {
			return nil
		}
		return doc(pairs...)
	}
	switch {
	case o.kind == command.Check:
	case o.ret == command.ReturnAllOld && old.exists:
		return old.item(o.key)
	case o.ret == command.ReturnAllNew && o.kind != command.Delete:
		return next.item(o.key)
	case o.ret == command.ReturnUpdatedOld && old.exists:
		return part(old)
	case o.ret == command.ReturnUpdatedNew:
		return part(next)
	}
	return nil
}
