package admin

import (
	"context"
	"net/http"
	"slices"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// verifyPath is the route that checks one range of a table's indexes against its items:
//
//	POST /indexes/verify?table=orders&from=…
//
// The response is a router.Verified, as JSON. Its next is the from parameter for the next range. That cursor is
// encrypted, and other nodes respond with 421 Misdirected Request.
const verifyPath = "/indexes/verify"

func (s *Server) verifyIndexes(o Options) http.HandlerFunc {
	return opsguard.JSON(0, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
		table := r.URL.Query().Get("table")
		from, err := cursorOf(r, table)
		if err != nil {
			return nil, err
		}
		verified, err := o.VerifyIndexes(ctx, table, from)
		if err != nil {
			return nil, s.redactError(r, err)
		}
		verified.Next = sealCursor(table, verified.Next)
		return verified, nil
	})
}

// verifyReplicas compares a table with its other replicas, in the background:
//
//	POST /replication/{table}/verify?run=…
//
// The response is a antientropy.Verified, as JSON. Pass its run to poll the progress.
func (s *Server) verifyReplicas(o Options) http.HandlerFunc {
	return opsguard.JSON(0, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
		verified, err := o.VerifyReplicas(ctx, r.PathValue("table"), r.URL.Query().Get("run"))
		if err != nil {
			return nil, s.redactError(r, err)
		}
		verified.Results = slices.Clone(verified.Results) // shared by all callers of the run
		for i, result := range verified.Results {
			verified.Results[i].Failure = s.redact(r, result.Failure)
		}
		return verified, nil
	})
}
