package integration

import (
	"bytes"
	"compress/gzip"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/storage/item"
)

type (
	exportInput       = dynamodb.ExportTableToPointInTimeInput
	exportDescription = types.ExportDescription
)

// exportFixture is a deployment, seen from one of its nodes.
type exportFixture struct {
	*processtest.Node
	t *testing.T
	d *processtest.Deployment
}

// runExport starts a deployment whose region "eu" has the table "orders", with PITR enabled.
func runExport(t *testing.T, o processtest.Options, test func(*testing.T, *exportFixture)) {
	t.Parallel()
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		f := &exportFixture{d.At("eu"), t, d}
		f.CreateTable("orders")
		f.enablePITR("orders")
		test(t, f)
	})
}

func (f *exportFixture) at(name string) *exportFixture { return &exportFixture{f.d.At(name), f.t, f.d} }

func (f *exportFixture) enablePITR(table string) {
	f.t.Helper()
	_, err := f.Backups().EnablePITR(f.t.Context(), table, 35)
	must.Succeed(f.t, err)
}

func (f *exportFixture) arn(table string) *string {
	return new("arn:aws:dynamodb:" + f.Region + ":000000000000:table/" + table)
}

// call sends a request as JSON, and returns the response's body.
func (f *exportFixture) call(operation, body string) string {
	f.t.Helper()
	r, err := http.NewRequestWithContext(f.t.Context(), http.MethodPost, f.URL, strings.NewReader(body))
	must.Succeed(f.t, err)
	r.Header.Set("Content-Type", "application/x-amz-json-1.0")
	r.Header.Set("X-Amz-Target", awsjson.TargetPrefix+operation)
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=key/20000101/"+f.Region+"/dynamodb/aws4_request, SignedHeaders=host, Signature=0")
	response, err := f.d.HTTP.Do(r)
	must.Succeed(f.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must.Succeed(f.t, err)
	return string(text)
}

// canonical returns an item's JSON as an export has it.
func (f *exportFixture) canonical(text string) string {
	f.t.Helper()
	it, err := awsjson.EncodeItem([]byte(text))
	must.Succeed(f.t, err)
	return string(awsjson.AppendItem(nil, it))
}

// put writes items that are given as JSON, and returns them in canonical form.
func (f *exportFixture) put(table string, items ...string) (written []string) {
	f.t.Helper()
	for _, text := range items {
		if response := f.call("PutItem", fmt.Sprintf(`{"TableName": %q, "Item": %s}`, table, text)); response != "{}" {
			f.t.Fatalf("PutItem: %s", response)
		}
		written = append(written, f.canonical(text))
	}
	return written
}

// putLarge writes incompressible items of exactly 400 KB.
func (f *exportFixture) putLarge(table string, count int) (written []string) {
	f.t.Helper()
	// If the first snapshot overlapped these writes, a plan would count them twice and make more tasks.
	time.Sleep(5 * time.Second)
	random, data := rand.NewChaCha8([32]byte{}), make([]byte, 400<<10-len("pk"+"large000"+"b"))
	for i := range count {
		_, _ = random.Read(data)
		written = append(written, f.put(table, fmt.Sprintf(`{"pk": {"S": "large%03d"}, "b": {"B": %q}}`, i, base64.StdEncoding.EncodeToString(data)))...)
	}
	return written
}

func (f *exportFixture) delete(table, key string) {
	f.t.Helper()
	_, err := f.Client.DeleteItem(f.t.Context(), &dynamodb.DeleteItemInput{TableName: &table, Key: processtest.Item{"pk": processtest.S(key)}})
	must.Succeed(f.t, err)
}

// try starts an export, by default of "orders" to the bucket "exports".
func (f *exportFixture) try(client *dynamodb.Client, in exportInput) (*exportDescription, error) {
	if in.TableArn == nil {
		in.TableArn = f.arn("orders")
	}
	if in.S3Bucket == nil {
		in.S3Bucket = new("exports")
	}
	out, err := client.ExportTableToPointInTime(f.t.Context(), &in)
	if err != nil {
		return nil, err
	}
	return out.ExportDescription, nil
}

func (f *exportFixture) start(in exportInput) *exportDescription {
	f.t.Helper()
	e, err := f.try(f.Client, in)
	must.Succeed(f.t, err)
	return e
}

func (f *exportFixture) describe(e *exportDescription) *exportDescription {
	f.t.Helper()
	out, err := f.Client.DescribeExport(f.t.Context(), &dynamodb.DescribeExportInput{ExportArn: e.ExportArn})
	must.Succeed(f.t, err)
	return out.ExportDescription
}

func jobID(e *exportDescription) string { return "export-" + path.Base(*e.ExportArn) }

// await returns an export's description once its job has ended.
func (f *exportFixture) await(e *exportDescription) *exportDescription {
	f.t.Helper()
	f.d.Await("the export", func() bool {
		j, err := f.Env().Jobs.Get(f.t.Context(), jobID(e))
		return err == nil && !j.Active()
	})
	return f.describe(e)
}

func (f *exportFixture) expectError(err error, want string) {
	f.t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		f.t.Errorf("got the error %v, want %q", err, want)
	}
}

