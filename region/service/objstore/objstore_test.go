package objstore_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/objstore/objstoretest"
)

func is(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got error %v, want %v", err, want)
	}
}

func open(t *testing.T, c objstore.Config) *objstore.Stores {
	t.Helper()
	s, err := objstore.Open(c)
	is(t, err, nil)
	return s
}

func bucket(t *testing.T, s *objstore.Stores, name, prefix string) objstore.Store {
	t.Helper()
	b, err := s.Bucket(name, prefix, objstore.BucketOptions{})
	is(t, err, nil)
	return b
}

func put(s objstore.Store, key string) error {
	return objstore.PutBytes(context.Background(), s, key, []byte("data"))
}

func get(s objstore.Store, key string) error {
	_, err := objstore.GetBytes(context.Background(), s, key, 100)
	return err
}

func TestContract(t *testing.T) {
	objstoretest.Contract(t, objstore.NewMemory())
	objstoretest.Contract(t, bucket(t, objstore.Over(objstore.NewMemory()), "data", ""))
	objstoretest.Contract(t, open(t, objstore.Config{URL: "file://" + t.TempDir() + "/new/folder"}).Archive())
}

func TestBadConfig(t *testing.T) {
	for _, c := range []objstore.Config{
		{URL: "/path"}, {URL: "file://relative"}, {URL: "gs://b"}, {URL: "s3://"}, {URL: "s3://b/../c"}, {URL: "s3://key:hunter2@b"},
		{URL: "s3://b", Endpoint: "localhost:9000"}, {URL: "s3://b", Endpoint: "http://127.0.0.1/?token=hunter2"},
		{URL: "s3://b", Timeout: -1}, {URL: "file:///x", PathStyle: true},
		{URL: "s3://b", Buckets: []string{"b/*"}}, {URL: "s3://b", Buckets: []string{""}}, {Buckets: []string{"b"}},
	} {
		if _, err := objstore.Open(c); err == nil || !strings.Contains(err.Error(), "--object-store") || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestRequestsAreConfined(t *testing.T) {
	m := objstore.NewMemory()
	s := open(t, objstore.Config{Backend: m, Buckets: []string{"data", "shared/team"}})
	for at, want := range map[[2]string]error{
		{"other", ""}: objstore.ErrDenied, {"shared", ""}: objstore.ErrDenied, {"shared", "team2"}: objstore.ErrDenied,
		{"data", "x/_Roundtable"}: objstore.ErrDenied, {"_roundtable", ""}: objstore.ErrInvalid, {"..", ""}: objstore.ErrInvalid,
		{"data", "../x"}: objstore.ErrInvalid, {"data", ".."}: objstore.ErrInvalid, {"data", "/x"}: objstore.ErrInvalid,
		{"shared", "team/"}: nil,
	} {
		if _, err := s.Bucket(at[0], at[1], objstore.BucketOptions{}); !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", at, err, want)
		}
	}
	for _, key := range []string{"team/A", "team/_roundtable/1", "team/_roundtable/2", "team/z", "team2/a"} {
		is(t, put(m, "shared/"+key), nil)
	}
	b := bucket(t, s, "shared", "team")
	for limit := 1; limit < 5; limit++ {
		if got := objstoretest.Keys(t, b, "team", limit); !slices.Equal(got, []string{"team/A", "team/z"}) {
			t.Errorf("listed %q", got)
		}
	}
	for key, want := range map[string]error{"team2/a": objstore.ErrDenied, "team/_roundtable/1": objstore.ErrDenied, "team/../team2/a": objstore.ErrInvalid} {
		is(t, get(b, key), want)
		is(t, put(b, key), want)
		is(t, b.Delete(t.Context(), key), want)
	}
}

func TestFolderRefusesLinksAndBadNames(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	s := open(t, objstore.Config{URL: "file://" + dir, Buckets: []string{"*"}})
	b := bucket(t, s, "data", "")
	is(t, errors.Join(put(s.Archive(), "x"), put(b, "dir/x"), os.WriteFile(outside+"/x", nil, 0o600)), nil)
	for i, target := range []string{outside, "../" + objstore.ArchivePrefix, "dir"} {
		link := fmt.Sprint("link", i)
		is(t, os.Symlink(target, filepath.Join(dir, "data", link)), nil)
		is(t, get(b, link+"/x"), objstore.ErrDenied)
		is(t, put(b, link+"/x"), objstore.ErrDenied)
		is(t, b.Delete(t.Context(), link+"/x"), objstore.ErrDenied)
		_, err := b.List(t.Context(), link+"/", "", 1)
		is(t, err, objstore.ErrDenied)
	}
	is(t, errors.Join(os.Symlink(objstore.ArchivePrefix, dir+"/alias"), syscall.Mkfifo(dir+"/data/pipe", 0o600)), nil)
	is(t, get(bucket(t, s, "alias", ""), "x"), objstore.ErrDenied)
	is(t, get(b, "pipe"), objstore.ErrDenied)
	for _, key := range []string{"dir", "dir/x/y", strings.Repeat("n", 300)} {
		is(t, put(b, key), objstore.ErrInvalid)
	}
	_, err := bucket(t, s, "missing", "").List(t.Context(), "", "", 1)
	is(t, err, objstore.ErrNoBucket)
	wantState(t, s, objstore.OK)
}

type brokenBody struct{ io.Seeker }

func (brokenBody) Read([]byte) (int, error) { return 0, syscall.EIO }

func TestFolderRemovesTemporaryFiles(t *testing.T) {
	dir := t.TempDir()
	s, temp := open(t, objstore.Config{URL: "file://" + dir}).Archive(), dir+"/_roundtable/.roundtable-tmp/"
	is(t, errors.Join(put(s, "x"), os.WriteFile(temp+"crashed", nil, 0o600), os.WriteFile(temp+"running", nil, 0o600),
		os.Chtimes(temp+"crashed", time.Time{}, time.Now().Add(-2*time.Hour))), nil)
	is(t, s.Put(t.Context(), "y", brokenBody{strings.NewReader("data")}), syscall.EIO)
	is(t, get(s, "y"), objstore.ErrNotFound)
	if left, _ := filepath.Glob(temp + "*"); !slices.Equal(left, []string{temp + "running"}) {
		t.Errorf("left: %q", left)
	}
}

func wantState(t *testing.T, s *objstore.Stores, want objstore.State) {
	t.Helper()
	if h := s.Health(); h.State != want {
		t.Fatalf("health is %+v, want %s", h, want)
	}
}

func TestHungWritesFailAndRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := objstore.NewMemory()
		s := objstore.Over(m)
		go s.Run(t.Context())
		wantState(t, s, objstore.Unused)
		is(t, put(s.Archive(), "x"), nil)
		m.SetFault(func(ctx context.Context, op objstore.Op, _ string) error {
			if op == objstore.OpPut {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		is(t, put(s.Archive(), "x"), objstore.ErrTimeout)
		is(t, get(s.Archive(), "x"), nil)
		time.Sleep(time.Hour)
		wantState(t, s, objstore.Failing)
		m.SetFault(nil)
		time.Sleep(time.Minute)
		wantState(t, s, objstore.OK)
		m.SetFault(func(context.Context, objstore.Op, string) error {
			t.Error("a healthy store was polled")
			return nil
		})
		time.Sleep(time.Hour)
	})
}

type registry struct{ marker string }

func (r *registry) Marker(context.Context) (string, error) { return r.marker, nil }
func (r *registry) Propose(_ context.Context, name string) (string, error) {
	r.marker = cmp.Or(r.marker, name)
	return r.marker, nil
}

func (r *registry) Replace(_ context.Context, name string) error {
	r.marker = name
	return nil
}

func TestUnsharedStoreIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, shared, local := &registry{}, objstore.NewMemory(), objstore.NewMemory()
		a, b := open(t, objstore.Config{Backend: shared, Registry: r}), open(t, objstore.Config{Backend: local, Registry: r})
		is(t, put(a.Archive(), "x"), nil)
		is(t, put(b.Archive(), "y"), objstore.ErrNotShared)
		is(t, get(b.Archive(), "x"), objstore.ErrNotShared)
		wantState(t, b, objstore.Failing)

		is(t, shared.Delete(t.Context(), "_roundtable/markers/"+r.marker), nil) // as if unmounted
		time.Sleep(time.Minute)
		is(t, put(a.Archive(), "x"), objstore.ErrNotShared)
		is(t, objstore.PutBytes(t.Context(), shared, "_roundtable/markers/"+r.marker, nil), nil)
		is(t, put(a.Archive(), "x"), nil)
	})
}

