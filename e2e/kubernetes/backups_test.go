package kubernetes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// testHost is the address of the Node in whose network namespace the tests run.
const testHost = "10.89.0.11"

// startS3 starts SeaweedFS where pods reach it, with the guide's bucket, and returns its endpoint.
func startS3(t *testing.T) string {
	t.Helper()
	dir, ports := t.TempDir(), harness.ClaimPorts(t)
	identities := filepath.Join(dir, "s3.json")
	writeFile(t, identities, fmt.Sprintf(`{"identities": [{"name": "test", "credentials": [{"accessKey": %q, "secretKey": %q}], "actions": ["Admin"]}]}`, accessKey, secretKey))
	args := []string{
		"-logtostderr", "server", "-dir=" + dir, "-ip=" + testHost, "-ip.bind=" + testHost, "-master.telemetry=false", "-master.peers=none",
		"-master.volumeSizeLimitMB=64", "-volume.max=100", "-volume.minFreeSpace=10MiB", "-filer", "-filer.localSocket=" + filepath.Join(dir, "filer.sock"),
		"-s3", "-s3.config=" + identities, "-s3.localSocket=" + filepath.Join(dir, "s3.sock"), "-s3.port.iceberg=0", "-s3.port=8333",
	}
	for _, server := range []string{"master", "volume", "filer", "s3"} {
		// Each of these ports also names a socket in /tmp, which is shared with the machine.
		port := ports.Next(t)
		args = append(args, fmt.Sprintf("-%s.port.grpc=%d", server, port))
		t.Cleanup(func() { _ = os.Remove(fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", server, port)) })
	}
	weed, err := local.Start("SeaweedFS", "", "weed", args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = weed.Kill() })

	endpoint := "http://" + testHost + ":8333"
	client := s3.New(s3.Options{
		Region: "us-east-1", BaseEndpoint: &endpoint, UsePathStyle: true,
		Credentials: credentials.NewStaticCredentialsProvider(accessKey, secretKey, ""),
	})
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	err = local.Until(ctx, "SeaweedFS to create the bucket", func(ctx context.Context) (bool, error) {
		_, err := client.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: aws.String("backups")})
		return err == nil, err
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, weed.Tail(20))
	}
	return endpoint
}

// enablePITR stands in for the guide's AWS CLI command.
func enablePITR(t *testing.T, r *local.Region, table string) {
	t.Helper()
	_, err := plain(r).UpdateContinuousBackups(t.Context(), &dynamodb.UpdateContinuousBackupsInput{
		TableName: &table, PointInTimeRecoverySpecification: &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: aws.Bool(true)},
	})
	if err != nil {
		t.Fatal(err)
	}
}
