package server

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/roundtabledb/roundtable/storage"
)

// verifyPath is where operators have a part of a table's indexes compared with its items:
//
//	POST /indexes/verify?table=orders&from=…
//
// The answer is a router.Verified, as JSON. Its next is the from of the part that follows.
const verifyPath = "/indexes/verify"

// forOperators reports whether a request that came by the clients' door is an operator's.
// Clients may use any path, and name their operation in a header.
func forOperators(r *http.Request) bool {
	ours := r.URL.Path == verifyPath || strings.HasPrefix(r.URL.Path, pausePath) || strings.HasPrefix(r.URL.Path, purgePath) || strings.HasPrefix(r.URL.Path, recoverPath)
	return r.Method == http.MethodGet || ours && r.Header.Get("X-Amz-Target") == ""
}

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
		query := r.URL.Query()
		from, err := base64.StdEncoding.DecodeString(query.Get("from"))
		if err != nil {
			http.Error(w, "from is not what an earlier answer had as next", http.StatusBadRequest)
			return
		}
		verified, err := o.VerifyIndexes(r.Context(), query.Get("table"), from)
		if err != nil {
			refuse(w, err, http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(verified); err != nil {
			s.log.Debug("what became of indexes was not sent", "err", err)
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
			refuse(w, err, http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(verified); err != nil {
			s.log.Debug("what came of a comparison was not sent", "err", err)
		}
	}
}
