package bulkput_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func (f *fixture) value(key string) string {
	f.t.Helper()
	out, err := f.node.Client.GetItem(f.t.Context(), &dynamodb.GetItemInput{TableName: aws.String(table), Key: processtest.Item{"pk": processtest.S(key)}, ConsistentRead: aws.Bool(true)})
	f.must(err)
	if v, ok := out.Item["v"].(*types.AttributeValueMemberS); ok {
		return v.Value
	}
	return ""
}

// streamRecords counts the records of the table's stream.
func (f *fixture) streamRecords() (count int) {
	f.t.Helper()
	o, ctx := f.node.Client.Options(), f.t.Context()
	client := dynamodbstreams.New(dynamodbstreams.Options{Region: o.Region, BaseEndpoint: &f.node.URL, Credentials: o.Credentials, HTTPClient: f.HTTP})
	described, err := f.node.Client.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: aws.String(table)})
	f.must(err)
	arn := described.Table.LatestStreamArn
	stream, err := client.DescribeStream(ctx, &dynamodbstreams.DescribeStreamInput{StreamArn: arn})
	f.must(err)
	for _, shard := range stream.StreamDescription.Shards {
		first, err := client.GetShardIterator(ctx, &dynamodbstreams.GetShardIteratorInput{StreamArn: arn, ShardId: shard.ShardId, ShardIteratorType: "TRIM_HORIZON"})
		f.must(err)
		for next := first.ShardIterator; next != nil; {
			page, err := client.GetRecords(ctx, &dynamodbstreams.GetRecordsInput{ShardIterator: next})
			if f.must(err); len(page.Records) == 0 {
				break
			}
			count, next = count+len(page.Records), page.NextShardIterator
		}
	}
	return count
}

func TestIndexesStreamsAndBackupsSeeTheWrites(t *testing.T) {
	run(t, processtest.Options{}, func(t *testing.T, f *fixture) {
		ctx, client := t.Context(), f.node.Client
		_, err := f.node.Backups().EnablePITR(ctx, table, 1)
		f.must(err)
		time.Sleep(10 * time.Second) // the first snapshot is of the empty table
		f.put("1", lines(0, 400))
		f.put("2", lines(400, 600))
		f.put("empty", "")
		d := f.start(request())
		f.must(dynamodb.NewBulkOperationCompletedWaiter(client).Wait(ctx, &dynamodb.DescribeBulkOperationInput{BulkOperationArn: d.BulkOperationArn}, time.Hour))
		d = f.expect(d, 600, 0)

		const size = 600 * 1024
		if u := d.BulkOperationUsage[0]; *u.Table.BulkPutBytes != size || *u.GlobalSecondaryIndexes["index"].BulkPutBytes != size || *u.BulkPutBytes != 2*size {
			t.Errorf("%d bytes were used, %d of them by the table", *u.BulkPutBytes, *u.Table.BulkPutBytes)
		}
		want := map[string]string{"1": "FULLY_PROCESSED [[0 399]]", "2": "FULLY_PROCESSED [[0 199]]", "empty": "FULLY_PROCESSED []"}
		if diff := cmp.Diff(want, f.manifest(d)); diff != "" || len(f.output(d, "/output/")) > 0 {
			t.Errorf("there are reports, or the manifest differs:\n%s", diff)
		}
		f.Await("the index", func() bool {
			out, err := client.Scan(ctx, &dynamodb.ScanInput{TableName: aws.String(table), IndexName: aws.String("index")})
			return err == nil && out.Count == 600
		})
		if got := f.streamRecords(); got != 600 {
			t.Errorf("the stream has %d records", got)
		}
		_, err = client.RestoreTableToPointInTime(ctx, &dynamodb.RestoreTableToPointInTimeInput{
			SourceTableName: aws.String(table), TargetTableName: aws.String("copy"), UseLatestRestorableTime: aws.Bool(true),
		})
		f.must(err)
		f.node.AwaitActive("copy")
		if got := len(f.node.Scan("copy")); got != 600 {
			t.Errorf("the restored table has %d items", got)
		}
	}, withIndex, withStream)
}

