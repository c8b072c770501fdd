package admin

import (
	"context"
	"net/http"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// CheckStopFunc finds out whether a node of the region can stop without the loss of a quorum.
type CheckStopFunc func(ctx context.Context, id cluster.NodeID) (hosted.StopReport, error)

// checkStop responds with 200 whatever the verdict is.
func checkStop(check CheckStopFunc) http.HandlerFunc {
	return opsguard.JSON(changeTimeout, http.StatusConflict, func(ctx context.Context, r *http.Request) (any, error) {
		return check(ctx, cluster.NodeID(r.PathValue("id")))
	})
}
