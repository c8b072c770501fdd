package objstore_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/objstore/objstoretest"
)

func TestUnmountedFolderIsNoticedAtOnce(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "mount")
	s := open(t, objstore.Config{URL: "file://" + dir, Registry: &registry{}})
	archive := s.Archive()
	is(t, put(archive, "x"), nil)

	is(t, os.Rename(dir, dir+".away"), nil)
	is(t, get(archive, "x"), objstore.ErrNotShared)
	is(t, put(archive, "y"), objstore.ErrNotShared)
	is(t, archive.Delete(t.Context(), "x"), objstore.ErrNotShared)
	_, err := archive.List(t.Context(), "", "", 1)
	is(t, err, objstore.ErrNotShared)
	wantState(t, s, objstore.Failing)

	is(t, os.Rename(dir+".away", dir), nil)
	is(t, get(archive, "x"), nil)
	unmount := func() { _ = os.Rename(dir, dir+".away") }
	is(t, archive.Put(t.Context(), "y", hookedBody{strings.NewReader("data"), unmount}), objstore.ErrNotShared)
}

type countingRegistry struct {
	registry
	lookups int
}

func (r *countingRegistry) Marker(ctx context.Context) (string, error) {
	r.lookups++
	return r.registry.Marker(ctx)
}

func TestReadsBeforeTheFirstWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, r := objstore.NewMemory(), &countingRegistry{}
		is(t, put(m, "data/x"), nil)
		b := bucket(t, open(t, objstore.Config{Backend: m, Registry: r, Buckets: []string{"data"}}), "data", "")
		for range 10 {
			is(t, get(b, "x"), nil)
		}
		if r.lookups != 1 {
			t.Errorf("ten reads looked up the marker %d times", r.lookups)
		}
		r.marker = "in-another-store"
		is(t, get(b, "missing"), objstore.ErrNotShared)
	})
}

type hookedBody struct {
	io.ReadSeeker
	onRead func()
}

func (b hookedBody) Read(p []byte) (int, error) {
	b.onRead()
	return b.ReadSeeker.Read(p)
}

func TestExpiredCallerDoesNotBlameTheStore(t *testing.T) {
	s := objstore.Over(objstore.NewMemory())
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	is(t, objstore.PutBytes(ctx, s.Archive(), "x", nil), context.DeadlineExceeded)
	wantState(t, s, objstore.Unused)
}

func TestRecoveryIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		failingKeys string
		failingFor  time.Duration
	}{
		"the probe fails too": {"", 0},
		"the probe succeeds":  {objstore.ArchivePrefix, 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := objstore.NewMemory()
				s := objstore.Over(m)
				go s.Run(t.Context())
				m.SetFault(func(_ context.Context, _ objstore.Op, key string) error {
					if strings.HasPrefix(key, c.failingKeys) {
						return syscall.ENOSPC
					}
					return nil
				})
				is(t, put(s.Archive(), "x"), syscall.ENOSPC)
				time.Sleep(time.Second)
				m.SetFault(nil)
				time.Sleep(c.failingFor)
				wantState(t, s, objstore.Failing)
				time.Sleep(c.failingFor + 5*time.Second)
				wantState(t, s, objstore.OK)
			})
		})
	}
}

func TestCredentialProcessOutputIsNotReported(t *testing.T) {
	objstoretest.UseDummyCredentials(t)
	file := filepath.Join(t.TempDir(), "config")
	is(t, os.WriteFile(file, []byte("[default]\ncredential_process = echo SecretAccessKey hunter2\n"), 0o600), nil)
	t.Setenv("AWS_CONFIG_FILE", file)
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	s := open(t, objstore.Config{URL: "s3://backups", Endpoint: server.URL, PathStyle: true})
	err := put(s.Archive(), "x")
	if err == nil {
		t.Fatal("the put succeeded without credentials")
	}
	for _, text := range []string{err.Error(), s.Health().Error} {
		if strings.Contains(text, "hunter2") || !strings.Contains(text, "credential_process") {
			t.Errorf("reported as %q", text)
		}
	}
}
