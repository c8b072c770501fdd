package server

import (
	"context"
	"net/http"
	"strings"

	"github.com/roundtabledb/roundtable/region/internal/route"
	"github.com/roundtabledb/roundtable/replication/union"
)

// recoverPath is where operators recover the strong tables shared with two lost regions:
//
//	POST /recover/{region,region}/{report, confirm or accept-missing}
//
// The response is a union.RecoveryReport, as JSON.
const recoverPath = "/recover/"

// RecoverFunc is union.Unions.Recover.
type RecoverFunc func(context.Context, union.RecoverRequest) (*union.RecoveryReport, error)

func recoverStrong(run RecoverFunc, verb string) http.Handler {
	return route.JSON(0, http.StatusConflict, func(ctx context.Context, r *http.Request) (any, error) {
		req := union.RecoverRequest{Lost: strings.Split(r.PathValue("regions"), ",")}
		req.Confirm, req.AcceptMissing = verb != "report", verb == "accept-missing"
		return run(ctx, req)
	})
}
