package integration

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/transfer/exports"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// list returns the ARNs of all pages, and the size of each page.
func (f *exportFixture) list(in dynamodb.ListExportsInput) (arns []string, sizes []int) {
	f.t.Helper()
	for pages := dynamodb.NewListExportsPaginator(f.Client, &in); pages.HasMorePages(); {
		page, err := pages.NextPage(f.t.Context())
		must.Succeed(f.t, err)
		for _, summary := range page.ExportSummaries {
			arns = append(arns, *summary.ExportArn)
		}
		sizes = append(sizes, len(page.ExportSummaries))
	}
	return arns, sizes
}

func TestRefusedRequestsChangeNothing(t *testing.T) {
	allow := func(c *process.Config) { c.ObjectStore.Buckets = []string{"exports", "shared/team"} }
	runExport(t, processtest.Options{Configure: allow}, func(t *testing.T, f *exportFixture) {
		f.CreateTable("plain")
		f.CreateTable("late")
		beforePITR := tick()
		f.enablePITR("late")
		now := tick()
		withTime := incremental(now, nil, "")
		withTime.ExportTime = &now
		const invalidTime, denied, invalid = "InvalidExportTimeException: ", "AccessDeniedException", "ValidationException"
		for _, tc := range []struct {
			in   exportInput
			want string
		}{
			{exportInput{TableArn: new("orders")}, "tableArn is not a valid ARN"},
			{exportInput{TableArn: f.arn("none")}, "TableNotFoundException: Table not found: " + *f.arn("none")},
			{exportInput{TableArn: f.arn("plain")}, "Point in time recovery is not enabled for table 'plain'"},
			{exportInput{ExportTime: new(now.Add(time.Hour))}, invalidTime + "Export Time is invalid"},
			{exportInput{ExportTime: new(time.Time{})}, invalidTime},
			{exportInput{ExportTime: new(now.AddDate(200_000, 0, 0))}, invalidTime},
			{exportInput{TableArn: f.arn("late"), ExportTime: &beforePITR}, invalidTime},
			{incremental(now.Add(-time.Hour), new(now.Add(time.Hour)), ""), "cannot be less than the table creation time"},
			{incremental(now, new(now.Add(time.Hour)), ""), "cannot be greater than the current time"},
			{incremental(now, nil, ""), "is less than 15 minutes"},
			{incremental(now, &beforePITR, ""), "is less than 15 minutes"},
			{incremental(now, nil, "OLD_IMAGE"), "exportViewType"},
			{withTime, "ExportTime cannot be used"},
			{exportInput{ExportType: "INCREMENTAL_EXPORT"}, "Incremental Export Specification expected"},
			{exportInput{IncrementalExportSpecification: &types.IncrementalExportSpecification{}}, "Export Type expected"},
			{exportInput{ExportType: "INCREMENTAL_EXPORT", IncrementalExportSpecification: &types.IncrementalExportSpecification{}}, "ExportFromTime must be provided"},
			{exportInput{ExportFormat: "CSV"}, "exportFormat"},
			{exportInput{S3SseKmsKeyId: new("key")}, "KMS Key Id is not supported for this encryption type"},
			{exportInput{S3SseAlgorithm: "KMS"}, "cannot encrypt with a KMS key"},
			{exportInput{S3BucketOwner: new("me")}, "s3BucketOwner"},

			{exportInput{S3Bucket: new("other")}, "not allowed by --object-store-buckets"},
			{exportInput{S3Bucket: new("shared")}, denied},
			{exportInput{S3Bucket: new("shared"), S3Prefix: new("team2")}, denied},
			{exportInput{S3Bucket: new("shared"), S3Prefix: new("team/..")}, invalid},
			{exportInput{S3Bucket: new("_roundtable"), S3Prefix: new("archive")}, invalid},
			{exportInput{S3Bucket: new("exports/x")}, invalid},
			{exportInput{S3Prefix: new("../_roundtable/archive")}, invalid},
			{exportInput{S3Prefix: new("_roundtable")}, "reserved for the backup archive"},
			{exportInput{S3Prefix: new("/absolute")}, invalid},
			{exportInput{S3Prefix: new(strings.Repeat("x", 1000))}, "S3Prefix cannot be used"},
		} {
			_, err := f.try(f.Client, tc.in)
			f.expectError(err, tc.want)
		}
		tick()
		arns, _ := f.list(dynamodb.ListExportsInput{})
		f.expectLines(arns, nil)
		f.expectLines(slices.DeleteFunc(f.keys(""), func(key string) bool { return strings.HasPrefix(key, "_roundtable/") }), nil)
		f.read(f.start(exportInput{S3Bucket: new("shared"), S3Prefix: new("team")}))
	})
}

func encryptingWithFolder(t *testing.T, plaintextExports bool) processtest.Options {
	store := objstore.Config{URL: "file://" + t.TempDir(), Buckets: []string{"*"}, PlaintextExports: plaintextExports}
	return processtest.Options{Configure: func(c *process.Config) { c.Node.Keys, c.ObjectStore = []seal.Key{{1}}, store }}
}

