package router

import (
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
)

// Versions is dispatch.Dispatcher.Versions for the partition that holds from. The following page
// starts at next, which is empty at the end of the table and stays valid across splits.
func (r *Router) Versions(ctx context.Context, t *catalog.Table, from []byte, limit int) (page dispatch.Versions, next []byte, err error) {
	for {
		p, err := r.find(t, from)
		if err != nil {
			return page, nil, err
		}
		page, err = r.dispatcher.Versions(ctx, r.target(p), from, p.Hi, limit)
		if isRefusal(err) {
			if err = r.reroute(ctx, p); err == nil {
				continue
			}
		}
		if page.More {
			return page, append(slices.Clone(page.Last), 0), err
		}
		return page, p.Hi, err
	}
}
