package router

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/limits"
)

const (
	conflictPageItems = 1000
	conflictPageBytes = limits.MaxPageSize
)

// ConflictPage is a page of a region's conflict log for a table.
type ConflictPage struct {
	Conflicts []journal.Conflict
	// Next is the cursor of the next page. More reports whether that page may have entries already.
	Next string
	More bool
	// Dropped is the total of all partitions. It is set unless More is.
	Dropped journal.Dropped
}

// Conflicts returns a page of this region's conflict log for a table: writes that lost to a
// concurrent write, partition by partition, parents first. from is the cursor of the previous page, or ""
// to start.
func (r *Router) Conflicts(ctx context.Context, table, from string) (ConflictPage, error) {
	t, err := r.Lookup(table)
	if err != nil {
		return ConflictPage{}, err
	}
	positions, ok := parseConflictCursor(from, t)
	if !ok {
		return ConflictPage{}, storage.Validationf("invalid cursor %q: use the one from the previous page", from)
	}
	page := ConflictPage{Dropped: journal.Dropped{Exact: true}}
	for _, p := range t.AllPartitions() {
		req := dispatch.ConflictsRequest{From: positions[p.Group], Limit: conflictPageItems, MaxBytes: conflictPageBytes}
		some, err := r.dispatcher.Clashes(ctx, r.target(p), req)
		if isRefusal(err) && p.Retired() {
			continue // deleted just now, so its conflicts have expired
		}
		if err != nil {
			return ConflictPage{}, err
		}
		if positions[p.Group] = some.Next; len(some.Conflicts) > 0 {
			page = ConflictPage{Conflicts: some.Conflicts, More: true}
			break
		}
		page.Dropped = page.Dropped.Plus(some.Dropped)
	}
	page.Next = positions.encode(r.catalog.State(), t)
	return page, nil
}

// conflictPositions is the position in the conflict log of each partition.
type conflictPositions map[cluster.GroupID]uint64

// encode returns a cursor: "group_position" for each partition, joined by dots. For a table that has
// never split it is only the positions in key order.
func (c conflictPositions) encode(s *catalog.State, t *catalog.Table) string {
	var newest cluster.GroupID
	for _, p := range t.AllPartitions() {
		newest = max(newest, p.Group)
		if _, ok := c[p.Group]; !ok {
			c[p.Group] = 0
		}
	}
	// A group that t lacks was either deleted, or created by a split that this node has not seen end.
	maps.DeleteFunc(c, func(id cluster.GroupID, _ uint64) bool { return id < newest && recordOf(s, id) == nil })

	var parts []string
	if len(c) == len(t.Partitions) && len(originalPartitions(t)) == len(t.Partitions) && len(t.Retired) == 0 {
		for _, p := range t.Partitions {
			parts = append(parts, strconv.FormatUint(c[p.Group], 10))
		}
		return strings.Join(parts, ".")
	}
	for _, id := range slices.Sorted(maps.Keys(c)) {
		parts = append(parts, fmt.Sprintf("%d_%d", uint64(id), c[id]))
	}
	return strings.Join(parts, ".")
}

// parseConflictCursor decodes either form of a cursor.
func parseConflictCursor(cursor string, t *catalog.Table) (conflictPositions, bool) {
	positions := conflictPositions{}
	if cursor == "" {
		return positions, true
	}
	parts := strings.Split(cursor, ".")
	if !strings.Contains(cursor, "_") {
		return parsePositionalCursor(parts, t)
	}
	for _, part := range parts {
		group, position, _ := strings.Cut(part, "_")
		id, err := strconv.ParseUint(group, 10, 64)
		if err != nil {
			return nil, false
		}
		if positions[cluster.GroupID(id)], err = strconv.ParseUint(position, 10, 64); err != nil {
			return nil, false
		}
	}
	return positions, true
}

// parsePositionalCursor assigns positions to the partitions that a table was created with. Some of
// them may have split and been deleted since.
func parsePositionalCursor(parts []string, t *catalog.Table) (conflictPositions, bool) {
	numbers := make([]uint64, len(parts))
	for i, part := range parts {
		var err error
		if numbers[i], err = strconv.ParseUint(part, 10, 64); err != nil {
			return nil, false
		}
	}
	positions, original := conflictPositions{}, originalPartitions(t)
	if len(original) > len(numbers) {
		return nil, false
	}
	// Places are known for the partitions that are adjacent from either end of the key space.
	left, right := 0, 0
	for edge := []byte(nil); left < len(original) && bytes.Equal(original[left].Lo, edge); left++ {
		positions[original[left].Group], edge = numbers[left], original[left].Hi
	}
	if left > 0 && len(original[left-1].Hi) == 0 {
		return positions, left == len(numbers)
	}
	for edge := []byte(nil); left+right < len(original); right++ {
		p := original[len(original)-1-right]
		if !bytes.Equal(p.Hi, edge) {
			return nil, false
		}
		positions[p.Group], edge = numbers[len(numbers)-1-right], p.Lo
	}
	return positions, true
}

// originalPartitions returns the partitions of t that no split has created, in key order.
func originalPartitions(t *catalog.Table) []*catalog.Partition {
	original := slices.DeleteFunc(slices.Clone(t.AllPartitions()), func(p *catalog.Partition) bool { return p.Parent != 0 })
	slices.SortFunc(original, func(a, b *catalog.Partition) int { return bytes.Compare(a.Lo, b.Lo) })
	return original
}
