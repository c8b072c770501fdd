package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// integrityPath is where operators run the scrub and the comparison of peers:
//
//	POST /verify
//	POST /verify/{table}
//
// The response has a VerifyProgress, as one line of JSON, about every second. The checks stop when
// the connection ends. With ?run=…, a request skips what earlier ones with that value have checked.
const integrityPath = "/verify"

// keepPath is integrityPath with a node whose copy overwrites the others where the peers have no majority.
// That discards data, so it is a separate action.
const keepPath = "/keep-copy/{node}"

// VerifyFunc checks the integrity of a table, or of all data if table is empty. It calls progress
// on the caller's goroutine.
type VerifyFunc func(ctx context.Context, table string, progress func(integrity.Verification)) (integrity.Verification, error)

// VerifyProgress is the state of a verification. Done marks the result.
type VerifyProgress struct {
	integrity.Verification
	Done bool `json:"done,omitempty"`
}

var errVerifyStopped = errors.New("the node is shutting down")

// verifierOf returns the checks that a request asks for.
func verifierOf(o Options, r *http.Request) (VerifyFunc, error) {
	if keep := r.PathValue("node"); keep != "" {
		return o.VerifyKeeping(keep), nil
	}
	if !r.URL.Query().Has("run") || o.VerifyResuming == nil {
		return o.Verify, nil
	}
	run, err := strconv.ParseUint(r.URL.Query().Get("run"), 36, 64)
	if err != nil {
		return nil, errors.New("run must be a 64-bit number in base 36")
	}
	return o.VerifyResuming(run), nil
}

func (s *Server) verifyData(o Options) http.HandlerFunc {
	var running sync.Mutex
	return func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-s.opened:
		default:
			http.Error(w, fmt.Sprint("the node is not ready: ", s.notReady()), http.StatusServiceUnavailable)
			return
		}
		verify, err := verifierOf(o, r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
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
			_ = response.SetWriteDeadline(time.Now().Add(ResponseTimeout)) // a failure shows in the write
			if err := errors.Join(json.NewEncoder(w).Encode(p), response.Flush()); err != nil {
				cancel(err)
			}
		}
		result, err := verify(ctx, r.PathValue("table"), func(v integrity.Verification) {
			send(VerifyProgress{Verification: v})
			if errors.Is(s.check(nil), errDraining) { // a shutdown waits for requests
				cancel(errVerifyStopped)
			}
		})
		if err != nil {
			opsguard.Refuse(w, err, http.StatusBadRequest)
			return
		}
		if errors.Is(context.Cause(ctx), errVerifyStopped) {
			result.Unchecked = append(result.Unchecked, "the rest: "+errVerifyStopped.Error())
		}
		send(VerifyProgress{Verification: result, Done: true})
	}
}
