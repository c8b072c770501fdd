package integration

import (
	"encoding/json"
	"fmt"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/storage/seal"
)

const allTypes = `{"pk": {"S": "all 'types\"\n😀"}, "n": {"N": "-1.5e-100"}, "b": {"B": "AP8="}, "bool": {"BOOL": true}, "null": {"NULL": true},
	"m": {"M": {"l": {"L": [{"S": ""}, {"M": {}}]}}}, "ss": {"SS": ["b", "a"]}, "ns": {"NS": ["600", "1"]}, "bs": {"BS": ["AQ==", ""]}}`

func TestFullExport(t *testing.T) {
	runExport(t, processtest.Options{Partitions: 8}, func(t *testing.T, f *exportFixture) {
		empty := f.start(exportInput{})
		tick()
		first := slices.Concat(f.put("orders", allTypes), f.put("orders", versions(50, 1)...))
		past := tick()
		f.delete("orders", "item49")
		// A file ends with its sixth large item, so thirteen need three files in any key order.
		second := slices.Concat(first[:1], f.put("orders", versions(49, 2)...), f.putLarge("orders", 13))

		if out := f.expectItems(empty, nil); len(out.files) != 1 {
			t.Errorf("an empty table gave %d files", len(out.files))
		}
		for _, kind := range []types.ExportFormat{types.ExportFormatDynamodbJson, types.ExportFormatIon} {
			f.expectItems(f.start(exportInput{ExportFormat: kind, ExportTime: &past}), first)
			out := f.expectItems(f.start(exportInput{ExportFormat: kind}), second)
			if suffix := format.Format(kind).Extension() + ".gz"; len(out.files) < 3 || !strings.HasSuffix(out.files[0].DataFileS3Key, suffix) {
				t.Errorf("%s: the files are %v", kind, out.files)
			}
		}
	})
}

func TestImportOfAnExportWithSeveralTasks(t *testing.T) {
	runExport(t, processtest.Options{Partitions: 8}, func(t *testing.T, f *exportFixture) {
		items := slices.Concat(f.putLarge("orders", 40), f.put("orders", allTypes))
		out := f.expectItems(f.start(exportInput{}), items)
		j, err := f.Env().Jobs.Get(t.Context(), jobID(out.exportDescription))
		must.Succeed(f.t, err)
		if j.Tasks < 2 {
			t.Errorf("the export had %d tasks", j.Tasks)
		}
		for _, file := range out.files {
			if size := len(f.object("exports/" + file.DataFileS3Key)); int64(size) > f.Env().MemoryBudget/4 {
				t.Errorf("%s takes %d bytes of memory", file.DataFileS3Key, size)
			}
		}
		started, err := f.Client.ImportTable(t.Context(), &dynamodb.ImportTableInput{
			InputFormat: "DYNAMODB_JSON", InputCompressionType: "GZIP",
			S3BucketSource: &types.S3BucketSource{S3Bucket: out.S3Bucket, S3KeyPrefix: new(path.Dir(*out.ExportManifest) + "/data/")},
			TableCreationParameters: &types.TableCreationParameters{
				TableName: new("copy"), BillingMode: types.BillingModePayPerRequest,
				AttributeDefinitions: []types.AttributeDefinition{{AttributeName: new("pk"), AttributeType: "S"}},
				KeySchema:            []types.KeySchemaElement{{AttributeName: new("pk"), KeyType: "HASH"}},
			},
		})
		must.Succeed(f.t, err)
		imported := started.ImportTableDescription
		f.d.Await("the import", func() bool {
			described, err := f.Client.DescribeImport(t.Context(), &dynamodb.DescribeImportInput{ImportArn: imported.ImportArn})
			must.Succeed(f.t, err)
			imported = described.ImportTableDescription
			return imported.ImportStatus != types.ImportStatusInProgress
		})
		if imported.ImportStatus != types.ImportStatusCompleted || imported.ProcessedItemCount != int64(len(items)) {
			t.Fatalf("the import is %s after %d items", imported.ImportStatus, imported.ProcessedItemCount)
		}
		f.enablePITR("copy")
		f.expectItems(f.start(exportInput{TableArn: f.arn("copy")}), items)
	})
}

