package server

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/hosted"
)

// CheckStopFunc finds out whether a node of the region can stop without the loss of a quorum.
type CheckStopFunc func(ctx context.Context, id cluster.NodeID) (hosted.StopReport, error)

// checkStop answers with 200 whatever the verdict is.
func (s *Server) checkStop(check CheckStopFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), changeTimeout)
		defer cancel()
		report, err := check(ctx, cluster.NodeID(r.PathValue("id")))
		if err != nil {
			refuse(w, err, http.StatusConflict)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(report); err != nil {
			s.log.Debug("failed to send the result of a safe-to-stop check", "err", err)
		}
	}
}
