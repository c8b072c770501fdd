package lsm

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage"
)

func TestDamageAtEveryByteOfTheKeyRegistry(t *testing.T) {
	s := Store{Dir: t.TempDir(), Key: make([]byte, 32), Durable: 1}
	registry := must.Get(badger.OpenKeyRegistry(badger.KeyRegistryOptions{Dir: s.Dir, EncryptionKey: s.Key}))
	tables := manifest{}
	for id := range uint64(2) { // without a rotation period, each call adds a key
		entry := tables[id]
		entry.KeyID = must.Get(registry.LatestDataKey()).KeyId
		tables[id] = entry
	}
	must.Succeed(t, registry.Close())
	must.Get(s.readKeys(tables))

	path := filepath.Join(s.Dir, badger.KeyRegistryFileName)
	intact := must.Get(os.ReadFile(path))
	for at := range intact {
		zeroed, flipped := slices.Clone(intact), slices.Clone(intact)
		clear(zeroed[at:])
		flipped[at] ^= 0x80
		for name, content := range map[string][]byte{"truncated": intact[:at], "zeroed": zeroed, "flipped": flipped} {
			must.Succeed(t, os.WriteFile(path, content, 0o600))
			if _, err := s.readKeys(tables); storage.AsDamage(err) == nil {
				t.Errorf("%s at %d: %v", name, at, err)
			}
		}
	}
}
