package integration

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const bucket = "data"

type importDescription = types.ImportTableDescription

// importFixture is a deployment, seen by a client of one node.
type importFixture struct {
	*processtest.Deployment
	t    *testing.T
	node *processtest.Node
}

func runImport(t *testing.T, o processtest.Options, test func(*testing.T, *importFixture)) {
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) { test(t, &importFixture{d, t, d.At("eu")}) })
}

func (f *importFixture) put(key, content string) {
	f.t.Helper()
	must.Succeed(f.t, objstore.PutBytes(f.t.Context(), f.Store, bucket+"/"+key, []byte(content)))
}

func compress(c types.InputCompressionType, text string) string {
	var b bytes.Buffer
	switch c {
	case types.InputCompressionTypeGzip:
		w := gzip.NewWriter(&b)
		w.Write([]byte(text))
		w.Close()
	case types.InputCompressionTypeZstd:
		w, _ := zstd.NewWriter(&b, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
		w.Write([]byte(text))
		w.Close()
	default:
		return text
	}
	return b.String()
}

// lines returns DynamoDB JSON for the keys from first up to, but excluding, end.
func lines(first, end int) string {
	var b strings.Builder
	for i := first; i < end; i++ {
		fmt.Fprintf(&b, `{"Item":{"pk":{"S":"k%d"}}}`+"\n", i)
	}
	return b.String()
}

// importRequest imports the DynamoDB JSON under "<table>/" into a table with the string key "pk".
func importRequest(table string) *dynamodb.ImportTableInput {
	return &dynamodb.ImportTableInput{
		InputFormat:    types.InputFormatDynamodbJson,
		S3BucketSource: &types.S3BucketSource{S3Bucket: aws.String(bucket), S3KeyPrefix: aws.String(table + "/")},
		TableCreationParameters: &types.TableCreationParameters{
			TableName: &table, BillingMode: types.BillingModePayPerRequest,
			AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("pk"), AttributeType: types.ScalarAttributeTypeS}},
			KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("pk"), KeyType: types.KeyTypeHash}},
		},
	}
}

// withIndex adds the GSI "index", whose key is the attribute "g".
func withIndex(in *dynamodb.ImportTableInput, kind types.ScalarAttributeType) *dynamodb.ImportTableInput {
	p := in.TableCreationParameters
	p.AttributeDefinitions = append(p.AttributeDefinitions, types.AttributeDefinition{AttributeName: aws.String("g"), AttributeType: kind})
	p.GlobalSecondaryIndexes = []types.GlobalSecondaryIndex{{
		IndexName:  aws.String("index"),
		KeySchema:  []types.KeySchemaElement{{AttributeName: aws.String("g"), KeyType: types.KeyTypeHash}},
		Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
	}}
	return in
}

func (f *importFixture) start(in *dynamodb.ImportTableInput) *importDescription {
	f.t.Helper()
	out, err := f.node.Client.ImportTable(f.t.Context(), in)
	must.Succeed(f.t, err)
	return out.ImportTableDescription
}

// await polls an import until ok. It tolerates errors, since nodes may be restarting.
func (f *importFixture) await(d *importDescription, what string, ok func(*importDescription) bool) *importDescription {
	f.t.Helper()
	f.Await(what, func() bool {
		out, err := f.node.Client.DescribeImport(f.t.Context(), &dynamodb.DescribeImportInput{ImportArn: d.ImportArn})
		if err == nil {
			d = out.ImportTableDescription
		}
		return err == nil && ok(d)
	})
	return d
}

func (f *importFixture) end(d *importDescription) *importDescription {
	f.t.Helper()
	return f.await(d, "the import to end", func(d *importDescription) bool { return d.EndTime != nil })
}

// expect waits for an import and checks its outcome. An empty code means COMPLETED.
func (f *importFixture) expect(d *importDescription, code string, imported, invalid int64) *importDescription {
	f.t.Helper()
	d = f.end(d)
	status := types.ImportStatusFailed
	if code == "" {
		status = types.ImportStatusCompleted
	}
	if d.ImportStatus != status || aws.ToString(d.FailureCode) != code || d.ImportedItemCount != imported || d.ErrorCount != invalid || d.ProcessedItemCount != imported+invalid {
		f.t.Fatalf("%s: %s %q with %d imported, %d errors and %d processed; want %s %q, %d and %d\n%s", *d.TableArn, d.ImportStatus, aws.ToString(d.FailureCode),
			d.ImportedItemCount, d.ErrorCount, d.ProcessedItemCount, status, code, imported, invalid, aws.ToString(d.FailureMessage))
	}
	return d
}

// expectAborted checks that an import fails and leaves no table.
func (f *importFixture) expectAborted(d *importDescription, code, message string) {
	f.t.Helper()
	d = f.end(d)
	if d.ImportStatus != types.ImportStatusFailed || aws.ToString(d.FailureCode) != code || !strings.Contains(aws.ToString(d.FailureMessage), message) {
		f.t.Errorf("%s %s: %s; want %s: %s", d.ImportStatus, aws.ToString(d.FailureCode), aws.ToString(d.FailureMessage), code, message)
	}
	if f.node.Record(*d.TableCreationParameters.TableName) != nil {
		f.t.Errorf("%s exists", *d.TableArn)
	}
}

func (f *importFixture) expectError(err error, exception, message string) {
	f.t.Helper()
	e, ok := errors.AsType[smithy.APIError](err)
	if !ok || e.ErrorCode() != exception || !strings.Contains(e.ErrorMessage(), message) {
		f.t.Errorf("got %v, want %s: %s", err, exception, message)
	}
}

// expectCount counts the items of a table or, if index is not nil, of its index.
func (f *importFixture) expectCount(table string, index *string, want int) {
	f.t.Helper()
	in := &dynamodb.ScanInput{TableName: &table, IndexName: index, Select: types.SelectCount, ConsistentRead: aws.Bool(index == nil)}
	count := 0
	for pages := dynamodb.NewScanPaginator(f.node.Client, in); pages.HasMorePages(); {
		page, err := pages.NextPage(f.t.Context())
		must.Succeed(f.t, err)
		count += int(page.Count)
	}
	if count != want {
		f.t.Errorf("%s has %d items, want %d", table, count, want)
	}
}

// call sends a request that the SDK would refuse or could not express.
func (f *importFixture) call(operation, body string) (status int, response string) {
	f.t.Helper()
	endpoint := dynamo.Endpoint{URL: f.node.URL, Region: f.node.Region, Client: f.HTTP, Credentials: aws.Credentials{AccessKeyID: "key", SecretAccessKey: "secret"}}
	status, reply, err := endpoint.Call(f.t.Context(), awsjson.TargetPrefix+operation, body)
	must.Succeed(f.t, err)
	return status, string(reply)
}
