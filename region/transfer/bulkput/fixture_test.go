package bulkput_test

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const table = "orders"

type description = types.BulkOperationDescription

// fixture is a deployment with the table "orders", seen by a client of one node.
type fixture struct {
	*processtest.Deployment
	t    *testing.T
	node *processtest.Node
}

func run(t *testing.T, o processtest.Options, test func(*testing.T, *fixture), changes ...func(*dynamodb.CreateTableInput)) {
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		f := &fixture{d, t, d.At("eu")}
		f.node.CreateTable(table, changes...)
		test(t, f)
	})
}

// withIndex adds the GSI "index", whose key is the string "g".
func withIndex(in *dynamodb.CreateTableInput) {
	in.AttributeDefinitions = append(in.AttributeDefinitions, types.AttributeDefinition{AttributeName: aws.String("g"), AttributeType: "S"})
	in.GlobalSecondaryIndexes = []types.GlobalSecondaryIndex{{
		IndexName:  aws.String("index"),
		KeySchema:  []types.KeySchemaElement{{AttributeName: aws.String("g"), KeyType: types.KeyTypeHash}},
		Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
	}}
}

func withStream(in *dynamodb.CreateTableInput) {
	in.StreamSpecification = &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeKeysOnly}
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) expectError(err error, exception, message string) {
	f.t.Helper()
	e, ok := errors.AsType[smithy.APIError](err)
	if !ok || e.ErrorCode() != exception || !strings.Contains(e.ErrorMessage(), message) {
		f.t.Errorf("got %v, want %s: %s", err, exception, message)
	}
}

// put stores an input object.
func (f *fixture) put(name, content string) {
	f.t.Helper()
	f.must(objstore.PutBytes(f.t.Context(), f.Store, "data/in/"+name, []byte(content)))
}

// lines returns DynamoDB JSON for the keys from first up to, but excluding, end.
func lines(first, end int) string {
	var b strings.Builder
	for i := first; i < end; i++ {
		fmt.Fprintf(&b, `{"Item":{"pk":{"S":"k%d"},"g":{"S":"g%d"}}}`+"\n", i, i)
	}
	return b.String()
}

// request loads data/in/ into the table, and asks for both reports in data/out/.
func request() *dynamodb.StartBulkPutItemsInput {
	return &dynamodb.StartBulkPutItemsInput{
		TableName:             aws.String(table),
		InputS3Configuration:  &types.InputS3Configuration{S3Bucket: aws.String("data"), S3KeyPrefix: aws.String("in/"), InputFormat: "DYNAMODB_JSON"},
		OutputS3Configuration: &types.OutputS3Configuration{S3Bucket: aws.String("data"), S3KeyPrefix: aws.String("out"), OutputType: types.OutputTypeEnum("").Values()},
	}
}

// slowRequest has the lowest rate, so that a test can act while the operation runs.
func slowRequest() *dynamodb.StartBulkPutItemsInput {
	in := request()
	in.MaxWriteRequestUnits = aws.Int64(1024)
	return in
}

func (f *fixture) start(in *dynamodb.StartBulkPutItemsInput) *description {
	f.t.Helper()
	out, err := f.node.Client.StartBulkPutItems(f.t.Context(), in)
	f.must(err)
	return out.BulkOperationDescription
}

// await polls an operation until ok. It tolerates errors, since nodes may be restarting.
func (f *fixture) await(d *description, what string, ok func(*description) bool) *description {
	f.t.Helper()
	f.Await(what, func() bool {
		out, err := f.node.Client.DescribeBulkOperation(f.t.Context(), &dynamodb.DescribeBulkOperationInput{BulkOperationArn: d.BulkOperationArn})
		if err == nil {
			d = out.BulkOperationDescription
		}
		return err == nil && ok(d)
	})
	return d
}

