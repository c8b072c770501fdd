package awsjson_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
)

func TestCompressedBodiesStayReservedWhileTheyWait(t *testing.T) {
	const requests, memory = 8, 16 << 20
	for _, size := range []int{500 << 10, 1200 << 10} { // one for each pool
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			var compressed bytes.Buffer
			z, _ := gzip.NewWriterLevel(&compressed, gzip.HuffmanOnly)
			text := make([]byte, 2*size)
			for i := range text {
				text[i] = 'a' + byte(i%16)
			}
			_, _ = z.Write(text)
			_ = z.Close()
			synctest.Test(t, func(t *testing.T) {
				finish := make(chan struct{})
				wait := func(_ context.Context, _ *awsjson.Request, dst []byte) ([]byte, error) {
					<-finish
					return dst, nil
				}
				shares := fairshare.New(memory, 1)
				handler := awsjson.NewHandler(awsjson.Options{Targets: awsjson.Targets{"DynamoDB_20120810.Echo": wait}, Shares: shares})
				var clients sync.WaitGroup
				var bodies []*bytes.Reader
				for range requests {
					body := bytes.NewReader(compressed.Bytes())
					bodies = append(bodies, body)
					clients.Go(func() {
						w, r := httptest.NewRecorder(), upload(body, body.Size())
						r.Header.Set("Content-Encoding", "gzip")
						if handler.ServeHTTP(w, r); w.Code != http.StatusOK {
							t.Errorf("status %d: %s", w.Code, w.Body)
						}
					})
					time.Sleep(time.Millisecond)
				}
				synctest.Wait()
				var read int64
				for _, body := range bodies {
					read += body.Size() - int64(body.Len())
				}
				if read > memory/8 {
					t.Errorf("%d bytes were read, with %+v", read, shares.Stats())
				}
				close(finish)
				clients.Wait()
				if s := shares.Stats(); s.Reserved != 0 {
					t.Errorf("left %+v", s)
				}
			})
		})
	}
}
