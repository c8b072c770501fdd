package server

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"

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

func (s *Server) recoverStrong(run RecoverFunc, verb string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		req := union.RecoverRequest{Lost: strings.Split(r.PathValue("regions"), ",")}
		req.Confirm, req.AcceptMissing = verb != "report", verb == "accept-missing"
		report, err := run(r.Context(), req)
		if err != nil {
			refuse(w, err, http.StatusConflict)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(report); err != nil {
			s.log.Debug("failed to send the recovery report", "err", err)
		}
	})
}
