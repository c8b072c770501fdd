package awsjson_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
)

// slowWriter records the reserved memory at each write.
type slowWriter struct {
	*httptest.ResponseRecorder
	shares   *fairshare.Shares
	reserved []int64
}

func (w *slowWriter) Write(p []byte) (int, error) {
	w.reserved = append(w.reserved, w.shares.Stats().Reserved)
	time.Sleep(2 * time.Second)
	return w.ResponseRecorder.Write(p)
}

func TestSlowClientHoldsOnlyItsResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		body := bytes.Repeat([]byte("1234567"), 1<<20)
		large := func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
			return append(dst, body...), r.Use.Read(ctx, len(body))
		}
		w := &slowWriter{ResponseRecorder: httptest.NewRecorder(), shares: fairshare.New(64<<20, 1)}
		handler := awsjson.NewHandler(awsjson.Options{Targets: awsjson.Targets{"DynamoDB_20120810.Echo": large}, Shares: w.shares})
		handler.ServeHTTP(w, upload(io.LimitReader(zeros{}, 1<<20), 1<<20))
		if w.reserved[0] != 7<<20 || w.reserved[len(w.reserved)-1] != 1<<20 || w.shares.Stats().Reserved != 0 {
			t.Errorf("reserved %v, then %+v", w.reserved, w.shares.Stats())
		}
		if !bytes.Equal(w.Body.Bytes(), body) {
			t.Error("the response has changed")
		}
	})
}

// refusedWriter records the reserved memory when the status is written, before the rest of the body is skipped.
type refusedWriter struct{ slowWriter }

func (w *refusedWriter) WriteHeader(status int) {
	w.reserved = append(w.reserved, w.shares.Stats().Reserved)
	w.ResponseRecorder.WriteHeader(status)
}

func TestRefusedBodyHoldsNoMemory(t *testing.T) {
	w := &refusedWriter{slowWriter{ResponseRecorder: httptest.NewRecorder(), shares: fairshare.New(64<<20, 1)}}
	never := func(context.Context, *awsjson.Request, []byte) ([]byte, error) { panic("the body is too large") }
	handler := awsjson.NewHandler(awsjson.Options{Targets: awsjson.Targets{"DynamoDB_20120810.Echo": never}, Shares: w.shares})
	handler.ServeHTTP(w, upload(zeros{}, -1))
	if w.Code != http.StatusRequestEntityTooLarge || w.reserved[0] != 0 {
		t.Errorf("status %d, with %v reserved", w.Code, w.reserved)
	}
}
