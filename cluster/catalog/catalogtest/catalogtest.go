// Package catalogtest provides a catalog backed by a single in-memory peer, for testing code that uses a catalog.
// Use it inside a testing/synctest bubble.
package catalogtest

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
)

// Open returns an empty catalog and a function that closes it. Each of changes wraps the catalog's source, for
// example to inject failures.
func Open(t testing.TB, changes ...func(catalog.Source) catalog.Source) (c *catalog.Catalog, end func()) {
	t.Helper()
	var source catalog.Source = &alone{partition: machinetest.New(t, layout.Meta{Group: 1}, "eu")}
	for _, change := range changes {
		source = change(source)
	}
	c = catalog.New(source, slog.New(slog.DiscardHandler))
	c.Follow()
	return c, c.Close
}

// alone is a catalog group with one peer.
type alone struct {
	partition *machine.Partition
	mu        sync.Mutex
}

var _ catalog.Source = (*alone)(nil)

func (s *alone) Local() *machine.Partition { return s.partition }

func (s *alone) Watch(context.Context, uint64) (catalog.Delta, error) {
	return catalog.Delta{}, errors.New("there is no other node")
}

func (s *alone) Get(_ context.Context, key []byte) (layout.Record, error) {
	return s.partition.Get(key)
}

func (s *alone) Execute(_ context.Context, cmd *command.Command) (command.Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	index := s.partition.Meta().AppliedIndex + 1
	return machinetest.Apply(s.partition, command.Batch{Time: hlc.FromMillis(int64(index))}, cmd)
}
