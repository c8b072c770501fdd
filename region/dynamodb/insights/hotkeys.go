package insights

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/insights/hotkey"
	"github.com/roundtabledb/roundtable/storage"
)

// HotKeys reports on a table from all nodes of the region. If anything is sampled, it takes q.Sample.
func (s *Service) HotKeys(ctx context.Context, table string, q Query) (*Report, error) {
	if err := q.validate(); err != nil {
		return nil, err
	}
	subjects, err := s.selectSubjects(table, q)
	if err != nil {
		return nil, err
	}
	var req request
	var sections [][]rule
	for _, subject := range subjects {
		if err := access.CheckKeys(ctx, table, subject.indexName()); err != nil {
			return nil, err
		}
		rules := subject.rules()
		switch {
		case q.History > 0 && len(rules) > 0 && !subject.setting().ThrottledOnly:
			req.History = appendIDs(req.History, rules)
		case q.Sample > 0:
			rules = subject.sampleRules()
			req.Sample, req.SampleFor = appendIDs(req.Sample, rules), q.Sample
		default:
			continue
		}
		sections = append(sections, rules)
	}
	start := s.node.Now().UTC()
	req.Span = span{From: start.Add(-q.History).Unix(), To: math.MaxInt64}
	results, missing, err := s.gather(ctx, req)
	if err != nil {
		return nil, err
	}

	report := &Report{Region: s.node.Region(), Table: table, Sections: []Section{}, Missing: missing}
	for _, rules := range sections {
		section := Section{Index: rules[0].indexName(), Sampled: rules[0].enabledMillis == 0, Start: start, End: start.Add(req.SampleFor)}
		for _, r := range rules {
			section.add(r, mergeSummaries(results[r.id()].Windows), cmp.Or(q.Limit, defaultKeys))
		}
		if result, ok := results[rules[0].id()]; ok && !section.Sampled {
			section.Start = coverageStart(result, start.Add(-q.History)).UTC()
		}
		report.Sections = append(report.Sections, section)
	}
	return report, nil
}

func (s *Service) selectSubjects(table string, q Query) ([]subject, error) {
	t := s.state().Tables[table]
	if t == nil || t.Status == catalog.Deleting {
		return nil, tableNotFound(table)
	}
	if q.Index == "" && !q.TableOnly {
		return subjectsOf(t), nil
	}
	only, ok := findSubject(t, q.Index)
	if !ok {
		return nil, storage.Errorf(storage.ResourceNotFound, "table %s has no global secondary index %q", table, q.Index)
	}
	return []subject{only}, nil
}

func appendIDs(ids []ruleID, rules []rule) []ruleID {
	for _, r := range rules {
		ids = append(ids, r.id())
	}
	return ids
}

// add fills in one list of keys, and the totals that go with it.
func (s *Section) add(r rule, total *hotkey.Summary, limit int) {
	var keys []Key
	for _, c := range total.Top(limit) {
		key := describeKey(r.decodeKey(c.Key))
		key.Value, key.Error, key.Share = c.Weight, c.Error, c.Weight/total.Weight
		if !r.kind.throttled() {
			key.ReadUnits, key.WriteUnits = c.Weight-c.Written, c.Written/writeWeight
		}
		keys = append(keys, key)
	}
	switch r.kind {
	case accessedPartitionKeys:
		s.PartitionKeys, s.Accesses, s.DistinctPartitionKeys = keys, total.Count, total.UniqueKeys()
		s.ReadUnits, s.WriteUnits = total.Weight-total.Written, total.Written/writeWeight
	case accessedItems:
		s.Items = keys
	case throttledPartitionKeys:
		s.ThrottledPartitionKeys, s.Throttles = keys, total.Count
	case throttledItems:
		s.ThrottledItems = keys
	}
}

// coverageStart is later than from if counting began later, and earlier if a window straddles from.
func coverageStart(r result, from time.Time) time.Time {
	start := from
	if r.Since.After(start) {
		start = r.Since
	}
	for _, w := range r.Windows {
		if w.Start.Before(start) {
			start = w.Start
		}
	}
	return start
}
