package admin

import (
	"context"
	"net/http"
)

// Drains lets operators end the drain of a replica that is being deleted.
type Drains interface {
	// ForceDelete removes the replica without waiting for its unsent writes.
	ForceDelete(ctx context.Context, table, region string) error
	// CancelDelete keeps the replica.
	CancelDelete(ctx context.Context, table, region string) error
}

// endDrain serves POST /replication/{table}/{region}/{force-delete, cancel-delete or accept-incomplete}.
func endDrain(end func(ctx context.Context, table, region string) error) http.Handler {
	return operated(func(ctx context.Context, r *http.Request) error {
		return end(ctx, r.PathValue("table"), r.PathValue("region"))
	})
}
