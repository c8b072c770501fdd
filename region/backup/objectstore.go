package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// ObjectStoreFeature opens and monitors the object store. It sets Env.Stores and Env.ScratchDir, and exports
// the *archive.Archive. All are zero without an object store.
func ObjectStoreFeature(c objstore.Config) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		c.Registry, c.Meters, c.Logger = storeRegistry{env}, env.Meters, env.Logger
		c.Encrypted = len(env.Keys) > 0
		stores, err := objstore.Open(c)
		if stores == nil { // other nodes may have one
			return service.Service{Status: objectStoreSection(func() objstore.Health { return objstore.Health{} }), Exports: []any{(*archive.Archive)(nil)}}, err
		}
		if env.Stores = stores; env.Dir != "" {
			env.ScratchDir = filepath.Join(env.Dir, "roundtable-scratch")
			if err := resetDir(env.ScratchDir); err != nil { // a full disk must not keep the node down
				env.Logger.Warn("failed to prepare the scratch directory; large restores and exports may fail", "error", err)
			}
		}
		stored := archive.New(archive.Config{
			Account: env.Account, Store: stores.Archive(), Keys: env.Keys, AcceptUnencrypted: c.AcceptUnencrypted,
			ScratchDir: env.ScratchDir, MemoryBytes: env.MemoryBudget / 2, Pace: job.Pace,
		})
		return service.Service{Run: stores.Run, Status: objectStoreSection(stores.Health), Close: stores.Close, Exports: []any{stored}}, nil
	}
}

// objectStoreSection lists the health at each node that has an object store.
func objectStoreSection(health func() objstore.Health) service.Section {
	return service.NewSection("objectStore", health, func(all map[cluster.NodeID]objstore.Health) map[cluster.NodeID]objstore.Health {
		maps.DeleteFunc(all, func(_ cluster.NodeID, h objstore.Health) bool { return h.State == "" })
		return all
	})
}

func resetDir(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("remove temporary files: %w", err)
	}
	return os.Mkdir(dir, 0o700)
}

const storeSpace, markerKey = "objstore", "marker"

// storeRegistry keeps the name of the object store's marker in the system table.
type storeRegistry struct{ env *service.Env }

func (r storeRegistry) Marker(ctx context.Context) (string, error) {
	record, err := r.env.System.Get(ctx, storeSpace, markerKey)
	if errors.Is(err, systable.ErrNotFound) {
		return "", nil
	}
	return string(record.Value), err
}

func (r storeRegistry) Propose(ctx context.Context, name string) (string, error) {
	record, err := r.env.System.Update(ctx, storeSpace, markerKey, func(record *systable.Record) error {
		if record.Revision == 0 {
			record.Value = []byte(name)
		}
		return nil
	})
	return string(record.Value), err
}

func (r storeRegistry) Replace(ctx context.Context, name string) error {
	_, err := r.env.System.Update(ctx, storeSpace, markerKey, func(record *systable.Record) error {
		record.Value = []byte(name)
		return nil
	})
	return err
}
