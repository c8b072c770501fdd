package admin

import (
	"context"
	"net/http"
)

// RemovePolicyFunc removes the resource policy of a table, or of its stream with the given label.
type RemovePolicyFunc func(ctx context.Context, table, stream string) error

// removePolicy lets operators undo a lockout. Resource policies do not apply to it.
//
//	POST /policies/{table}/remove
//	POST /policies/{table}/stream/{label}/remove
func removePolicy(remove RemovePolicyFunc) http.Handler {
	return operated(func(ctx context.Context, r *http.Request) error {
		return remove(ctx, r.PathValue("table"), r.PathValue("label"))
	})
}
