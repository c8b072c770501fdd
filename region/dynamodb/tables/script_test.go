package tables_test

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// regions is a test's other regions: a replica is ACTIVE when it was asked for.
type regions struct {
	tables.ReplicaCapacity // the scripts do not scale

	store *apitest.Store
	own   map[string]schema.Overrides
}

func (r regions) AddReplica(ctx context.Context, table, region string, own schema.Overrides) error {
	r.own[region] = own
	return r.set(ctx, table, region, catalog.Member{Present: true, Status: "ACTIVE"})
}

func (r regions) RemoveReplica(ctx context.Context, table, region string) error {
	t, _ := r.store.Table(table)
	if t.Global == nil || !t.Global.Members[region].Present {
		return storage.Validationf("Replica %s is not part of the global table", region)
	}
	return r.set(ctx, table, region, catalog.Member{})
}

func (r regions) UpdateReplicas(_ context.Context, _ string, own map[string]schema.Overrides) error {
	maps.Copy(r.own, own)
	return nil
}

func (r regions) Elsewhere(t *catalog.Table, region string) *schema.Table {
	there, own := t.Table, r.own[region]
	there.TableClass, there.PretendedKey = cmp.Or(own.TableClass, t.TableClass), cmp.Or(own.PretendedKey, t.PretendedKey)
	if own.MaxReadUnits != nil {
		there.MaxReadUnits = *own.MaxReadUnits
	}
	if own.ReadUnits != nil {
		there.ReadUnits = *own.ReadUnits
	}
	there.Indexes = slices.Clone(t.Indexes)
	for i := range there.Indexes {
		x := &there.Indexes[i]
		x.ReadUnits, x.MaxReadUnits = cmp.Or(own.IndexReadUnits[x.Name], x.ReadUnits), cmp.Or(own.IndexMaxReadUnits[x.Name], x.MaxReadUnits)
	}
	return &there
}

func (r regions) Linked(region string) bool { return region != "gone-test-1" }

func (r regions) Waits(*catalog.Table) map[string][]string { return nil }

func (r regions) Copied(context.Context, *catalog.Table, string) (float64, bool) { return 0.425, true }

func (r regions) Part(ctx context.Context, table string) error {
	_, err := r.store.UpdateTable(ctx, table, func(t *catalog.Table) error {
		t.Global = nil
		return nil
	})
	return err
}

// Leave marks this region as gone. In production the table follows, once the
// other regions know.
func (r regions) Leave(ctx context.Context, table string) (bool, error) {
	t, _ := r.store.Table(table)
	for region, m := range t.Global.Members {
		if region != apitest.Region && m.Present {
			return true, r.set(ctx, table, apitest.Region, catalog.Member{Status: "DELETING"})
		}
	}
	return false, nil
}

func (r regions) set(ctx context.Context, table, region string, m catalog.Member) error {
	_, err := r.store.UpdateTable(ctx, table, func(t *catalog.Table) error {
		g := t.Global.Clone()
		if g == nil {
			g = &catalog.Global{ID: t.ID, Members: map[string]catalog.Member{apitest.Region: {Present: true, Status: "ACTIVE"}}}
		}
		g.Members[region] = m
		t.Global = g
		return nil
	})
	return err
}

func TestScripts(t *testing.T) {
	apitest.Run(t, "testdata/*.txt", func(s *apitest.Store) awsjson.Targets {
		return tables.New(tables.Options{Region: apitest.Region, Home: validate.Home{Region: apitest.Region, Account: "000000000000"}, Tables: s, Replicas: regions{store: s, own: map[string]schema.Overrides{}}}).Operations().Targets()
	})
}