// running starts a slow operation, and waits until it has written some items.
func (f *fixture) running() *description {
	f.t.Helper()
	d := f.await(f.start(slowRequest()), "some progress", func(d *description) bool { return d.ProcessedItemCount > 0 })
	if d.ProcessedInputBytes == nil || d.TotalInputBytes == nil || d.BulkOperationStatus != "IN_PROGRESS" {
		f.t.Fatalf("the operation is %s, with %v of %v bytes", d.BulkOperationStatus, d.ProcessedInputBytes, d.TotalInputBytes)
	}
	return d
}

func (f *fixture) end(d *description, status types.BulkOperationStatus) *description {
	f.t.Helper()
	d = f.await(d, "the operation to end", func(d *description) bool { return d.EndTime != nil })
	if d.BulkOperationStatus != status {
		f.t.Fatalf("the operation is %s, want %s: %s", d.BulkOperationStatus, status, aws.ToString(d.FailureMessage))
	}
	return d
}

// expect waits until an operation has processed all of its input.
func (f *fixture) expect(d *description, processed, failed int64) *description {
	f.t.Helper()
	status := types.BulkOperationStatusCompleted
	if failed > 0 {
		status = types.BulkOperationStatusCompletedWithErrors
	}
	d = f.end(d, status)
	if d.ProcessedItemCount != processed || d.FailedItemCount != failed || *d.ProcessedInputBytes != *d.TotalInputBytes || d.FailureCode != nil {
		f.t.Fatalf("processed %d items, %d failed, and %d of %d bytes; want %d and %d",
			d.ProcessedItemCount, d.FailedItemCount, *d.ProcessedInputBytes, *d.TotalInputBytes, processed, failed)
	}
	return d
}

// awaitJob waits until the operation's job, as roundtable jobs shows it, is ok.
func (f *fixture) awaitJob(d *description, what string, ok func(*job.Job) bool) {
	f.t.Helper()
	f.Await(what, func() bool {
		j, err := f.node.Env().Jobs.Get(f.t.Context(), "bulk-put-"+path.Base(*d.BulkOperationArn))
		return err == nil && ok(j)
	})
}

func (f *fixture) expectCount(want int) {
	f.t.Helper()
	if got := len(f.node.Scan(table)); got != want {
		f.t.Errorf("the table has %d items, want %d", got, want)
	}
}

// line is a line of a report or of the manifest.
type line struct {
	ItemLocation struct {
		InputSourceArn string
		ItemIndex      *int
	}
	ErrorMessages      []string
	NewImage, OldImage json.RawMessage

	InputSourceArn, FileProcessingStatus string
	ProcessedRanges                      [][2]int
}

// output returns the lines of an operation's output objects whose keys contain part.
func (f *fixture) output(d *description, part string) (all []line) {
	f.t.Helper()
	for o, err := range objstore.All(f.t.Context(), f.Store, "data/out/AWSDynamoDB/BulkOperation/000000000000:"+path.Base(*d.BulkOperationArn)) {
		if f.must(err); !strings.Contains(o.Key, part) {
			continue
		}
		data, err := objstore.GetBytes(f.t.Context(), f.Store, o.Key, o.Size)
		f.must(err)
		var text io.Reader = bytes.NewReader(data)
		if strings.HasSuffix(o.Key, ".json.gz") {
			text, err = gzip.NewReader(text)
			f.must(err)
		}
		for decoder := json.NewDecoder(text); decoder.More(); {
			var l line
			f.must(decoder.Decode(&l))
			all = append(all, l)
		}
	}
	return all
}

// manifest returns each object's status and ranges by its name.
func (f *fixture) manifest(d *description) map[string]string {
	f.t.Helper()
	objects := map[string]string{}
	for _, l := range f.output(d, "/manifest-files.json") {
		objects[strings.TrimPrefix(l.InputSourceArn, "arn:aws:s3:::data/in/")] = fmt.Sprint(l.FileProcessingStatus, " ", l.ProcessedRanges)
	}
	return objects
}
