package awsjson_test

import (
	"bytes"
	"context"
	"io"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/region/awsjson"
	"github.com/roundtabledb/roundtable/region/fair"
)

// slowWriter records the reserved memory at each write.
type slowWriter struct {
	*httptest.ResponseRecorder
	shares   *fair.Shares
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
		w := &slowWriter{ResponseRecorder: httptest.NewRecorder(), shares: fair.New(64<<20, 1)}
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