func TestEncryptingNodeRefusesAFolder(t *testing.T) {
	runExport(t, encryptingWithFolder(t, false), func(t *testing.T, f *exportFixture) {
		_, err := f.try(f.Client, exportInput{})
		f.expectError(err, "ValidationException")
		f.expectError(err, "--plaintext-exports")
		arns, _ := f.list(dynamodb.ListExportsInput{})
		f.expectLines(arns, nil)
	})
}

func TestEncryptingNodeExportsPlaintextIfAllowed(t *testing.T) {
	runExport(t, encryptingWithFolder(t, true), func(t *testing.T, f *exportFixture) {
		if e := f.await(f.start(exportInput{})); e.ExportStatus != types.ExportStatusCompleted {
			t.Errorf("the export is %s", e.ExportStatus)
		}
	})
}

func TestExportStaysInsideFolder(t *testing.T) {
	root, outside := t.TempDir(), t.TempDir()
	folder := func(c *process.Config) {
		c.ObjectStore = objstore.Config{URL: "file://" + root, Buckets: []string{"*"}}
	}
	runExport(t, processtest.Options{Configure: folder}, func(t *testing.T, f *exportFixture) {
		e := f.await(f.start(exportInput{}))
		_, err := os.Stat(filepath.Join(root, "exports", *e.ExportManifest))
		must.Succeed(f.t, err)
		must.Succeed(f.t, os.Symlink(outside, filepath.Join(root, "exports", "link")))
		// None of these can ever succeed, so they must not be retried.
		for _, prefix := range []string{"link", *e.ExportManifest, strings.Repeat("x", 300)} {
			if e := f.await(f.start(exportInput{S3Prefix: &prefix})); e.ExportStatus != types.ExportStatusFailed {
				t.Errorf("the export to %s is %s", prefix, e.ExportStatus)
			}
		}
		_, err = f.try(f.Client, exportInput{S3Prefix: new("../../" + filepath.Base(outside))})
		f.expectError(err, "ValidationException")
		if entries, err := os.ReadDir(outside); err != nil || len(entries) > 0 {
			t.Errorf("outside the folder: %v, %v", entries, err)
		}
	})
}

func TestExportWithoutJobFails(t *testing.T) {
	runExport(t, processtest.Options{}, func(t *testing.T, f *exportFixture) {
		// This is the record of a request whose node crashed before it submitted the job.
		e := exports.Export{ID: f.Env().NewID(), Started: time.Now(), Request: exports.Request{Table: "orders", TableARN: *f.arn("orders")}}
		record, err := json.Marshal(e)
		must.Succeed(f.t, err)
		must.Succeed(f.t, f.Env().System.Put(t.Context(), "exports", systable.Record{Key: e.ID, Value: record}))
		for _, want := range []types.ExportStatus{"IN_PROGRESS", "FAILED"} {
			if got := f.describe(&exportDescription{ExportArn: new(e.ARN())}).ExportStatus; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			time.Sleep(4 * time.Minute)
		}
	})
}

func TestExportTokensAndHistory(t *testing.T) {
	runExport(t, processtest.Options{}, func(t *testing.T, f *exportFixture) {
		in := exportInput{ClientToken: new("token")}
		racing := make([]*exportDescription, 4)
		var wg sync.WaitGroup
		for i := range racing {
			wg.Go(func() { racing[i] = f.start(in) })
		}
		wg.Wait()
		first := f.read(racing[0])
		for _, e := range append(racing, f.start(in)) {
			if *e.ExportArn != *first.ExportArn {
				t.Errorf("one token started %s and %s", *e.ExportArn, *first.ExportArn)
			}
		}
		_, err := f.try(f.Client, exportInput{ClientToken: in.ClientToken, S3Prefix: new("other")})
		f.expectError(err, "ExportConflictException")

		f.CreateTable("other")
		f.enablePITR("other")
		all := []string{*first.ExportArn}
		for _, table := range append(slices.Repeat([]string{"orders"}, 9), "other") {
			tick()
			all = slices.Insert(all, 0, *f.start(exportInput{TableArn: f.arn(table)}).ExportArn)
		}
		expect := func(in dynamodb.ListExportsInput, want []string, wantSizes ...int) {
			t.Helper()
			if got, sizes := f.list(in); !slices.Equal(got, want) || !slices.Equal(sizes, wantSizes) {
				t.Errorf("got %v in pages of %v, want %v in pages of %v", got, sizes, want, wantSizes)
			}
		}
		expect(dynamodb.ListExportsInput{}, all, 10, 1)
		expect(dynamodb.ListExportsInput{TableArn: f.arn("orders"), MaxResults: new(int32(5))}, all[1:], 5, 5)

		_, err = f.Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: new("orders")})
		must.Succeed(f.t, err)
		f.d.Await("the deletion", func() bool { return f.Record("orders") == nil })
		expect(dynamodb.ListExportsInput{TableArn: f.arn("orders")}, nil, 0)
		f.CreateTable("orders")
		expect(dynamodb.ListExportsInput{TableArn: f.arn("orders")}, nil, 0)
		expect(dynamodb.ListExportsInput{MaxResults: new(int32(25))}, all, 11)
		if e := f.start(in); *e.ExportArn != *first.ExportArn || f.describe(e).ExportStatus != types.ExportStatusCompleted {
			t.Errorf("after DeleteTable, the token gives %+v", *e)
		}
		for space, lifetime := range map[string]time.Duration{"exports": 90 * 24 * time.Hour, "exports/tables": 90 * 24 * time.Hour, "exports/tokens": 8 * time.Hour} {
			f.expectLifetime(space, lifetime)
		}
	})
}

