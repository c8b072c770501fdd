package peer

import (
	"context"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// Badger is the storage engine alone, in this process, with its own defaults.
type Badger struct {
	db   *badger.DB
	keys int
}

// OpenBadger opens one in a folder. Every transaction is synced.
func OpenBadger(dir string, keys int) (*Badger, error) {
	db, err := badger.Open(badger.DefaultOptions(dir).WithSyncWrites(true).WithLoggingLevel(badger.ERROR))
	if err != nil {
		return nil, fmt.Errorf("open badger: %w", err)
	}
	return &Badger{db, keys}, nil
}

// Close closes it.
func (b *Badger) Close() error { return b.db.Close() }

// Put makes a client that writes one key in a transaction.
func (b *Badger) Put(n int) (load.Client, error) {
	v := newValues(b.keys, n)
	return load.Func(func(context.Context) error {
		return b.db.Update(func(t *badger.Txn) error {
			return t.Set([]byte(v.key()), append([]byte(nil), v.value()...))
		})
	}), nil
}
