package opsguard

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
)

// Func returns the result of a request.
type Func = func(context.Context, *http.Request) (any, error)

// JSON responds with the result of serve, or with Refuse. A timeout of 0 is none.
func JSON(timeout time.Duration, invalid int, serve Func) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx := r.Context()
		if timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		result, err := serve(ctx, r)
		var body []byte
		if err == nil {
			body, err = json.Marshal(result)
		}
		if err != nil {
			Refuse(w, err, invalid)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(append(body, '\n')) // fails only if the caller has left
	}
}

// Refuse responds with an error. invalid is the status of a wrong request or a missing resource; it
// must not be 404, which tells the command line that the node lacks the route.
func Refuse(w http.ResponseWriter, err error, invalid int) {
	status := http.StatusServiceUnavailable
	if e, ok := errors.AsType[statusError](err); ok {
		status = e.status
	} else if awsjson.ExceptionOf(err).Name == "AccessDeniedException" {
		status = http.StatusForbidden
	} else if kind := storage.KindOf(err); kind == storage.Validation || kind == storage.ResourceNotFound {
		status = invalid
	}
	if code := errcode.Of(err); code != "" {
		w.Header().Set(errcode.Header, string(code))
	}
	http.Error(w, err.Error(), status)
}

// WithStatus sets the HTTP status of an error.
func WithStatus(status int, err error) error { return statusError{err, status} }

type statusError struct {
	error
	status int
}

func (e statusError) Unwrap() error { return e.error }