func TestExportFromAnEncryptedArchive(t *testing.T) {
	encrypt := func(c *process.Config) { c.Node.Keys = []seal.Key{{1}} }
	runExport(t, processtest.Options{Durable: true, Configure: encrypt}, func(t *testing.T, f *exportFixture) {
		items := f.put("orders", allTypes)
		f.expectItems(f.start(exportInput{}), items)
	})
}

func TestExportLayoutAndDescription(t *testing.T) {
	runExport(t, processtest.Options{}, func(t *testing.T, f *exportFixture) {
		items := f.put("orders", version("a", 1))
		e := f.start(exportInput{S3Prefix: new("nightly/"), S3BucketOwner: new("000000000000"), ClientToken: new("token")})
		want := exportDescription{
			ExportArn: e.ExportArn, ExportStatus: "IN_PROGRESS", StartTime: e.StartTime, ExportTime: e.StartTime, ClientToken: new("token"),
			TableArn: f.arn("orders"), TableId: &f.Record("orders").ID, ExportFormat: "DYNAMODB_JSON",
			S3Bucket: new("exports"), S3BucketOwner: new("000000000000"), S3Prefix: new("nightly/"), S3SseAlgorithm: "AES256",
		}
		if !reflect.DeepEqual(*e, want) || !regexp.MustCompile(`:table/orders/export/\d{14}-[0-9a-f]{8}$`).MatchString(*e.ExportArn) {
			t.Errorf("got %+v, want %+v", *e, want)
		}
		out, dir := f.expectItems(e, items), "nightly/AWSDynamoDB/"+path.Base(*e.ExportArn)+"/"
		want.ExportStatus, want.EndTime, want.ExportManifest = "COMPLETED", out.EndTime, new(dir+"manifest-summary.json")
		want.ItemCount, want.BilledSizeBytes = new(int64(1)), new(int64(6))
		if !reflect.DeepEqual(*out.exportDescription, want) {
			t.Errorf("got %+v, want %+v", *out.exportDescription, want)
		}
		var keys []string
		for _, name := range []string{"_started", "data/" + path.Base(out.files[0].DataFileS3Key), "manifest-files.checksum", "manifest-files.json", "manifest-files.md5",
			"manifest-summary.checksum", "manifest-summary.json", "manifest-summary.md5"} {
			keys = append(keys, "exports/"+dir+name)
		}
		f.expectLines(f.keys("exports/"), keys)
		f.expectLines(out.lines, []string{`{"Item":{"pk":{"S":"a"},"v":{"N":"1"}}}`})
		var summary map[string]any
		must.Succeed(f.t, json.Unmarshal(f.object("exports/"+*out.ExportManifest), &summary))
		started := format.Timestamp(*e.StartTime)
		if !reflect.DeepEqual(summary, map[string]any{
			"version": "2020-06-30", "exportArn": *e.ExportArn, "startTime": started, "endTime": format.Timestamp(*out.EndTime), "exportTime": started,
			"tableArn": *e.TableArn, "tableId": *e.TableId, "s3Bucket": "exports", "s3Prefix": "nightly/", "s3SseAlgorithm": "AES256", "s3SseKmsKeyId": nil,
			"manifestFilesS3Key": dir + "manifest-files.json", "billedSizeBytes": 6.0, "itemCount": 1.0, "outputFormat": "DYNAMODB_JSON",
		}) {
			t.Errorf("the summary is %v", summary)
		}
	})
}

var writeTime = regexp.MustCompile(`(WriteTimestampMicros\D+)(\d+)`)

// changes returns an incremental export's records with T for their times, and the times by record.
func (f *exportFixture) changes(e *exportDescription) (lines []string, times map[string]time.Time) {
	f.t.Helper()
	times = map[string]time.Time{}
	for _, line := range f.read(e).lines {
		micros, err := strconv.ParseInt(writeTime.FindStringSubmatch(line)[2], 10, 64)
		must.Succeed(f.t, err)
		line = writeTime.ReplaceAllString(line, "${1}T")
		lines, times[line] = append(lines, line), time.UnixMicro(micros)
	}
	return lines, times
}

