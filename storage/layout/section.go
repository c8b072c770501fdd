package layout

import "github.com/roundtabledb/roundtable/storage/engine"

// SectionOf tells the engine how a key is used. It accepts any key.
func SectionOf(key []byte) engine.Section {
	if len(key) < PrefixSize || key[0] >= byte(VectorKeyspace>>56) || [KeyspaceSize]byte(key) == [KeyspaceSize]byte{} {
		return engine.Section{}
	}
	s, size := engine.Section{Kind: engine.LogSection}, PrefixSize+8 // with the group
	switch key[KeyspaceSize] {
	case Indexes, TTLQueue:
		s.Kind, size = engine.IndexSection, PrefixSize
	case Journal:
		size++ // the part
	case StreamRecords:
	default:
		return engine.Section{}
	}
	if len(key) < size {
		return engine.Section{}
	}
	s.Prefix = key[:size]
	return s
}
