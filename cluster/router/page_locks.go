package router

import (
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// partPage reads a page of one partition.
//
// A consistent page must lie in a range whose locks have been resolved since the call began. A lock that is
// taken there afterwards belongs to a transaction that was not acknowledged before the call.
func (r *Router) partPage(ctx context.Context, t *catalog.Table, p *catalog.Partition, req machine.PageRequest, consistent bool) (machine.Page, error) {
	target := r.target(p)
	page, err := r.dispatcher.Page(ctx, target, req, consistent)
	if err != nil || len(page.Locks) == 0 || !consistent {
		return page, err
	}
	decided, err := r.resolveLocks(ctx, t, page.Locks)
	if err != nil || !decided {
		return page, err
	}
	resolvedAll := !page.More || req.Index != 0 // the page of an index has all locks of the partition
	if page, err = r.dispatcher.Page(ctx, target, req, true); err != nil || resolvedAll || len(page.Locks) == 0 {
		return page, err
	}
	return r.resolvedPage(ctx, t, p, req)
}

// resolvedPage is for a page that may have moved on to other locked items, because its first were deleted or
// have shrunk. That can repeat without end, so it resolves the range of the largest possible page, and stays within it.
func (r *Router) resolvedPage(ctx context.Context, t *catalog.Table, p *catalog.Partition, req machine.PageRequest) (machine.Page, error) {
	target := r.target(p)
	largest := machine.PageRequest{Lo: req.Lo, Hi: req.Hi, Reverse: req.Reverse, CountOnly: true, MaxBytes: machine.MaxPageBytes, MaxGarbage: req.MaxGarbage}
	resolved, err := r.dispatcher.Page(ctx, target, largest, true)
	if err == nil {
		_, err = r.resolveLocks(ctx, t, resolved.Locks)
	}
	switch {
	case err != nil:
		return machine.Page{}, err
	case resolved.More && req.Reverse:
		req.Lo = resolved.Last
	case resolved.More:
		req.Hi = append(slices.Clone(resolved.Last), 0)
	}
	page, err := r.dispatcher.Page(ctx, target, req, true)
	if err == nil && resolved.More && !page.More {
		page.More, page.Last = true, resolved.Last
	}
	return page, err
}