func TestRejectedItemsAreReported(t *testing.T) {
	invalid := []struct{ record, reason string }{
		{`{"Item":{"v":{"S":"x"}}}`, "Missing the key pk"},
		{`{"Item":{"pk":{"N":"1"}}}`, "Type mismatch for key pk"},
		{`{"Item":{"pk":{"S":"a"},"g":{"N":"1"}}}`, "Type mismatch for Index Key"},
		{`{"Item":{"pk":{"S":"a"},"v":{"S":"` + strings.Repeat("x", 400<<10) + `"}}}`, "line 7: Item size"},
		{`not JSON`, "expected DynamoDB JSON"},
		{`{"Item":{"pk":{"S":"a"}},"ConditionExpression":"v = :missing"}`, ":missing"},
		{`{"Item":{"pk":{"S":"a"}},"ExpressionAttributeNames":{"#v":"v"}}`, "only be specified when using expressions"},
		{`{"Item":{"pk":{"S":"a"}},"ConditionExpression":5}`, "expected"},
		{`{"Item":{"pk":{"S":"a"}},"ConditionExpression":"v = w","ConditionExpression":"v <> w"}`, "unexpected member"},
		{`{"Item":{"pk":{"S":"a"}},"UpdateExpression":"REMOVE v"}`, "unexpected member"},
		{"{\"Item\":{\"pk\":{\"S\":\"th\xe9\"}}}", "line 21: the text is not valid UTF-8"},
	}
	run(t, processtest.Options{}, func(t *testing.T, f *fixture) {
		var text strings.Builder
		for i, c := range invalid {
			text.WriteString(c.record + "\n" + lines(i, i+1))
		}
		f.put("1", text.String())
		d := f.expect(f.start(request()), 22, 11)
		f.expectCount(11)
		reported := f.output(d, "-0/output/errors/output-")
		if len(reported) != 11 {
			t.Fatalf("%d errors were reported", len(reported))
		}
		for i, c := range invalid {
			if at := reported[i].ItemLocation; at.InputSourceArn != "arn:aws:s3:::data/in/1" || *at.ItemIndex != 2*i || !strings.Contains(reported[i].ErrorMessages[0], c.reason) {
				t.Errorf("%.80s: item %d of %s: %s", c.record, *at.ItemIndex, at.InputSourceArn, reported[i].ErrorMessages)
			}
		}
		if string(reported[0].NewImage) != `{"Item":{"v":{"S":"x"}}}` {
			t.Errorf("the first report is of %s", reported[0].NewImage)
		}
		if diff := cmp.Diff(map[string]string{"1": "FULLY_PROCESSED [[0 21]]"}, f.manifest(d)); diff != "" {
			t.Error(diff)
		}
	}, withIndex)
}

func TestUnreadInputFailsTheOperation(t *testing.T) {
	run(t, processtest.Options{}, func(t *testing.T, f *fixture) {
		f.put("1", lines(0, 3)+`{"Items":[secret]}`+"\n"+lines(3, 100))
		f.put("2", lines(100, 102)+`{"Item":{"pk":`)
		f.put("3", lines(200, 205))
		d := f.start(request())
		waiter := dynamodb.NewBulkOperationCompletedWaiter(f.node.Client)
		if err := waiter.Wait(t.Context(), &dynamodb.DescribeBulkOperationInput{BulkOperationArn: d.BulkOperationArn}, time.Hour); err == nil {
			t.Error("the waiter reports success")
		}
		d = f.end(d, types.BulkOperationStatusFailed)
		const message = "2 objects could not be read to their end. Reading of in/1 stopped after 3 records: line 4: expected an item"
		if *d.FailureCode != "ItemValidationError" || *d.FailureMessage != message || *d.ProcessedInputBytes > *d.TotalInputBytes/2 {
			t.Errorf("%s: %s, after %d of %d bytes", *d.FailureCode, *d.FailureMessage, *d.ProcessedInputBytes, *d.TotalInputBytes)
		}
		f.expectCount(10)
		f.awaitJob(d, "a failed, incomplete job", func(j *job.Job) bool { return j.State == job.Failed && j.Fraction() < 0.5 })
		want := map[string]string{"1": "PARTIALLY_PROCESSED [[0 2]]", "2": "PARTIALLY_PROCESSED [[0 1]]", "3": "FULLY_PROCESSED [[0 4]]"}
		if diff := cmp.Diff(want, f.manifest(d)); diff != "" {
			t.Error(diff)
		}
		reported := f.output(d, "/errors/")
		if len(reported) != 2 || reported[0].ItemLocation.ItemIndex != nil ||
			!strings.Contains(reported[0].ErrorMessages[0], "secret") || !strings.Contains(reported[1].ErrorMessages[0], "truncated") {
			t.Errorf("reported %+v", reported)
		}
		f.put("1", "")
		f.put("2", "")
		f.expect(f.start(request()), 5, 0) // the table is not left locked
	})
}

func TestMalformedVectorIsRejected(t *testing.T) {
	withVectors := func(in *dynamodb.CreateTableInput) {
		in.VectorIndexes = []types.VectorIndex{{
			IndexName: aws.String("near"), VectorAttribute: &types.VectorAttributeDefinition{AttributeName: aws.String("e")},
			Dimensions: aws.Int64(2), DistanceFunction: "EUCLIDEAN", Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
		}}
	}
	run(t, processtest.Options{}, func(t *testing.T, f *fixture) {
		f.put("1", `{"Item":{"pk":{"S":"a"},"e":{"L":[{"N":"1"},{"N":"2"}]}}}`+"\n"+`{"Item":{"pk":{"S":"b"},"e":{"L":[{"N":"1"}]}}}`)
		d := f.expect(f.start(request()), 2, 1)
		f.expectCount(1)
		if reported := f.output(d, "/errors/"); len(reported) != 1 || *reported[0].ItemLocation.ItemIndex != 1 {
			t.Errorf("reported %+v", reported)
		}
		if aws.ToInt64(d.BulkOperationUsage[0].VectorIndexes["near"].BulkPutVectorBytes) == 0 {
			t.Error("the usage lacks the vector index")
		}
	}, withVectors)
}

