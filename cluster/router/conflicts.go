package router

import (
	"context"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	conflictPageItems = 1000
	conflictPageBytes = limits.MaxPageSize
)

// Clashes returns a page of this region's conflict log for a table: writes that lost to a
// concurrent write, partition by partition. from is the cursor of the previous page, or ""
// to start. more reports whether another page may follow.
func (r *Router) Clashes(ctx context.Context, table, from string) (found []machine.Clash, next string, more bool, err error) {
	t, err := r.Lookup(table)
	if err != nil {
		return nil, "", false, err
	}
	positions, err := parseConflictCursor(from, len(t.Partitions))
	if err != nil {
		return nil, "", false, err
	}
	for i, p := range t.Partitions {
		req := dispatch.ClashesRequest{From: positions[i], Limit: conflictPageItems, MaxBytes: conflictPageBytes}
		some, err := r.dispatcher.Clashes(ctx, dispatch.Target{Group: p.Group, Peers: p.Peers}, req)
		if err != nil {
			return nil, "", false, err
		}
		found, positions[i] = append(found, some.Clashes...), some.Next
		if len(some.Clashes) > 0 {
			more = true
			break
		}
	}
	text := make([]string, len(positions))
	for i, n := range positions {
		text[i] = strconv.FormatUint(n, 10)
	}
	return found, strings.Join(text, "."), more, nil
}

// parseConflictCursor decodes a cursor into one position per partition.
func parseConflictCursor(from string, partitions int) ([]uint64, error) {
	positions := make([]uint64, partitions)
	if from == "" {
		return positions, nil
	}
	parts := strings.Split(from, ".")
	if len(parts) != partitions {
		return nil, storage.Validationf("invalid cursor %q: use the one from the previous page", from)
	}
	var err error
	for i, part := range parts {
		if positions[i], err = strconv.ParseUint(part, 10, 64); err != nil {
			return nil, storage.Validationf("invalid cursor %q: use the one from the previous page", from)
		}
	}
	return positions, nil
}
