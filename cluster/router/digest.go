package router

import (
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Digest computes checksums over a range of a partition. See machine.Partition. A partition that
// has split answers WrongPartition.
func (r *Router) Digest(ctx context.Context, p *catalog.Partition, q machine.DigestRequest) (machine.Digest, error) {
	return r.dispatcher.Digest(ctx, r.target(p), q)
}

// VerifiedState reads a key consistently, from a peer whose items match their counts. While that peer is
// being counted, the error matches errcode.CountPending.
func (r *Router) VerifiedState(ctx context.Context, t *catalog.Table, key []byte) (layout.Record, error) {
	req := machine.PageRequest{Lo: key, Hi: append(slices.Clip(key), 0), WithTombstones: true, Verified: true}
	page, err := atOwner(ctx, r, t, key, func(target dispatch.Target) (machine.Page, error) {
		return r.dispatcher.Page(ctx, target, req, true)
	})
	if err != nil || len(page.Stored) == 0 {
		return layout.Record{}, err
	}
	return page.Stored[0], nil
}
