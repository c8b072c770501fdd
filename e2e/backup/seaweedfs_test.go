package backup

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/objstore/objstoretest"
)

func TestSeaweedFS(t *testing.T) {
	t.Parallel()
	endpoint := startSeaweedFS(t)
	t.Run("contract", func(t *testing.T) {
		stores, err := objstore.Open(objstore.Config{URL: "s3://" + archiveBucket + "/contract", Endpoint: endpoint, PathStyle: true})
		must.Succeed(t, err)
		objstoretest.Contract(t, stores.Archive())
	})
	t.Run("object lock", func(t *testing.T) { testObjectLock(t, endpoint) })
	t.Run("region", func(t *testing.T) {
		r := harness.Start(t, local.Options{Args: s3Flags(endpoint)}).Regions[0]
		c, items := newClient(t, r), randomItems(300, 2000)
		c.create("orders", nil)
		c.enablePITR("orders")
		c.put("orders", items)
		before := quietSecond()

		c.backUpAndRestore("orders", items)
		c.exportAndImport("orders", types.ExportFormatDynamodbJson, items)
		c.exportAndImport("orders", types.ExportFormatIon, items)
		c.change("orders")
		c.startRestoreAt("orders", before, "earlier")
		c.expect("earlier", items)
		awaitHealthy(t, r)
	})
}

func findWeed(t *testing.T) string {
	for _, name := range []string{"weed", "../../.roundtable/seaweedfs/bin/weed"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	harness.Missing(t, "SeaweedFS is not installed: run e2e/backup/setup.sh, which needs a conda client, or put weed on PATH")
	return ""
}

// startSeaweedFS starts a server on loopback that checks signatures, and creates the buckets.
func startSeaweedFS(t *testing.T) (endpoint string) {
	weed, dir, ports := findWeed(t), t.TempDir(), harness.ClaimPorts(t)
	identities := filepath.Join(dir, "s3.json")
	must.Succeed(t, os.WriteFile(identities, fmt.Appendf(nil,
		`{"identities": [{"name": "test", "credentials": [{"accessKey": %q, "secretKey": %q}], "actions": ["Admin"]}]}`,
		objstoretest.AccessKey, objstoretest.SecretKey), 0o600))
	s3Port := ports.Next(t)
	args := []string{
		"-logtostderr", "server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
		"-master.telemetry=false", "-master.peers=none", "-master.electionTimeout=100ms",
		"-master.volumeSizeLimitMB=64", "-volume.max=100", "-volume.minFreeSpace=10MiB",
		"-filer", "-filer.localSocket=" + filepath.Join(dir, "filer.sock"),
		"-s3", "-s3.config=" + identities, "-s3.localSocket=" + filepath.Join(dir, "s3.sock"), "-s3.port.iceberg=0", fmt.Sprint("-s3.port=", s3Port),
	}
	for _, server := range []string{"master", "volume", "filer"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", server, ports.Next(t)))
	}
	for _, server := range []string{"master", "volume", "filer", "s3"} {
		port := ports.Next(t)
		args = append(args, fmt.Sprintf("-%s.port.grpc=%d", server, port))
		t.Cleanup(func() { _ = os.Remove(fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", server, port)) }) // no flag moves it
	}
	p, err := local.Start("SeaweedFS", "", weed, args...)
	must.Succeed(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the last lines of SeaweedFS:\n%s", p.Tail(20))
		}
		must.Succeed(t, p.Kill())
	})

	endpoint = fmt.Sprint("http://127.0.0.1:", s3Port)
	admin := s3Admin(endpoint)
	for _, bucket := range []string{archiveBucket, exportBucket} {
		await(t, "SeaweedFS to create "+bucket, func(ctx context.Context) (bool, error) {
			_, err := admin.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &bucket})
			return err == nil, err
		})
		await(t, "SeaweedFS to accept objects", func(ctx context.Context) (bool, error) {
			_, err := admin.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: aws.String("ready"), Body: strings.NewReader("ready")})
			return err == nil, err
		})
	}
	return endpoint
}

func s3Admin(endpoint string) *s3.Client {
	return s3.New(s3.Options{
		Region: "us-east-1", BaseEndpoint: &endpoint, UsePathStyle: true, RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider(objstoretest.AccessKey, objstoretest.SecretKey, ""),
	})
}
