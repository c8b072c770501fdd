package backup

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// s3Server serves an objstore.Memory over S3's protocol, so that a test can inject faults and stall
// transfers. TestSeaweedFS covers a real server.
type s3Server struct {
	store            *objstore.Memory
	uploads, fetches gate
	address          string
	server           *http.Server
}

func newS3Server(t *testing.T) *s3Server {
	s := &s3Server{store: objstore.NewMemory(), address: harness.ClaimPorts(t).Address(t)}
	s.start(t)
	t.Cleanup(s.stop)
	return s
}

// flags returns the settings of a node. The endpoint's path tells the server who is calling.
func (s *s3Server) flags(caller string) []string {
	return s3Flags("http://" + s.address + "/" + caller)
}

// callerAndKey splits a request's path. The key begins with the bucket.
func callerAndKey(r *http.Request) (caller, key string) {
	caller, key, _ = strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	return caller, key
}

func (s *s3Server) start(t *testing.T) {
	l, err := net.Listen("tcp", s.address)
	must.Succeed(t, err)
	server := &http.Server{Handler: s}
	s.server = server
	go func() { _ = server.Serve(l) }() // until stop
}

func (s *s3Server) stop() { _ = s.server.Close() }

func (s *s3Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, key := callerAndKey(r)
	var err error
	switch {
	case r.Method == http.MethodPut:
		err = s.put(r, key)
	case r.Method == http.MethodDelete:
		err = s.store.Delete(r.Context(), key)
	case r.URL.Query().Has("list-type"):
		err = s.list(w, r, strings.TrimSuffix(key, "/")+"/")
	default:
		err = s.get(w, r, key)
	}
	if err == nil {
		return
	}
	code, status := "InternalError", http.StatusInternalServerError
	if errors.Is(err, objstore.ErrNotFound) {
		code, status = "NoSuchKey", http.StatusNotFound
	} else if errors.Is(err, syscall.ENOSPC) {
		code, status = "StorageFull", http.StatusInsufficientStorage
	}
	http.Error(w, fmt.Sprintf("<Error><Code>%s</Code></Error>", code), status)
}

func (s *s3Server) put(r *http.Request, key string) error {
	data, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	if err := s.uploads.pass(r, len(data)); err != nil {
		return err
	}
	return objstore.PutBytes(r.Context(), s.store, key, data)
}

func (s *s3Server) get(w http.ResponseWriter, r *http.Request, key string) error {
	data, err := objstore.GetBytes(r.Context(), s.store, key, math.MaxInt32)
	if err == nil {
		http.ServeContent(gatedWriter{w, r, &s.fetches}, r, "", time.Time{}, bytes.NewReader(data))
	}
	return err
}

func (s *s3Server) list(w io.Writer, r *http.Request, bucket string) error {
	query := r.URL.Query()
	limit, err := strconv.Atoi(query.Get("max-keys"))
	if err != nil {
		return err
	}
	page, err := s.store.List(r.Context(), bucket+query.Get("prefix"), bucket+query.Get("start-after"), limit)
	if err != nil {
		return err
	}
	type object struct {
		Key          string
		Size         int64
		LastModified time.Time
	}
	type ListBucketResult struct{ Contents []object }
	var result ListBucketResult
	for _, o := range page {
		result.Contents = append(result.Contents, object{strings.TrimPrefix(o.Key, bucket), o.Size, o.Modified.UTC()})
	}
	return xml.NewEncoder(w).Encode(result)
}

// gate stalls transfers of one bucket once they have used up an allowance of bytes. A job that has
// more to transfer than it was allowed can make progress, but cannot end.
type gate struct {
	mu        sync.Mutex
	bucket    string // "" while the gate is open
	allowance int
	stalled   map[*http.Request]int // the sizes of waiting transfers
}

// metadataBytes is the size up to which a transfer always passes.
const metadataBytes = 4 << 10

// allow closes the gate for a bucket, and adds to the allowance.
func (g *gate) allow(bucket string, bytes int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.bucket = bucket
	g.allowance += bytes
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.bucket, g.allowance = "", 0
}

// stalledCallers returns those who wait for more than the allowance.
func (g *gate) stalledCallers() (callers []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for r, size := range g.stalled {
		if size > g.allowance && r.Context().Err() == nil {
			caller, _ := callerAndKey(r)
			callers = append(callers, caller)
		}
	}
	return callers
}

func (g *gate) pass(r *http.Request, size int) error {
	_, key := callerAndKey(r)
	return local.Until(r.Context(), "the gate", func(context.Context) (bool, error) {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.stalled, r)
		if size <= metadataBytes || !strings.HasPrefix(key, g.bucket+"/") {
			return true, nil
		}
		if size <= g.allowance {
			g.allowance -= size
			return true, nil
		}
		if g.stalled == nil {
			g.stalled = map[*http.Request]int{}
		}
		g.stalled[r] = size
		return false, nil
	})
}

// gatedWriter can stall a download in the middle of an object.
type gatedWriter struct {
	http.ResponseWriter
	request *http.Request
	gate    *gate
}

func (w gatedWriter) Write(p []byte) (int, error) {
	if err := w.gate.pass(w.request, len(p)); err != nil {
		return 0, err
	}
	return w.ResponseWriter.Write(p)
}
