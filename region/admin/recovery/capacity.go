package recovery

import (
	"context"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/dynamodb/insights"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage/schema"
)

type scalingSpec struct {
	Target  catalog.ScalingTarget `json:"target"`
	Tags    map[string]string     `json:"tags,omitempty"`
	Actions []store.Action        `json:"actions,omitempty"`
}

func scalingTargets(env *service.Env) regionrestore.Kind {
	records := store.New(env.System)
	return regionrestore.NewKind("auto-scaling", func(ctx context.Context, all regionrestore.Tables, add func(*catalog.Table, string, scalingSpec)) error {
		specs := map[string]scalingSpec{}
		for r, err := range records.Records(ctx, "", "") {
			if err != nil {
				return err
			}
			specs[r.Key] = scalingSpec{Tags: r.Tags, Actions: r.Actions}
		}
		for _, t := range all {
			for _, target := range store.TargetsOf(t) {
				spec, dimension := specs[target.Key()], " reads"
				if spec.Target = target.ScalingTarget; target.Write {
					dimension = " writes"
				}
				add(t, target.ResourceID()+dimension, spec)
			}
		}
		return nil
	}, func(ctx context.Context, t *catalog.Table, spec scalingSpec) (regionrestore.State, string, error) {
		if _, exists := t.ScalingTarget(spec.Target.ScalingDimension); exists {
			return regionrestore.Skipped, "the table already has this scalable target", nil
		}
		if !hasIndex(t, spec.Target.Index) {
			return regionrestore.Skipped, noIndex, nil
		}
		// The record comes first, so that a target in the catalog is complete. A new creation time keeps
		// the controller from collecting the record meanwhile.
		spec.Target.CreatedMillis = env.Node().Now().UnixMilli()
		err := records.Update(ctx, store.Target{Table: t, ScalingTarget: spec.Target}, func(r *store.Record) error {
			r.Tags, r.Actions = spec.Tags, spec.Actions
			return nil
		})
		if err == nil {
			err = regionrestore.UpdateTable(ctx, env, t, func(t *catalog.Table) { t.SetScalingTarget(spec.Target) })
		}
		return regionrestore.Restored, "", err
	})
}

const noIndex = "the restored table does not have this index"

// hasIndex is true for the empty name, which stands for the table.
func hasIndex(t *catalog.Table, name string) bool {
	return name == "" || slices.ContainsFunc(t.Indexes, func(i schema.Index) bool { return i.Name == name })
}

type insightsSpec struct {
	Index         string `json:"index,omitempty"`
	ThrottledOnly bool   `json:"throttledOnly,omitempty"`
}

func contributorInsights(env *service.Env) regionrestore.Kind {
	s := service.Use[*insights.Service](env)
	return regionrestore.NewKind("insights", func(_ context.Context, all regionrestore.Tables, add func(*catalog.Table, string, insightsSpec)) error {
		for _, t := range all {
			for _, setting := range t.Insights {
				switch i := slices.IndexFunc(t.Indexes, func(i schema.Index) bool { return i.ID == setting.Index }); {
				case !setting.Enabled:
				case setting.Index == 0:
					add(t, "table/"+t.Name, insightsSpec{"", setting.ThrottledOnly})
				case i >= 0:
					add(t, "table/"+t.Name+"/index/"+t.Indexes[i].Name, insightsSpec{t.Indexes[i].Name, setting.ThrottledOnly})
				}
			}
		}
		return nil
	}, func(ctx context.Context, t *catalog.Table, spec insightsSpec) (regionrestore.State, string, error) {
		if !hasIndex(t, spec.Index) {
			return regionrestore.Skipped, noIndex, nil
		}
		return regionrestore.Restored, "", s.Enable(ctx, t.Name, spec.Index, spec.ThrottledOnly)
	})
}

// throttlingModes only reports, because the new region's --throttling decides for a table without the tag.
func throttlingModes() regionrestore.Kind {
	return regionrestore.NewKind("throttling", func(_ context.Context, all regionrestore.Tables, add func(*catalog.Table, string, catalog.ThrottlingMode)) error {
		for _, t := range all {
			if mode := t.ThrottlingMode(); mode != catalog.ThrottlingOff {
				add(t, string(mode), mode)
			}
		}
		return nil
	}, func(_ context.Context, t *catalog.Table, mode catalog.ThrottlingMode) (regionrestore.State, string, error) {
		if t.ThrottlingMode() != mode {
			return regionrestore.Skipped, fmt.Sprintf("the mode is now %s; to change it, set the tag %s", t.ThrottlingMode(), catalog.ThrottlingTag), nil
		}
		return regionrestore.Restored, "", nil
	})
}