func (f *exportFixture) object(key string) []byte {
	f.t.Helper()
	data, err := objstore.GetBytes(f.t.Context(), f.d.Store, key, 1<<30)
	must.Succeed(f.t, err)
	return data
}

func (f *exportFixture) keys(prefix string) (keys []string) {
	f.t.Helper()
	for o, err := range objstore.All(f.t.Context(), f.d.Store, prefix) {
		must.Succeed(f.t, err)
		keys = append(keys, o.Key)
	}
	return keys
}

// output is a completed export.
type output struct {
	*exportDescription
	summary format.Summary
	files   []format.DataFile
	// lines are the records of all files.
	lines []string
}

// read waits for an export, and checks its files against its manifests and description.
func (f *exportFixture) read(e *exportDescription) output {
	f.t.Helper()
	out := output{exportDescription: f.await(e)}
	if out.ExportStatus != types.ExportStatusCompleted {
		f.t.Fatalf("the export is %s: %s", out.ExportStatus, aws.ToString(out.FailureMessage))
	}
	bucket := *out.S3Bucket + "/"
	manifest := func(key string) []byte {
		text := f.object(bucket + key)
		if sum := f.object(bucket + strings.TrimSuffix(key, "json") + "checksum"); string(sum) != fmt.Sprintf("%x", md5.Sum(text)) {
			f.t.Errorf("the checksum of %s is wrong", key)
		}
		if sum := md5.Sum(text); string(f.object(bucket+strings.TrimSuffix(key, "json")+"md5")) != base64.StdEncoding.EncodeToString(sum[:]) {
			f.t.Errorf("the .md5 file of %s is wrong", key)
		}
		return text
	}
	var err error
	out.summary, err = format.ParseSummary(manifest(*out.ExportManifest))
	must.Succeed(f.t, err)
	out.files, err = format.ParseFiles(manifest(out.summary.ManifestFilesS3Key))
	must.Succeed(f.t, err)
	var named []string
	for _, file := range out.files {
		named = append(named, bucket+file.DataFileS3Key)
		out.lines = append(out.lines, f.readFile(bucket, file)...)
	}
	if stored := f.keys(path.Dir(named[0]) + "/" + path.Base(*e.ExportArn)); !slices.Equal(stored, named) {
		f.t.Errorf("the bucket has %v, and the manifest %v", stored, named)
	}
	if count := int64(len(out.lines)); count != *out.ItemCount || count != out.summary.ItemCount {
		f.t.Errorf("the files have %d items, the description %d and the summary %d", count, *out.ItemCount, out.summary.ItemCount)
	}
	return out
}

func (f *exportFixture) readFile(bucket string, file format.DataFile) []string {
	f.t.Helper()
	data := f.object(bucket + file.DataFileS3Key)
	r, err := gzip.NewReader(bytes.NewReader(data))
	must.Succeed(f.t, err)
	text, err := io.ReadAll(r)
	must.Succeed(f.t, err)
	lines := strings.Split(string(text), "\n")
	lines = lines[:len(lines)-1]
	sum := md5.Sum(data)
	if file.MD5Checksum != base64.StdEncoding.EncodeToString(sum[:]) || file.ETag != fmt.Sprintf("%x", sum) || file.ItemCount != int64(len(lines)) {
		f.t.Errorf("%+v does not describe its file of %d lines", file, len(lines))
	}
	return lines
}

// expectItems checks that a full export has exactly the given items.
func (f *exportFixture) expectItems(e *exportDescription, want []string) output {
	f.t.Helper()
	out := f.read(e)
	r, err := format.NewReader(strings.NewReader(strings.Join(out.lines, "\n")), format.Options{Format: format.Format(out.ExportFormat)})
	must.Succeed(f.t, err)
	defer r.Close()
	var got []string
	for range out.lines {
		var it item.Encoded
		it, err = r.Next()
		must.Succeed(f.t, err)
		got = append(got, string(awsjson.AppendItem(nil, it)))
	}
	f.expectLines(got, want)
	return out
}

func (f *exportFixture) expectLines(got, want []string) {
	f.t.Helper()
	got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	if !slices.Equal(got, want) {
		f.t.Errorf("got %d records, want %d:\n%.250s\n%.250s", len(got), len(want), got[:min(len(got), 10)], want[:min(len(want), 10)])
	}
}

// tick returns a time that is later than all earlier writes, and earlier than all later ones.
func tick() time.Time {
	time.Sleep(time.Second)
	defer time.Sleep(time.Second)
	return time.Now().Truncate(time.Millisecond)
}

func version(key string, v int) string { return fmt.Sprintf(`{"pk":{"S":%q},"v":{"N":"%d"}}`, key, v) }

func versions(count, v int) (items []string) {
	for i := range count {
		items = append(items, version(fmt.Sprint("item", i), v))
	}
	return items
}

func incremental(from time.Time, to *time.Time, view types.ExportViewType) exportInput {
	return exportInput{
		ExportType:                     types.ExportTypeIncrementalExport,
		IncrementalExportSpecification: &types.IncrementalExportSpecification{ExportFromTime: &from, ExportToTime: to, ExportViewType: view},
	}
}
