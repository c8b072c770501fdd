package main

import (
	"cmp"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/service/problem"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

// By default, status shows this many partitions, rows of each other list, and problems of each code.
const (
	shownPartitions = 20
	shownRows       = 10
	shownProblems   = 5
)

// statusFilter says what status prints. The zero value shortens long lists.
type statusFilter struct {
	// tables has names or patterns. It selects all rows of the matching tables, and no others.
	tables []string
	all    bool
}

func (f statusFilter) matches(table string) bool {
	return slices.ContainsFunc(f.tables, func(pattern string) bool { ok, _ := path.Match(pattern, table); return ok })
}

// check fails if a pattern selects nothing, because an empty list would look like a healthy table.
func (f statusFilter) check(regions []regionstatus.Status) error {
	for _, pattern := range f.tables {
		if _, err := path.Match(pattern, ""); err != nil {
			return fmt.Errorf("invalid --table %q: %w", pattern, err)
		}
		one := statusFilter{tables: []string{pattern}}
		if !slices.ContainsFunc(regions, func(s regionstatus.Status) bool {
			return s.Waiting != "" || slices.ContainsFunc(slices.Concat(withSystemTable(s), s.DeletedTables), func(t regionstatus.TableStatus) bool { return one.matches(t.Name) })
		}) {
			return fmt.Errorf("no table matches --table %q", pattern)
		}
	}
	return nil
}

func withSystemTable(s regionstatus.Status) []regionstatus.TableStatus {
	return append([]regionstatus.TableStatus{{Name: catalog.SystemTableName, Status: catalog.Active, Partitions: s.System}}, s.Tables...)
}

// partitionRow is a partition with its table.
type partitionRow struct {
	table *regionstatus.TableStatus
	regionstatus.PartitionStatus
}

// statusView is the part of a status that is printed. In each list, the rows that need attention come first.
type statusView struct {
	regionstatus.Status
	partitions []partitionRow
	// retaining is the tables that retain records, the largest first.
	retaining []regionstatus.TableStatus

	filter statusFilter
	// troubled has the tables that a problem names.
	troubled map[string]bool
	// omitted describes the rows that were cut from each list.
	omitted []string
}

func (f statusFilter) view(s regionstatus.Status) *statusView {
	v := &statusView{Status: s, filter: f, troubled: map[string]bool{}}
	var problems int
	if v.Problems = v.pickProblems(s.Problems, &problems); problems > 0 {
		v.omitted = append(v.omitted, plural(problems, "problem"))
	}
	for _, t := range withSystemTable(s) {
		for _, p := range t.Partitions {
			v.partitions = append(v.partitions, partitionRow{&t, p})
		}
	}
	v.partitions = pick(v, v.partitions, shownPartitions, "partition", func(p partitionRow) (string, bool) {
		return p.table.Name, p.Leader == "" || p.Behind > 0 || p.table.Status != catalog.Active
	})
	v.retaining = slices.DeleteFunc(slices.Concat(s.Tables, s.DeletedTables), func(t regionstatus.TableStatus) bool { return retainedBy(t) == status.Retained{} })
	slices.SortStableFunc(v.retaining, func(a, b regionstatus.TableStatus) int {
		return cmp.Compare(retainedBy(b).StreamBytes, retainedBy(a).StreamBytes)
	})
	v.retaining = pick(v, v.retaining, shownRows, "retention row", func(t regionstatus.TableStatus) (string, bool) { return t.Name, false })
	v.Splits = pick(v, s.Splits, shownRows, "split", func(x regionstatus.SplitStatus) (string, bool) { return x.Table, false })
	v.HotKeys = pick(v, s.HotKeys, shownRows, "hot key", func(k status.HotKey) (string, bool) { return k.Table, false })
	v.PartitionedIndexes = pick(v, s.PartitionedIndexes, shownRows, "partitioned index row", func(x regionstatus.IndexStatus) (string, bool) {
		return x.Table, x.Phase != catalog.IndexActive || x.Damage != ""
	})
	v.VectorIndexes = pick(v, s.VectorIndexes, shownRows, "vector index row", func(x regionstatus.VectorIndexStatus) (string, bool) {
		return x.Table, vectorIndexState(x) != "active"
	})
	v.PITR = pick(v, s.PITR, shownRows, "PITR archive", func(t regionstatus.PITRStatus) (string, bool) {
		return t.Table, pitrState(t) != "ok" || len(t.Gaps) > 0
	})
	v.Destinations = pick(v, s.Destinations, shownRows, "destination", func(d regionstatus.Destination) (string, bool) { return d.Table, d.Failing || d.Loading })
	v.Watermarks = pick(v, s.Watermarks, shownRows, "watermark", func(w regionstatus.Watermark) (string, bool) {
		return w.Table, w.State != "CURRENT" || w.Refilling != ""
	})
	if len(f.tables) > 0 {
		v.Tables = slices.DeleteFunc(slices.Clone(s.Tables), func(t regionstatus.TableStatus) bool { return !f.matches(t.Name) })
	}
	return v
}

// pickProblems keeps some problems of every code, even if they are about other tables than the filter's.
func (v *statusView) pickProblems(all []problem.Problem, omitted *int) (shown []problem.Problem) {
	byCode := map[string]int{}
	for _, p := range all {
		for _, table := range p.Tables {
			v.troubled[table] = v.troubled[table] || p.Degrades()
		}
		p.Effects = v.pickProblems(p.Effects, omitted)
		if byCode[p.Code]++; byCode[p.Code] <= shownProblems || v.filter.all || slices.ContainsFunc(p.Tables, v.filter.matches) {
			shown = append(shown, p)
		} else {
			*omitted++
		}
	}
	return shown
}

// pick returns the rows of a list to print. describe returns a row's table, and whether the row itself needs attention.
func pick[T any](v *statusView, all []T, limit int, noun string, describe func(T) (table string, urgent bool)) []T {
	var first, troubled, others []T
	for _, row := range all {
		switch table, urgent := describe(row); {
		case len(v.filter.tables) > 0 && !v.filter.matches(table):
		case urgent:
			first = append(first, row)
		case v.troubled[table]:
			troubled = append(troubled, row)
		default:
			others = append(others, row)
		}
	}
	rows := slices.Concat(first, troubled, others)
	if v.filter.all || len(v.filter.tables) > 0 || len(rows) <= limit {
		return rows
	}
	text := plural(len(rows)-limit, noun)
	if len(first) > limit {
		text += fmt.Sprintf(" (%d in need of attention)", len(first)-limit)
	}
	v.omitted = append(v.omitted, text)
	return rows[:limit]
}

func (v *statusView) showOmitted(w io.Writer) {
	if len(v.omitted) > 0 {
		fmt.Fprintf(w, "\nNot shown: %s. Use --table NAME or --all.\n", strings.Join(v.omitted, ", "))
	}
}
