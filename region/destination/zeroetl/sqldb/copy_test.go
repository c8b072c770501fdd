package sqldb

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/item"
)

func TestStagingParameters(t *testing.T) {
	const base, role = "redshift://u@db/dev?", "&iam_role=arn:aws:iam::123456789012:role/copy"
	for location, want := range map[string]string{"s3://lake": "s3://lake/", "s3://lake/a/b.c/": "s3://lake/a/b.c/", "s3://lake/a": "s3://lake/a/"} {
		e := must.Get(ParseEndpoint(base + "staging=" + location + role + "&staging_region=eu-west-1"))
		if got := e.bucket.url(e.bucket.prefix); got != want || e.url != "postgres://u@db:5439/dev?sslmode=verify-full" {
			t.Errorf("%s: got %s and %s", location, got, e.url)
		}
	}
	for _, text := range []string{
		"postgres://u@db/d?staging=s3://secret" + role, base + "staging=s3://secret", base + role[1:], base + "staging=secret" + role,
		base + "staging=s3://lake/secret'" + role, base + "staging=s3://lake/../secret" + role, base + "staging=s3://lake" + role + "secret'",
		base + "staging=s3://lake" + role + "&staging_region=secret'", base + "staging=s3://lake" + role + "&staging_endpoint=secret",
	} {
		if _, err := ParseEndpoint(text); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func stagedFiles(t *testing.T, b *Bucket) []objstore.Object {
	return must.Get(b.store.List(t.Context(), "", "", 100))
}

func TestFilesAreBoundedAndDiscarded(t *testing.T) {
	ctx, b := t.Context(), &Bucket{store: objstore.NewMemory(), name: "lake"}
	c := &Conn{dialect: redshift, table: tableWith(item.S, item.N), bucket: b}
	noise := make([]byte, 45_000)
	_, _ = rand.Read(noise)
	large := put(`{"pk":{"S":"a"},"sk":{"N":"1"},"v":{"B":"` + base64.StdEncoding.EncodeToString(noise) + `"}}`)
	failure := errors.New("the archive is unreadable")
	for _, last := range []error{nil, failure} {
		s, err := c.prepare(ctx, func(yield func(Change, error) bool) {
			for range 100 {
				yield(large, nil)
			}
			yield(large, last)
		}, true, copyFromRows)
		files := stagedFiles(t, b)
		if err != last || last == nil && len(files) != 3 || files[0].Size < fileBytes || files[0].Size > fileBytes+1<<20 {
			t.Errorf("staged %v, %v", files, err)
		}
		if s.discard(ctx); len(stagedFiles(t, b)) > 0 {
			t.Errorf("left %v", stagedFiles(t, b))
		}
	}
}

func TestSweepKeepsYoungAndForeignFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, b := t.Context(), &Bucket{store: objstore.NewMemory()}
		for _, key := range []string{"roundtable_iowner/old", "roundtable_iowner2/foreign", "roundtable_iowner/young"} {
			time.Sleep(time.Hour)
			must.Get(0, objstore.PutBytes(ctx, b.store, key, nil))
		}
		for i, minAge := range []time.Duration{time.Hour, 0} {
			must.Get(0, b.Sweep(ctx, tableWith(item.S, item.N), minAge))
			if files := stagedFiles(t, b); len(files) != 2-i || files[1-i].Key != "roundtable_iowner2/foreign" {
				t.Errorf("with the age %v: %v", minAge, files)
			}
		}
	})
}
