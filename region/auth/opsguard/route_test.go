package opsguard

import (
	"context"
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
)

func TestStatusAndCode(t *testing.T) {
	for _, c := range []struct {
		result any
		err    error
		status int
		code   errcode.Code
	}{
		{result: 1, status: http.StatusOK},
		{result: math.NaN(), status: http.StatusServiceUnavailable},
		{err: errors.New("down"), status: http.StatusServiceUnavailable},
		{err: storage.Errorf(storage.ResourceNotFound, "missing"), status: http.StatusBadRequest},
		{err: awsjson.NewException("AccessDeniedException", "denied"), status: http.StatusForbidden},
		{err: WithStatus(http.StatusConflict, errcode.SplitPeersMoving), status: http.StatusConflict, code: errcode.SplitPeersMoving},
	} {
		w := httptest.NewRecorder()
		serve := func(context.Context, *http.Request) (any, error) { return c.result, c.err }
		JSON(0, http.StatusBadRequest, serve)(w, httptest.NewRequest(http.MethodGet, "/", nil))
		if w.Code != c.status || w.Header().Get(errcode.Header) != string(c.code) {
			t.Errorf("%+v: status %d, header %v", c, w.Code, w.Header())
		}
	}
}
