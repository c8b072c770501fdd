package insights

import (
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
)

// change is what UpdateContributorInsights asks for.
type change struct {
	table, index          string
	enable, throttledOnly bool
}

// configure changes a setting in this region's catalog, and returns it as it was and as it is. When
// it returns, all nodes that can be reached have applied it.
func (s *Service) configure(ctx context.Context, c change) (before, after catalog.Insights, err error) {
	// A repeated request writes nothing, so nothing else would notice a stale catalog.
	if err := s.node.Catalog().Refresh(ctx); err != nil {
		return before, after, err
	}
	err = s.node.Catalog().Update(ctx, func(txn *catalog.Txn) error {
		subject, err := lookup(txn.State(), c.table, c.index)
		if err != nil {
			return err
		}
		before = subject.setting()
		after, err = c.apply(txn.State(), subject, s.node.Now().UnixMilli())
		if err == nil && after != before {
			txn.PutTable(withSetting(subject.table, after))
		}
		return err
	})
	if err == nil && after != before {
		// The others apply it when their catalog catches up.
		_, _, _ = s.gather(ctx, request{})
	}
	return before, after, err
}

// apply returns the subject's new setting.
func (c change) apply(state *catalog.State, s subject, nowMillis int64) (catalog.Insights, error) {
	setting := s.setting()
	if !c.enable {
		if setting.Enabled || setting.Failed {
			setting.Enabled, setting.Failed, setting.UpdatedMillis = false, false, nowMillis
		}
		return setting, nil
	}
	if setting.Enabled && setting.ThrottledOnly == c.throttledOnly {
		return setting, nil
	}
	if err := requireActive(s); err != nil {
		return setting, err
	}
	rules := rulesOf(state, s.table.Member())
	if !setting.Enabled {
		// The time names the rules, so it must differ from that of all others and of earlier ones.
		setting.EnabledMillis = max(nowMillis, setting.EnabledMillis+1)
		for slices.ContainsFunc(rules, func(r rule) bool { return r.enabledMillis == setting.EnabledMillis }) {
			setting.EnabledMillis++
		}
	}
	setting.Failed = exceedsQuota(state, s.table.Member(), len(s.kinds(c.throttledOnly))-len(s.rules()))
	setting.Index, setting.Enabled, setting.ThrottledOnly, setting.UpdatedMillis = s.indexID(), !setting.Failed, c.throttledOnly, nowMillis
	return setting, nil
}

func requireActive(s subject) error {
	const message = "Table or Index is not in a valid state to update Key Access Insights: %s must be ACTIVE to enable ContributorInsights."
	switch {
	case s.table.Status == catalog.Creating || s.table.Status == catalog.Deleting:
		return awsjson.Validationf(message, "TableStatus")
	case s.index != nil && s.index.Building:
		return awsjson.Validationf(message, "IndexStatus")
	}
	return nil
}

// withSetting returns a copy of t with a new setting, and without those of deleted indexes.
func withSetting(t *catalog.Table, setting catalog.Insights) *catalog.Table {
	changed := t.Clone()
	changed.Insights = []catalog.Insights{setting}
	for _, s := range subjectsOf(t) {
		if other := s.setting(); s.indexID() != setting.Index && other != (catalog.Insights{}) {
			changed.Insights = append(changed.Insights, other)
		}
	}
	return changed
}

func lookup(state *catalog.State, table, index string) (subject, error) {
	t := state.Tables[table]
	if t == nil {
		return subject{}, tableNotFound(table)
	}
	s, ok := findSubject(t, index)
	if !ok {
		return s, storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Index: %s not found for table: %s", index, table)
	}
	return s, nil
}

func tableNotFound(name string) error {
	return storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Table: %s not found", name)
}