// change is a JSON record. Version 0 is an absent image.
func change(key string, before, after int) string {
	line := fmt.Sprintf(`{"Metadata":{"WriteTimestampMicros":{"N":"T"}},"Keys":{"pk":{"S":%q}}`, key)
	if before > 0 {
		line += `,"OldImage":` + version(key, before)
	}
	if after > 0 {
		line += `,"NewImage":` + version(key, after)
	}
	return line + "}"
}

func TestIncrementalExport(t *testing.T) {
	runExport(t, processtest.Options{}, func(t *testing.T, f *exportFixture) {
		expect := func(in exportInput, want ...string) map[string]time.Time {
			t.Helper()
			got, times := f.changes(f.start(in))
			f.expectLines(got, want)
			return times
		}
		tick()
		f.put("orders", version("kept", 1), version("updated", 1), version("deleted", 1), version("reverted", 1))
		from := tick()
		f.put("orders", version("updated", 2), version("reverted", 2), version("transient", 1), version("reverted", 1), version("updated", 3))
		f.delete("orders", "deleted")
		f.delete("orders", "transient")
		tick()
		f.put("orders", version("inserted", 1))
		time.Sleep(15 * time.Minute)
		to := tick()
		f.put("orders", version("late", 1))

		changed := []string{change("updated", 1, 3), change("deleted", 1, 0), change("inserted", 0, 1)}
		expect(incremental(from, &to, ""), changed...)
		expect(incremental(from, &to, "NEW_IMAGE"), change("updated", 0, 3), change("deleted", 0, 0), change("inserted", 0, 1))
		times := expect(incremental(from, nil, ""), append(changed, change("late", 0, 1))...)

		// The period includes its start and excludes its end.
		inserted, late := times[change("inserted", 0, 1)], times[change("late", 0, 1)]
		expect(incremental(inserted, &late, ""), change("inserted", 0, 1))
		expect(incremental(inserted.Add(time.Millisecond), new(late.Add(time.Millisecond)), ""), change("late", 0, 1))

		window, err := f.Backups().Window(t.Context(), "orders")
		must.Succeed(f.t, err)
		expect(incremental(window.Earliest, &to, ""), change("kept", 0, 1), change("updated", 0, 3), change("reverted", 0, 1), change("inserted", 0, 1))

		// A deleted item is filtered by its old image, and others by their new one.
		filtered := incremental(from, &to, "")
		filtered.FilterSpecification = &types.FilterSpecification{FilterExpression: new("v = :v"), ExpressionAttributeValues: processtest.Item{":v": number(1)}}
		expect(filtered, change("deleted", 1, 0), change("inserted", 0, 1))

		ion := incremental(from, &to, "")
		ion.ExportFormat, ion.S3Prefix = "ION", new("ion")
		ion.FilterSpecification = &types.FilterSpecification{KeyConditionExpression: new("pk = :k"), ProjectionExpression: new("v"), ExpressionAttributeValues: processtest.Item{":k": processtest.S("updated")}}
		expect(ion, `$ion_1_0 {Record:{Keys:{pk:"updated"},Metadata:{WriteTimestampMicros:T.},OldImage:{v:1.},NewImage:{v:3.}}}`)

		out := f.read(f.start(ion))
		s, spec := out.summary, out.IncrementalExportSpecification
		if s.Version != "2023-08-01" || s.ExportType != "INCREMENTAL_EXPORT" || s.OutputView != "NEW_AND_OLD_IMAGES" || s.ExportTime != "" ||
			s.ExportFromTime != format.Timestamp(from) || s.ExportToTime != format.Timestamp(to) || path.Dir(out.files[0].DataFileS3Key) != "ion/AWSDynamoDB/data" {
			t.Errorf("the summary is %+v, and the files are %v", s, out.files)
		}
		if out.ExportTime != nil || !spec.ExportFromTime.Equal(from) || !spec.ExportToTime.Equal(to) || spec.ExportViewType != "NEW_AND_OLD_IMAGES" {
			t.Errorf("the description is %+v with %+v", *out.exportDescription, *spec)
		}
	})
}

func number(n int) types.AttributeValue { return &types.AttributeValueMemberN{Value: strconv.Itoa(n)} }

