package engine

import (
	"bytes"
	"encoding/binary"
	"strings"
	"sync"

	"github.com/roundtabledb/roundtable/storage"
)

// largeInMemory is the length from which an in-memory store keeps a value outside
// Badger, which refuses values over a tenth of a memtable.
const largeInMemory = 512 << 10

// memValues takes the place of the value log in an in-memory store. Badger holds the
// values' IDs. Anybody may call get; everything else belongs to the flusher.
type memValues struct {
	values  sync.Map          // ID → []byte
	current map[string]uint64 // key → ID
	retired []retiredValue    // in order of ts
	lastID  uint64
}

// retiredValue is a value that no reader at or after ts can see.
type retiredValue struct{ id, ts uint64 }

// put keeps the value of a key and returns the pointer to store.
func (m *memValues) put(key string, value []byte) []byte {
	if m.current == nil {
		m.current = make(map[string]uint64)
	}
	m.lastID++
	// Both are copied, so that they do not pin the memory of their whole commit.
	m.current[strings.Clone(key)] = m.lastID
	m.values.Store(m.lastID, bytes.Clone(value))
	return binary.BigEndian.AppendUint64(nil, m.lastID)
}

// get returns a copy of the value behind a pointer.
func (m *memValues) get(pointer []byte) ([]byte, error) {
	value, ok := m.values.Load(binary.BigEndian.Uint64(pointer))
	if !ok {
		return nil, storage.Errorf(storage.Corrupt, "engine: a large value is missing")
	}
	return bytes.Clone(value.([]byte)), nil
}

// retire records that a key is overwritten or deleted at ts.
func (m *memValues) retire(key string, ts uint64) {
	if id, ok := m.current[key]; ok {
		delete(m.current, key)
		m.retired = append(m.retired, retiredValue{id, ts})
	}
}

// discard frees the values that were retired up to ts.
func (m *memValues) discard(ts uint64) {
	for len(m.retired) > 0 && m.retired[0].ts <= ts {
		m.values.Delete(m.retired[0].id)
		m.retired = m.retired[1:]
	}
}