func TestConditionsInAllFormats(t *testing.T) {
	records := map[types.BulkOperationInputFormat]string{
		"DYNAMODB_JSON": `{"Item":{"pk":{"S":"a"},"v":{"S":"1"}}}
			{"Item":{"pk":{"S":"a"},"v":{"S":"2"}},"ConditionExpression":"#v = :v","ExpressionAttributeNames":{"#v":"v"},"ExpressionAttributeValues":{":v":{"S":"1"}}}
			{"ConditionExpression":"attribute_not_exists(pk)","Item":{"pk":{"S":"a"},"v":{"S":"3"}}}
			{"Item":{"pk":{"S":"a"}},"ConditionExpression":"#v = v","ExpressionAttributeNames":{"#v":1}}`,
		"ION": `$ion_1_0 {Item:{pk:"a",v:"1"}}
			{Item:{pk:"a",v:"2"},ConditionExpression:"#v = :v",ExpressionAttributeNames:{"#v":"v"},ExpressionAttributeValues:{":v":"1"}}
			{ConditionExpression:"attribute_not_exists(pk)",Item:{pk:"a",v:"3"}}
			{Item:{pk:"a"},ConditionExpression:"#v = v",ExpressionAttributeNames:{"#v":1}}`,
	}
	run(t, processtest.Options{}, func(t *testing.T, f *fixture) {
		for format, text := range records {
			var gzipped bytes.Buffer
			w := gzip.NewWriter(&gzipped)
			fmt.Fprint(w, text)
			f.must(w.Close())
			z, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
			f.must(err)
			for compression, content := range map[types.InputCompressionType]string{"NONE": text, "GZIP": gzipped.String(), "ZSTD": string(z.EncodeAll([]byte(text), nil))} {
				f.put("1", content)
				in := request()
				in.InputS3Configuration.InputFormat, in.InputS3Configuration.InputCompressionType = format, compression
				skipped := f.output(f.expect(f.start(in), 4, 1), "/condition-check-failures/")
				if len(skipped) != 1 || *skipped[0].ItemLocation.ItemIndex != 2 || f.value("a") != "2" ||
					string(skipped[0].OldImage) != `{"Item":{"pk":{"S":"a"},"v":{"S":"2"}}}` || !bytes.Contains(skipped[0].NewImage, []byte(`"3"`)) {
					t.Errorf("%s %s: the value is %s, and the report %+v", format, compression, f.value("a"), skipped)
				}
			}
		}

		// False conditions are no errors, and are reported only on request.
		f.put("1", strings.ReplaceAll(lines(0, 200), "}}}", `}},"ConditionExpression":"attribute_exists(pk)"}`))
		in := request()
		if got := len(f.output(f.expect(f.start(in), 200, 0), "/output/")); got != 200 {
			t.Errorf("%d false conditions were reported", got)
		}
		in = request()
		in.OutputS3Configuration.OutputType = []types.OutputTypeEnum{"ERROR"}
		if got := len(f.output(f.expect(f.start(in), 200, 0), "/output/")); got != 0 {
			t.Errorf("%d false conditions were reported without a request", got)
		}
		f.expectCount(1)
	})
}

func TestTokensAndHistory(t *testing.T) {
	run(t, processtest.Options{}, func(t *testing.T, f *fixture) {
		ctx, client := t.Context(), f.node.Client
		in := request()
		in.ClientToken = aws.String("token")
		first := f.expect(f.start(in), 0, 0)
		if again := f.start(in); *again.BulkOperationArn != *first.BulkOperationArn || again.BulkOperationStatus != "COMPLETED" {
			t.Errorf("the repeated request gave %s, which is %s", *again.BulkOperationArn, again.BulkOperationStatus)
		}
		in.InputS3Configuration.S3KeyPrefix = aws.String("other/")
		_, err := client.StartBulkPutItems(ctx, in)
		f.expectError(err, "IdempotentParameterMismatchException", "")
		_, err = client.CancelBulkOperation(ctx, &dynamodb.CancelBulkOperationInput{BulkOperationArn: first.BulkOperationArn})
		f.expectError(err, "ValidationException", "already ended as COMPLETED")

		want := []string{path.Base(*first.BulkOperationArn)}
		for range 11 {
			time.Sleep(time.Millisecond)
			want = append([]string{path.Base(*f.expect(f.start(request()), 0, 0).BulkOperationArn)}, want...)
		}
		var got []string
		pages := 0
		for p := dynamodb.NewListBulkOperationsPaginator(client, nil); p.HasMorePages(); pages++ {
			page, err := p.NextPage(ctx)
			f.must(err)
			for _, s := range page.BulkOperationsSummaryList {
				got = append(got, path.Base(*s.BulkOperationArn))
			}
		}
		if diff := cmp.Diff(want, got); diff != "" || pages != 2 {
			t.Errorf("%d pages:\n%s", pages, diff)
		}
	})
}
