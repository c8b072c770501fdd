package objstore

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestFolderResumesOnlyTheSameFile(t *testing.T) {
	f, v := newFolder(t.TempDir()), new(version)
	ctx := context.WithValue(t.Context(), versionKey{}, v)
	must.Succeed(t, PutBytes(ctx, f, "b/x", []byte("old")))
	must.Succeed(t, os.Chtimes(f.dir+"/b/x", time.Time{}, time.Now().Add(-time.Hour)))
	must.Succeed(t, must.Get(f.Get(ctx, "b/x", 0, -1)).Close())
	v.fixed = true
	must.Succeed(t, must.Get(f.Get(ctx, "b/x", 1, -1)).Close())
	must.Succeed(t, PutBytes(ctx, f, "b/x", []byte("new")))
	if _, err := f.Get(ctx, "b/x", 1, -1); !errors.Is(err, ErrReplaced) {
		t.Errorf("resuming a replaced file: %v", err)
	}
}
