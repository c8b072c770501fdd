package admin

import (
	"context"
	"net/http"
	"strings"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/replication/strong"
)

// recoverPath is where operators recover the strong tables shared with two lost regions:
//
//	POST /recover/{region,region}/{report, confirm or accept-missing}
//
// The response is a strong.RecoveryReport, as JSON.
const recoverPath = "/recover/"

// RecoverFunc is strong.Manager.Recover.
type RecoverFunc func(context.Context, strong.RecoverRequest) (*strong.RecoveryReport, error)

func recoverStrong(run RecoverFunc, verb string) http.Handler {
	return opsguard.JSON(0, http.StatusConflict, func(ctx context.Context, r *http.Request) (any, error) {
		req := strong.RecoverRequest{Lost: strings.Split(r.PathValue("regions"), ",")}
		req.Confirm, req.AcceptMissing = verb != "report", verb == "accept-missing"
		return run(ctx, req)
	})
}