func TestExportFilterSpecification(t *testing.T) {
	runExport(t, processtest.Options{}, func(t *testing.T, f *exportFixture) {
		f.CreateTable("events", func(in *dynamodb.CreateTableInput) {
			in.AttributeDefinitions = append(in.AttributeDefinitions, types.AttributeDefinition{AttributeName: new("sk"), AttributeType: "N"})
			in.KeySchema = append(in.KeySchema, types.KeySchemaElement{AttributeName: new("sk"), KeyType: "RANGE"})
		})
		f.enablePITR("events")
		var all []string
		for i := range 12 {
			all = append(all, f.put("events", fmt.Sprintf(`{"pk": {"S": "%c"}, "sk": {"N": "%d"}, "v": {"N": "%d"}}`, 'a'+i/4, i%4, i))...)
		}
		b, two := processtest.S("b"), number(2)
		for _, tc := range []struct {
			key, filter, projection string
			values                  processtest.Item
			want                    []string
			err                     string
		}{
			{want: all},
			{key: "pk = :b", values: processtest.Item{":b": b}, want: all[4:8]},
			{key: "pk = :b AND sk < :n", values: processtest.Item{":b": b, ":n": two}, want: all[4:6]},
			{key: "pk = :b AND sk > :n", values: processtest.Item{":b": b, ":n": number(9)}},
			{filter: "pk = :b OR v < :n", values: processtest.Item{":b": b, ":n": two}, want: slices.Concat(all[:2], all[4:8])},
			{key: "pk = :b", filter: "v > :n", projection: "v", values: processtest.Item{":b": b, ":n": number(6)}, want: []string{`{"v":{"N":"7"}}`}},
			{key: "pk = :b", filter: "sk = :n", values: processtest.Item{":b": b, ":n": two}, err: "non-primary key attributes"},
			{key: "sk = :n", values: processtest.Item{":n": two}, err: "missed key schema element"},
			{key: "pk = :n", values: processtest.Item{":n": two}, err: "does not match schema type"},
			{filter: "v = ", err: "Invalid FilterExpression"},
			{filter: "v = :n", err: "is not defined"},
			{filter: "v = :n", values: processtest.Item{":b": b, ":n": two}, err: "unused in expressions"},
			{values: processtest.Item{":b": b}, err: "only be specified when using expressions"},
			{filter: "v = :n", values: processtest.Item{":n": &types.AttributeValueMemberN{Value: "x"}}, err: "ValidationException"},
			{filter: "v = :s", values: processtest.Item{":s": processtest.S(strings.Repeat("x", 64<<10))}, err: "FilterSpecification takes"},
		} {
			spec := &types.FilterSpecification{ExpressionAttributeValues: tc.values}
			for field, text := range map[**string]string{&spec.KeyConditionExpression: tc.key, &spec.FilterExpression: tc.filter, &spec.ProjectionExpression: tc.projection} {
				if text != "" {
					*field = &text
				}
			}
			e, err := f.try(f.Client, exportInput{TableArn: f.arn("events"), FilterSpecification: spec})
			if f.expectError(err, tc.err); err != nil {
				continue
			}
			if out := f.expectItems(e, tc.want); !reflect.DeepEqual(out.FilterSpecification, spec) {
				t.Errorf("%+v is described as %+v", spec, out.FilterSpecification)
			}
		}
	})
}

func TestExportOfGlobalAndStrongTables(t *testing.T) {
	runExport(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}}, func(t *testing.T, eu *exportFixture) {
		us := eu.at("us")
		eu.AddReplicas("orders", "us")
		eu.CreateTable("strong")
		eu.MakeStrong("strong", "us", "ap")
		for _, table := range []string{"orders", "strong"} {
			items := eu.put(table, versions(10, 1)...)
			_, err := us.try(us.Client, exportInput{TableArn: us.arn(table)})
			us.expectError(err, "PointInTimeRecoveryUnavailableException")
			us.enablePITR(table)
			items = slices.Concat(items, eu.put(table, version("eu", 1)), us.put(table, version("us", 1)))
			us.d.Await("replication", func() bool { return len(us.Scan(table)) == len(items) })
			us.expectItems(us.start(exportInput{TableArn: us.arn(table)}), items)
		}
	})
}
