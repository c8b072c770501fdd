package regionrestore

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/service"
)

// Tables has a region's tables by name.
type Tables map[string]*catalog.Table

// Kind saves and restores one kind of resource: something that belongs to a table, but not to its definition.
// Whatever sends data elsewhere is restored disabled, because the new region may be a rehearsal.
type Kind struct {
	Name string
	// List calls add for the resources of the tables. Those of one table must have a
	// stable order. A spec is stored as JSON, and must hold no secrets.
	List func(ctx context.Context, tables Tables, add func(t *catalog.Table, name string, spec any)) error
	// Restore attaches a resource to a restored table. It must be idempotent.
	Restore func(ctx context.Context, t *catalog.Table, spec []byte) (state State, note string, err error)
}

// Handle adds kinds of resource. Call it before the service is used.
func (s *Service) Handle(kinds ...Kind) { s.kinds = append(s.kinds, kinds...) }

// NewKind returns a kind whose specs have type T. The name and T's JSON are a stored format.
func NewKind[T any](
	name string,
	list func(context.Context, Tables, func(*catalog.Table, string, T)) error,
	attach func(context.Context, *catalog.Table, T) (State, string, error),
) Kind {
	return Kind{
		Name: name,
		List: func(ctx context.Context, all Tables, add func(*catalog.Table, string, any)) error {
			return list(ctx, all, func(t *catalog.Table, name string, spec T) { add(t, name, spec) })
		},
		Restore: func(ctx context.Context, t *catalog.Table, data []byte) (State, string, error) {
			var spec T
			if err := json.Unmarshal(data, &spec); err != nil {
				return Failed, "", err
			}
			return attach(ctx, t, spec)
		},
	}
}

// UpdateTable changes a table's record in this region only.
func UpdateTable(ctx context.Context, env *service.Env, t *catalog.Table, change func(*catalog.Table)) error {
	return env.Node().Catalog().Update(ctx, func(txn *catalog.Txn) error {
		current, ok := txn.Table(t.Name)
		if !ok || current.ID != t.ID {
			return errors.New("its table was deleted")
		}
		change(current)
		txn.PutTable(current)
		return nil
	})
}
