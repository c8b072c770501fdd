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
	clashesAtOnce = 1000
	clashesBytes  = limits.MaxPageSize
)

// Clashes returns some of the writes of a table that have lost against others, which had not
// seen them, as far as this region knows. They come partition by partition. It begins where an
// earlier call has ended, "" for the start; more says that there are more by now.
func (r *Router) Clashes(ctx context.Context, table, from string) (found []machine.Clash, next string, more bool, err error) {
	t, err := r.Lookup(table)
	if err != nil {
		return nil, "", false, err
	}
	places, err := placesOf(from, len(t.Partitions))
	if err != nil {
		return nil, "", false, err
	}
	for i, p := range t.Partitions {
		req := dispatch.ClashesRequest{From: places[i], Limit: clashesAtOnce, MaxBytes: clashesBytes}
		some, err := r.dispatcher.Clashes(ctx, dispatch.Target{Group: p.Group, Peers: p.Peers}, req)
		if err != nil {
			return nil, "", false, err
		}
		found, places[i] = append(found, some.Clashes...), some.Next
		if len(some.Clashes) > 0 {
			more = true
			break
		}
	}
	text := make([]string, len(places))
	for i, n := range places {
		text[i] = strconv.FormatUint(n, 10)
	}
	return found, strings.Join(text, "."), more, nil
}

// placesOf reads how far an earlier call was in each partition.
func placesOf(from string, partitions int) ([]uint64, error) {
	places := make([]uint64, partitions)
	if from == "" {
		return places, nil
	}
	parts := strings.Split(from, ".")
	if len(parts) != partitions {
		return nil, storage.Validationf("invalid cursor %q: use the one from the previous page", from)
	}
	var err error
	for i, part := range parts {
		if places[i], err = strconv.ParseUint(part, 10, 64); err != nil {
			return nil, storage.Validationf("invalid cursor %q: use the one from the previous page", from)
		}
	}
	return places, nil
}
