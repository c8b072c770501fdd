package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/internal/route"
)

// integrityPath is where operators run the scrub and the comparison of peers:
//
//	POST /verify
//	POST /verify/{table}
//
// The response has a VerifyProgress, as one line of JSON, about every second. The checks stop when
// the connection ends.
const integrityPath = "/verify"

// keepPath is integrityPath with a node whose copy overwrites the others where the peers have no majority.
// That discards data, so it is a separate action.
const keepPath = "/keep-copy/{node}"

// VerifyFunc checks the integrity of a table, or of all data if table is empty. It calls progress
// on the caller's goroutine.
type VerifyFunc func(ctx context.Context, table string, progress func(node.Verification)) (node.Verification, error)

// VerifyProgress is the state of a verification. Done marks the result.
type VerifyProgress struct {
	node.Verification
	Done bool `json:"done,omitempty"`
}

var errVerifyStopped = errors.New("the node is shutting down")

func (s *Server) verifyData(plain VerifyFunc, keeping func(node string) VerifyFunc) http.HandlerFunc {
	var running sync.Mutex
	return func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-s.opened:
		default:
			http.Error(w, fmt.Sprint("the node is not ready: ", s.notReady()), http.StatusServiceUnavailable)
			return
		}
		if !running.TryLock() {
			http.Error(w, "another verification is running at this node", http.StatusConflict)
			return
		}
		defer running.Unlock()
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		response := http.NewResponseController(w)
		send := func(p VerifyProgress) {
			w.Header().Set("Content-Type", "application/x-ndjson")
			_ = response.SetWriteDeadline(time.Now().Add(answerTimeout)) // a failure shows in the write
			if err := errors.Join(json.NewEncoder(w).Encode(p), response.Flush()); err != nil {
				cancel(err)
			}
		}
		verify := plain
		if keep := r.PathValue("node"); keep != "" {
			verify = keeping(keep)
		}
		result, err := verify(ctx, r.PathValue("table"), func(v node.Verification) {
			send(VerifyProgress{Verification: v})
			if errors.Is(s.check(nil), errDraining) { // a shutdown waits for requests
				cancel(errVerifyStopped)
			}
		})
		if err != nil {
			route.Refuse(w, err, http.StatusBadRequest)
			return
		}
		if errors.Is(context.Cause(ctx), errVerifyStopped) {
			result.Unchecked = append(result.Unchecked, "the rest: "+errVerifyStopped.Error())
		}
		send(VerifyProgress{Verification: result, Done: true})
	}
}
