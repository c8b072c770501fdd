package server

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"time"

	"github.com/roundtabledb/roundtable/cluster/node"
)

// resetSlice is how long one request keeps starting new steps.
const resetSlice = 5 * time.Second

// ResetVersionsFunc continues a pass over a table until the deadline, as node.Node.ResetVersions does.
type ResetVersionsFunc func(ctx context.Context, table string, from []byte, deadline time.Time) (node.VersionReset, error)

// resetVersions replaces versions that are far in the future, in a part of a table:
//
//	POST /replication/{table}/reset-versions?from=…
//
// The response is a node.VersionReset, as JSON. Its next is the from of the following request. It is
// encrypted, and other nodes answer it with 421 Misdirected Request.
func (s *Server) resetVersions(reset ResetVersionsFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		table := r.PathValue("table")
		from, ok := cursorOf(w, r, table)
		if !ok {
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), changeTimeout)
		defer cancel()
		result, err := reset(ctx, table, from, time.Now().Add(resetSlice))
		if result.Partitions+result.Renewed > 0 || len(result.Yielded) > 0 {
			s.log.Info("reset versions that were far in the future", "table", table, "partitions", result.Partitions, "count", result.Renewed)
		}
		if err != nil {
			refuse(w, err, http.StatusConflict)
			return
		}
		result.Next = sealCursor(table, result.Next)
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(result); err != nil {
			s.log.Debug("failed to send the result of a version reset", "err", err)
		}
	})
}

// cursorOf decrypts the parameter "from". If that fails, it responds with the reason.
func cursorOf(w http.ResponseWriter, r *http.Request, table string) (from []byte, ok bool) {
	sealed, err := base64.StdEncoding.DecodeString(r.URL.Query().Get("from"))
	if err != nil {
		http.Error(w, "from is not a valid cursor: pass the next value of the previous response", http.StatusBadRequest)
		return nil, false
	}
	if from, ok = openCursor(table, sealed); !ok {
		http.Error(w, "from is not a cursor of this node and table, or the node has restarted: start again, at a single node's address", http.StatusMisdirectedRequest)
	}
	return from, ok
}
