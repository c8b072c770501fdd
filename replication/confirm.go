package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication/antientropy"
	"github.com/roundtabledb/roundtable/replication/link"
)

const (
	// confirmTimeout bounds what an operator's command asks of other regions, and confirmPause separates its attempts.
	confirmTimeout = 5 * time.Second
	confirmPause   = 200 * time.Millisecond
	// verifiedAge is the age from which a verification covers a write.
	verifiedAge = 10 * time.Second
)

// Refusal returns why a remote region refuses this region's changes to a table, such as a pause of
// its own, or "" if it accepts them. An error means that the region did not respond.
func (r *Replicator) Refusal(ctx context.Context, t *catalog.Table, remote string) (string, error) {
	l := r.Link(remote)
	if l == nil {
		return "", errUnknownRegion(remote)
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	// The region admits this request by the same rules as a batch.
	empty := link.Shipment{Table: t.Global.ID, SourceJoined: t.Global.Members[r.config.Self.Region].Version, TargetJoined: t.Global.Members[remote].Version}
	_, err := l.Lack(ctx, &empty)
	if err != nil && loop.Sleep(ctx, confirmPause) { // the remote node may not have applied a resume yet
		_, err = l.Lack(ctx, &empty)
	}
	var response interface{ GRPCStatus() *status.Status }
	if errors.As(err, &response) && ctx.Err() == nil && l.Up() {
		return response.GRPCStatus().Message(), nil
	}
	return "", err
}

// Verify is antientropy.Repairer.Verify with a check of the replication between the other regions. The
// comparison with one region skips the writes of the rest, so it cannot tell that those are missing.
func (r *Replicator) Verify(ctx context.Context, table, run string) (antientropy.Verified, error) {
	v, err := r.repairer.Verify(ctx, table, run)
	t := r.config.Cluster.State().Tables[table]
	if err != nil || !v.Done || t == nil {
		return v, err
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	v.Results = loop.Map(v.Results, func(result antientropy.Result) antientropy.Result {
		if result.Failure == "" {
			sources := slices.DeleteFunc(t.Global.Others(r.config.Self.Region), func(region string) bool { return region == result.Region })
			result.Failure = cmp.Or(loop.Map(sources, func(source string) string { return r.undelivered(ctx, t, source, result.Region) })...)
		}
		return result
	})
	return v, nil
}

// undelivered returns why target may lack writes of source that a verification covers, or "".
func (r *Replicator) undelivered(ctx context.Context, t *catalog.Table, source, target string) string {
	for reason := "their delivery is not confirmed"; ; {
		all, err := r.Watermarks(ctx, source, link.WatermarkQuery{Target: target, Table: t.Global.ID})
		w := all[WatermarkKey(t.Global)]
		if w.Known && w.Age <= verifiedAge {
			return ""
		}
		if reason = cmp.Or(w.Reason, reason); err != nil && ctx.Err() == nil {
			reason = err.Error()
		}
		if !loop.Sleep(ctx, confirmPause) {
			return fmt.Sprintf("region %s may lack writes of %s: %s", target, source, reason)
		}
	}
}
