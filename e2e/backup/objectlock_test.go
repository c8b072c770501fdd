package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// testObjectLock deletes a backup and retires a key in a bucket that retains every version.
func testObjectLock(t *testing.T, endpoint string) {
	ctx, admin, bucket := t.Context(), s3Admin(endpoint), new("locked")
	_, err := admin.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: bucket, ObjectLockEnabledForBucket: new(true)})
	must.Succeed(t, err)
	_, err = admin.PutObjectLockConfiguration(ctx, &s3.PutObjectLockConfigurationInput{Bucket: bucket, ObjectLockConfiguration: &types.ObjectLockConfiguration{
		ObjectLockEnabled: types.ObjectLockEnabledEnabled,
		Rule:              &types.ObjectLockRule{DefaultRetention: &types.DefaultRetention{Mode: types.ObjectLockRetentionModeGovernance, Days: new(int32(1))}},
	}})
	must.Succeed(t, err)
	stores, err := objstore.Open(objstore.Config{URL: "s3://locked/test", Endpoint: endpoint, PathStyle: true})
	must.Succeed(t, err)
	defer stores.Close()
	old, next := seal.Key{1}, seal.Key{2}
	a := archive.New(archive.Config{Store: stores.Archive(), Keys: []seal.Key{next, old}})
	dir := archive.Dir{Region: "eu", RegionID: "r", TableID: "t", Name: "backup-1"}
	must.Succeed(t, a.WriteManifest(ctx, &archive.Manifest{Dir: dir, Schemas: []archive.Schema{{}}}))

	must.Succeed(t, a.Delete(ctx, dir))
	listed, err := a.List(ctx, archive.Dir{})
	must.Succeed(t, err)
	kept, err := stores.ArchiveVersions(ctx, "manifests/")
	if must.Succeed(t, err); len(listed) != 0 || len(kept) != 1 {
		t.Errorf("after the deletion, %v are listed and %v kept", listed, kept)
	}

	keyFile := filepath.Join(t.TempDir(), "key")
	must.Succeed(t, os.WriteFile(keyFile, fmt.Appendf(nil, "%x\n", next[:]), 0o600))
	retire := func(want string) string {
		t.Helper()
		p := harness.Run(t, "retire", "backup", "keys", "retire", old.ID(), "--encryption-key-file", keyFile,
			"--object-store", "s3://locked/test", "--object-store-endpoint", endpoint, "--object-store-path-style")
		err := p.Wait(ctx)
		out := p.Output()
		if err == nil || !strings.Contains(out, want) {
			t.Fatalf("want a failure with %q, got %v: %s", want, err, out)
		}
		return out
	}
	named := regexp.MustCompile(`--key (\S+) --version-id (\S+)`).FindStringSubmatch(retire("--version-id"))
	erase := &s3.DeleteObjectInput{Bucket: bucket, Key: &named[1], VersionId: &named[2]}
	if _, err := admin.DeleteObject(ctx, erase); err == nil {
		t.Fatal("the version is not locked")
	}
	retire("still opens")
	erase.BypassGovernanceRetention = new(true) // stands for the end of the retention
	_, err = admin.DeleteObject(ctx, erase)
	must.Succeed(t, err)
	retire("opens no backups")
}
