package server

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
)

// verifyPath is where operators have a part of a table's indexes compared with its items:
//
//	POST /indexes/verify?table=orders&from=…
//
// The answer is a router.Verified, as JSON. Its next is the from of the part that follows.
// It is encrypted, and other nodes answer it with 421 Misdirected Request.
const verifyPath = "/indexes/verify"

// refuse answers with an error: with a status of its own if the request is to blame.
func refuse(w http.ResponseWriter, err error, toBlame int) {
	status := http.StatusServiceUnavailable
	if kind := storage.KindOf(err); kind == storage.Validation || kind == storage.ResourceNotFound {
		status = toBlame
	}
	http.Error(w, err.Error(), status)
}

func (s *Server) verifyIndexes(o Options) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		table := r.URL.Query().Get("table")
		from, ok := cursorOf(w, r, table)
		if !ok {
			return
		}
		verified, err := o.VerifyIndexes(r.Context(), table, from)
		if err != nil {
			s.refuseVerify(w, r, err)
			return
		}
		verified.Next = sealCursor(table, verified.Next)
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(verified); err != nil {
			s.log.Debug("failed to send the index verification result", "err", err)
		}
	}
}

// verifyReplicas has a table compared with other regions, in the background:
//
//	POST /replication/{table}/verify?run=…
//
// The answer is a repair.Verified, as JSON. Its run is for asking how far it is.
func (s *Server) verifyReplicas(o Options) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		verified, err := o.VerifyReplicas(r.Context(), r.PathValue("table"), r.URL.Query().Get("run"))
		if err != nil {
			s.refuseVerify(w, r, err)
			return
		}
		verified.Results = slices.Clone(verified.Results) // shared by all callers of the run
		for i, result := range verified.Results {
			verified.Results[i].Trouble = s.redact(r, result.Trouble)
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(verified); err != nil {
			s.log.Debug("failed to send the replica verification result", "err", err)
		}
	}
}
