package awsjson_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
)

// unread is a body that must not be read.
type unread struct{ t *testing.T }

func (u unread) Read([]byte) (int, error) {
	u.t.Error("the body was read")
	return 0, io.EOF
}

func upload(body io.Reader, length int64) *http.Request {
	r := httptest.NewRequest("POST", "/", body)
	r.ContentLength = length
	r.Header.Set("Content-Type", "application/x-amz-json-1.0")
	r.Header.Set("X-Amz-Target", "DynamoDB_20120810.Echo")
	return r
}

// TestStrangers checks that a large body is read only after the rest of the request is validated.
func TestStrangers(t *testing.T) {
	handler := awsjson.NewHandler(awsjson.Options{
		Targets: awsjson.Targets{"DynamoDB_20120810.Echo": echo},
		Plausible: func(r *http.Request) error {
			if r.Header.Get("Authorization") == "" {
				return awsjson.NewException("MissingAuthenticationTokenException", "Request is missing Authentication Token")
			}
			return nil
		},
	})
	const big = 15 << 20
	for name, tc := range map[string]struct {
		header map[string]string
		length int64
		status int
		want   string
	}{
		"nobody":            {nil, big, 400, "MissingAuthenticationTokenException"},
		"no operation":      {map[string]string{"Authorization": "a", "X-Amz-Target": "DynamoDB_20120810.Other"}, big, 400, "UnknownOperationException"},
		"no type of ours":   {map[string]string{"Authorization": "a", "Content-Type": "text/plain"}, big, 404, "UnknownOperationException"},
		"more than a limit": {map[string]string{"Authorization": "a"}, 16<<20 + 1, 413, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := upload(unread{t}, tc.length)
			for k, v := range tc.header {
				r.Header.Set(k, v)
			}
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, r)
			if w.Code != tc.status || !strings.Contains(w.Body.String(), tc.want) || w.Header().Get("Connection") != "close" && tc.status != 404 {
				t.Errorf("%d %v %s", w.Code, w.Header(), w.Body)
			}
			if w.Header().Get("Content-Length") == "" {
				t.Error("no Content-Length: a client that withholds its body never sees the response end")
			}
		})
	}
	// Small bodies are read, and their errors are reported first.
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, upload(strings.NewReader("{}"), 2))
	if w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// TestBusy checks that a request for which there is no memory gets a retryable error, with its body unread. Small
// requests are unaffected. A compressed body counts by its uncompressed size.
func TestBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shares := fairshare.New(32<<20, 1)
		handler := awsjson.NewHandler(awsjson.Options{
			Targets: awsjson.Targets{"DynamoDB_20120810.Echo": echo}, Shares: shares,
		})
		ask := func(r *http.Request) string {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, r)
			return w.Body.String()
		}
		packed := func() *http.Request {
			var b bytes.Buffer
			z := gzip.NewWriter(&b)
			_, _ = io.Copy(z, io.LimitReader(zeros{}, 5<<20))
			_ = z.Close()
			r := upload(&b, int64(b.Len()))
			r.Header.Set("Content-Encoding", "gzip")
			return r
		}
		const answered, busy = `{"operation":"Echo"`, `{"__type":"com.amazonaws.dynamodb.v20120810#ThrottlingException"`
		for range 3 { // each gives back what it had
			if got := ask(upload(io.LimitReader(zeros{}, 10<<20), 10<<20)); !strings.HasPrefix(got, answered) {
				t.Error(got)
			}
			if got := ask(packed()); !strings.HasPrefix(got, answered) {
				t.Error(got)
			}
		}
		var other fairshare.Use
		other.Begin(shares)
		if err := other.Receive(context.Background(), 16<<20); err != nil {
			t.Fatal(err)
		}
		if got := ask(upload(unread{t}, 10<<20)); !strings.HasPrefix(got, busy) {
			t.Error(got)
		}
		if got := ask(packed()); !strings.HasPrefix(got, busy) {
			t.Error(got)
		}
		if got := ask(upload(strings.NewReader("{}"), 2)); !strings.HasPrefix(got, answered) {
			t.Error(got)
		}
		other.End()
		if got := ask(upload(io.LimitReader(zeros{}, 10<<20), -1)); !strings.HasPrefix(got, answered) {
			t.Error(got)
		}
	})
}

// TestBodyThatDoesNotCome checks that a stalled body gets a retryable error.
func TestBodyThatDoesNotCome(t *testing.T) {
	handler := awsjson.NewHandler(awsjson.Options{Targets: awsjson.Targets{"DynamoDB_20120810.Echo": echo}})
	for _, length := range []int64{100, 1 << 20, -1} {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, upload(io.MultiReader(strings.NewReader("{"), late{}), length))
		if w.Code != http.StatusRequestTimeout || !strings.Contains(w.Body.String(), "#RequestTimeoutException") {
			t.Errorf("%d bytes: %d %s", length, w.Code, w.Body)
		}
	}
}

type late struct{}

func (late) Read([]byte) (int, error) {
	return 0, errors.Join(errors.New("read"), os.ErrDeadlineExceeded)
}