func TestS3OptionsAndFailures(t *testing.T) {
	objstoretest.UseDummyCredentials(t)
	headers := make(chan http.Header, 1)
	var deleted atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch name := path.Base(r.URL.Path); name {
		case "export":
			w.Header().Set("X-Amz-Server-Side-Encryption", "aws:kms")
			headers <- r.Header
		case "other-key":
			w.Header().Set("X-Amz-Server-Side-Encryption", "AES256")
		case "ignored":
			deleted.Store(r.Method == http.MethodDelete)
		case "cut", "hung":
			w.Header().Set("Content-Length", "10")
			w.(http.Flusher).Flush()
			if name == "hung" {
				<-r.Context().Done()
			}
		case "proxy":
			http.NotFound(w, r)
		default:
			http.Error(w, "<Error><Code>"+name+"</Code></Error>", http.StatusForbidden)
		}
	}))
	defer server.Close()
	c := objstore.Config{URL: "s3://backups", Endpoint: server.URL, PathStyle: true, Buckets: []string{"data"}}
	b, err := open(t, c).Bucket("data", "", objstore.BucketOptions{Owner: "123456789012", SSEAlgorithm: "KMS", KMSKeyID: "alias/k"})
	is(t, err, nil)
	is(t, put(b, "export"), nil)
	if h := <-headers; h.Get("X-Amz-Server-Side-Encryption") != "aws:kms" || h.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id") != "alias/k" ||
		h.Get("X-Amz-Expected-Bucket-Owner") != "123456789012" || h.Get("Content-Md5") == "" {
		t.Errorf("sent %v", h)
	}
	for _, requested := range []string{"", "AES256", "KMS"} {
		if got := open(t, c).ReportedEncryption(requested); got != requested {
			t.Errorf("a request for %q is reported as %q", requested, got)
		}
	}
	is(t, put(b, "other-key"), objstore.ErrInvalid)
	is(t, put(b, "ignored"), objstore.ErrInvalid)
	if !deleted.Load() {
		t.Error("an object that the server did not encrypt remains")
	}
	is(t, get(b, "AccessDenied"), objstore.ErrDenied)
	for _, key := range []string{"cut", "proxy", "ExpiredToken"} {
		if err := get(b, key); err == nil || objstore.Permanent(err) || errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%s: got %v, want a temporary error", key, err)
		}
	}
	c.Timeout = 100 * time.Millisecond
	is(t, get(open(t, c).Archive(), "hung"), objstore.ErrTimeout)
}

func TestFolderRefusesEncryption(t *testing.T) {
	for _, c := range []struct {
		algorithm string
		pretend   bool
		want      error
	}{{"", false, nil}, {"AES256", false, objstore.ErrInvalid}, {"KMS", false, objstore.ErrInvalid}, {"AES256", true, nil}} {
		s := open(t, objstore.Config{URL: "file://" + t.TempDir(), Buckets: []string{"data"}, PretendEncryption: c.pretend})
		if _, err := s.Bucket("data", "", objstore.BucketOptions{SSEAlgorithm: c.algorithm}); !errors.Is(err, c.want) || (s.ReportedEncryption("") == "AES256") != c.pretend {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