// expectLifetime checks the expiry of recent records, since waiting for it would take too long.
func (f *exportFixture) expectLifetime(space string, want time.Duration) {
	records, err := f.Env().System.List(f.t.Context(), space, systable.Range{})
	must.Succeed(f.t, err)
	if len(records) == 0 {
		f.t.Errorf("%s has no records", space)
	}
	for _, r := range records {
		if left := time.Until(r.Expires); left > want+time.Second || left < want-10*time.Minute {
			f.t.Errorf("%s/%s expires in %v, want %v", space, r.Key, left, want)
		}
	}
}

func TestExportPermissions(t *testing.T) {
	const (
		actions = `{"Effect": "Allow", "Action": ["dynamodb:ExportTableToPointInTime", "dynamodb:*Export*"], "Resource": ["arn:aws:dynamodb:*:*:table/orders", "arn:aws:dynamodb:*:*:table/orders/export/*"]}`
		team    = `{"Effect": "Allow", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::exports/team/*"}`
	)
	var users []string
	for name, statements := range map[string]string{
		"key":       `{"Effect": "Allow", "Action": "*", "Resource": "*"}`,
		"no-bucket": actions,
		"no-table":  team,
		"team":      actions + "," + team + `, {"Effect": "Deny", "Action": "s3:*", "Resource": "arn:aws:s3:::exports/team/private/*"}`,
		"untagged":  actions + "," + team + `, {"Effect": "Deny", "Action": "dynamodb:Scan", "Resource": "*", "Condition": {"Null": {"aws:ResourceTag/public": true}}}`,
		"no-read":   actions + "," + team + `, {"Effect": "Deny", "Action": "dynamodb:Scan", "Resource": "*"}`,
	} {
		users = append(users, fmt.Sprintf(`%[1]q: {"AccessKeys": [{"AccessKeyId": %[1]q, "SecretAccessKey": "secret"}], "Policies": [{"Statement": [%s]}]}`, name, statements))
	}
	file := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(file, []byte(`{"Users": {`+strings.Join(users, ",")+`}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	runExport(t, processtest.Options{Configure: func(c *process.Config) { c.Credentials = file }}, func(t *testing.T, f *exportFixture) {
		for _, tc := range []struct{ user, prefix, want string }{
			{"team", "team", ""},
			{"team", "team/public", ""},
			{"team", "", "s3:PutObject on resource: arn:aws:s3:::exports/AWSDynamoDB/*"},
			{"team", "team2", "allows the s3:PutObject action"},
			{"team", "team/../other", "allows the s3:PutObject action"},
			{"team", "team/private", "explicit deny"},
			{"team", "team/./private", "explicit deny"},
			{"no-bucket", "team", "allows the s3:PutObject action"},
			{"no-table", "team", "allows the dynamodb:ExportTableToPointInTime action"},
			{"no-read", "team", "dynamodb:Scan"},
			{"untagged", "team", "dynamodb:Scan"},
		} {
			_, err := f.try(f.ClientAs(tc.user, "secret"), exportInput{S3Prefix: &tc.prefix})
			f.expectError(err, tc.want)
		}
		f.CreateTable("secret")
		f.enablePITR("secret")
		own, foreign := *f.start(exportInput{}).ExportArn, *f.start(exportInput{TableArn: f.arn("secret")}).ExportArn
		client := f.ClientAs("team", "secret")
		for arn, want := range map[string]string{
			own: "", foreign: "dynamodb:DescribeExport",
			strings.Replace(foreign, "/secret/", "/orders/", 1): "ExportNotFoundException",
			strings.Replace(own, ":eu:", ":us:", 1):             "ExportNotFoundException",
		} {
			_, err := client.DescribeExport(t.Context(), &dynamodb.DescribeExportInput{ExportArn: &arn})
			f.expectError(err, want)
		}
		for arn, want := range map[*string]string{f.arn("orders"): "", f.arn("secret"): "dynamodb:ListExports", nil: "dynamodb:ListExports"} {
			_, err := client.ListExports(t.Context(), &dynamodb.ListExportsInput{TableArn: arn})
			f.expectError(err, want)
		}
	})
}
