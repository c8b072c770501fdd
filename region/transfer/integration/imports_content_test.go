package integration

import (
	"fmt"
	"path"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func TestImportFormatsAndCompression(t *testing.T) {
	files := map[types.InputFormat]string{
		types.InputFormatCsv:          "pk,g,note\na,1.50,\"x,y\"\n",
		types.InputFormatDynamodbJson: `{"Item":{"pk":{"S":"a"},"g":{"N":"1.50"},"note":{"S":"x,y"}}}`,
		types.InputFormatIon:          `$ion_1_0 {Item:{pk:"a",g:1.50,note:"x,y"}}`,
	}
	want := []processtest.Item{{"pk": processtest.S("a"), "g": &types.AttributeValueMemberN{Value: "1.5"}, "note": processtest.S("x,y")}}
	runImport(t, processtest.Options{}, func(t *testing.T, f *importFixture) {
		for format, text := range files {
			for _, compression := range types.InputCompressionTypeNone.Values() {
				table := fmt.Sprint(format, "-", compression)
				// The second object reuses the first one's decompressor.
				f.put(table+"/1", compress(compression, text))
				f.put(table+"/2", compress(compression, text))
				f.put(table+"/empty", "")
				in := withIndex(importRequest(table), types.ScalarAttributeTypeN)
				in.InputFormat, in.InputCompressionType = format, compression
				d := f.expect(f.start(in), "", 2, 0)
				if *d.ProcessedSizeBytes != int64(2*len(text)) {
					t.Errorf("%s: processed %d bytes, want %d", table, *d.ProcessedSizeBytes, 2*len(text))
				}
				if got := f.node.Scan(table); !reflect.DeepEqual(got, want) {
					t.Errorf("%s has %v", table, got)
				}
				f.expectCount(table, aws.String("index"), 1)
			}
		}
	})
}

func TestImportCSV(t *testing.T) {
	runImport(t, processtest.Options{}, func(t *testing.T, f *importFixture) {
		want := []processtest.Item{{"pk": processtest.S("a"), "note": processtest.S("x,y")}}
		for table, c := range map[string]struct {
			text    string
			options *types.CsvOptions
		}{
			"excel":       {"\ufeffStock\r\n\r\nPK;note\r\na;x,y\r\n;\r\n", nil},
			"delimiter":   {"pk:note\na:x,y\n", &types.CsvOptions{Delimiter: aws.String(":")}},
			"header":      {"a,\"x,y\",\n", &types.CsvOptions{HeaderList: []string{"pk", "note", "unset"}}},
			"brackets":    {"a,\"x,y\",\n", &types.CsvOptions{HeaderList: []string{"pk", "note", strings.Repeat("<", 65000)}}},
			"backslashes": {"a,\"x,y\",\n", &types.CsvOptions{HeaderList: []string{"pk", "note", strings.Repeat(`\`, 65000)}}},
			"last-wins":   {"pk,note\na,first\na,\"x,y\"\n", nil},
		} {
			f.put(table+"/file.csv", c.text)
			in := importRequest(table)
			in.InputFormat, in.InputFormatOptions = types.InputFormatCsv, &types.InputFormatOptions{Csv: c.options}
			d := f.end(f.start(in))
			if got := f.node.Scan(table); d.ImportStatus != types.ImportStatusCompleted || !reflect.DeepEqual(got, want) {
				t.Errorf("%s: %s with %v: %s", table, d.ImportStatus, got, aws.ToString(d.FailureMessage))
			}
			if got, want := aws.ToString(d.FailureMessage), map[string]string{"excel": "excel/file.csv: skipped line 1 above the header"}[table]; got != want {
				t.Errorf("%s: the message is %q, want %q", table, got, want)
			}
			if c.options != nil && !reflect.DeepEqual(d.InputFormatOptions.Csv, c.options) {
				t.Errorf("%s: the options are shown as %+v", table, d.InputFormatOptions.Csv)
			}
		}
		for message, header := range map[string][]string{
			"lacks the key column": {"note"}, "are both named": {"pk", "a", "a"}, "the limit is 65536": {"pk", strings.Repeat("x", 65535)},
		} {
			in := importRequest("refused")
			in.InputFormat, in.InputFormatOptions = types.InputFormatCsv, &types.InputFormatOptions{Csv: &types.CsvOptions{HeaderList: header}}
			f.refuse(in, "ValidationException", message)
		}

		// JSON takes two bytes for a backslash, and six for a control character.
		in := withIndex(importRequest("refused"), types.ScalarAttributeTypeS)
		header := []string{"pk", strings.Repeat(`\`, 65000)}
		in.InputFormat, in.InputFormatOptions = types.InputFormatCsv, &types.InputFormatOptions{Csv: &types.CsvOptions{HeaderList: header}}
		projection := &types.Projection{ProjectionType: types.ProjectionTypeInclude}
		for i := range 20 {
			projection.NonKeyAttributes = append(projection.NonKeyAttributes, fmt.Sprint(i, strings.Repeat("\x01", 250)))
		}
		in.TableCreationParameters.GlobalSecondaryIndexes[0].Projection = projection
		f.refuse(in, "ValidationException", "HeaderList and TableCreationParameters are too large")
	})
}

func TestVectorsAreValidatedAndIndexed(t *testing.T) {
	runImport(t, processtest.Options{}, func(t *testing.T, f *importFixture) {
		f.put("vectors/items", `{"Item":{"pk":{"S":"a"},"v":{"L":[{"N":"3"}]}}}`+"\n"+`{"Item":{"pk":{"S":"b"},"v":{"L":[]}}}`)
		in := importRequest("vectors")
		in.TableCreationParameters.VectorIndexes = []types.VectorIndex{{
			IndexName: aws.String("near"), VectorAttribute: &types.VectorAttributeDefinition{AttributeName: aws.String("v")}, Dimensions: aws.Int64(1),
			DistanceFunction: types.VectorDistanceFunctionEuclidean, Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
		}}
		if d := f.expect(f.start(in), "ItemValidationError", 1, 1); !strings.Contains(*d.FailureMessage, "IndexName: near") {
			t.Errorf("the message does not name the index: %s", *d.FailureMessage)
		}
		time.Sleep(10 * time.Second)
		out, err := f.node.Client.SearchVectors(t.Context(), &dynamodb.SearchVectorsInput{
			TableName: aws.String("vectors"), IndexName: aws.String("near"), TopK: aws.Int32(5), SearchVector: []types.AttributeValue{&types.AttributeValueMemberN{Value: "1"}},
		})
		if must.Succeed(f.t, err); len(out.SearchResults) != 1 || out.SearchResults[0].Score != 2 {
			t.Errorf("got %+v", out.SearchResults)
		}
	})
}

func TestItemsAreValidatedLikePutItem(t *testing.T) {
	nested := func(depth int) string {
		return strings.Repeat(`{"L":[`, depth-1) + `{"S":"x"}` + strings.Repeat(`]}`, depth-1)
	}
	text := func(n int) string { return `{"S":"` + strings.Repeat("x", n) + `"}` }
	attributes := []string{
		`"pk":` + text(2048), `"pk":` + text(2049), `"pk":` + text(0), `"pk":{"N":"1"}`, `"other":` + text(1),
		`"pk":{"S":"a"},"g":` + text(2048), `"pk":{"S":"b"},"g":` + text(2049), `"pk":{"S":"c"},"g":` + text(0), `"pk":{"S":"d"},"g":{"NULL":true}`,
		`"pk":{"S":"e"},"v":` + text(400<<10-4), `"pk":{"S":"f"},"v":` + text(400<<10-3),
		`"pk":{"S":"g"},"v":` + nested(32), `"pk":{"S":"h"},"v":` + nested(33), `"pk":{"S":"i"},"":` + text(1),
		`"pk":{"S":"j"},"v":{"SS":[]}`, `"pk":{"S":"k"},"v":{"NS":["1","1.0"]}`, `"pk":{"S":"l"},"v":{"SS":[""]}`,
		`"pk":{"S":"m"},"v":{"N":"1e126"}`, `"pk":{"S":"n"},"v":{"N":"1e-130"}`, `"pk":{"S":"o"},"v":{"N":"` + strings.Repeat("1", 39) + `"}`,
		`"pk":{"S":"p"},"v":{"NULL":false}`, `"pk":{"S":"q"},"v":{}`,
	}
	runImport(t, processtest.Options{}, func(t *testing.T, f *importFixture) {
		f.expect(f.start(withIndex(importRequest("put"), types.ScalarAttributeTypeS)), "", 0, 0)
		var file string
		var accepted int64
		for _, a := range attributes {
			file += `{"Item":{` + a + "}}\n"
			if status, _ := f.call("PutItem", `{"TableName":"put","Item":{`+a+`}}`); status == 200 {
				accepted++
			}
		}
		f.put("imported/items", file)
		refused := int64(len(attributes)) - accepted
		d := f.expect(f.start(withIndex(importRequest("imported"), types.ScalarAttributeTypeS)), "ItemValidationError", accepted, refused)
		for _, want := range f.node.Scan("put") {
			got, err := f.node.Client.GetItem(t.Context(), &dynamodb.GetItemInput{TableName: aws.String("imported"), Key: processtest.Item{"pk": want["pk"]}})
			if must.Succeed(f.t, err); !reflect.DeepEqual(got.Item, want) {
				t.Errorf("%.80v differs", want["pk"])
			}
		}
		for _, want := range []string{"imported/items: line 2: ", "line 5: One or more parameter values were invalid: Missing the key pk", fmt.Sprint(refused-10, " more errors")} {
			if !strings.Contains(*d.FailureMessage, want) {
				t.Errorf("the message lacks %q:\n%s", want, *d.FailureMessage)
			}
		}
		if accepted != 6 {
			t.Errorf("PutItem accepted %d items, want 6", accepted)
		}
	})
}

func TestDamagedObjectsCostOnlyThemselves(t *testing.T) {
	const gzip = types.InputCompressionTypeGzip
	runImport(t, processtest.Options{}, func(t *testing.T, f *importFixture) {
		f.put("mixed/a", compress(gzip, lines(0, 2)+`{"Item":{"pk":`))
		f.put("mixed/b", lines(2, 3))
		f.put("mixed/c", compress(gzip, strings.Repeat(" ", 33<<20)))
		f.put("mixed/d", compress(gzip, `{"Item":{"v":{"S":"`+strings.Repeat("x", 7<<20)+"\"}}}\n"+lines(3, 4)))
		f.put("mixed/manifest-summary.json", "{}")
		in := importRequest("mixed")
		in.InputCompressionType = gzip
		d := f.expect(f.start(in), "ItemValidationError", 3, 5)
		for _, want := range []string{
			"mixed/a: line 3: the file is truncated", "mixed/b: the compression type is declared as GZIP", "mixed/c: line 1: no complete item within 32 MiB",
			"mixed/d: line 1: the item's JSON is longer", "set S3KeyPrefix to the export's data/ folder",
		} {
			if !strings.Contains(*d.FailureMessage, want) {
				t.Errorf("the message lacks %q:\n%s", want, *d.FailureMessage)
			}
		}
		f.expectCount("mixed", nil, 3)
	})
}

func TestUnreadObjectIsNamedFirstAndFailsTheJob(t *testing.T) {
	runImport(t, processtest.Options{}, func(t *testing.T, f *importFixture) {
		f.put("orders/a", strings.Repeat("{\"Item\":{\"pk\":{\"S\":\"th\xe9\"}}}\n", 12)+lines(0, 2))
		f.put("orders/b", lines(2, 3)+`{"Items":[secret]}`+"\n"+lines(3, 200))
		d := f.expect(f.start(importRequest("orders")), "ItemValidationError", 3, 13)
		if causes := strings.Split(*d.FailureMessage, "\n"); !strings.HasPrefix(causes[1], "orders/b: line 2: expected an item") {
			t.Errorf("the message is:\n%s", *d.FailureMessage)
		}
		f.expectCount("orders", nil, 3)
		j, err := f.node.Env().Jobs.Get(t.Context(), "import-"+path.Base(*d.ImportArn))
		if must.Succeed(f.t, err); j.State != job.Failed || j.Fraction() > 0.5 || !strings.Contains(j.Error, "orders/b stopped after 1 records") || strings.Contains(j.Error, "secret") {
			t.Errorf("the job is %s at %.2f: %s", j.State, j.Fraction(), j.Error)
		}
	})
}

func TestManyObjectsAndPartitions(t *testing.T) {
	const objects, each = 1500, 3
	runImport(t, processtest.Options{Regions: map[string]int{"eu": 3}, Partitions: 16}, func(t *testing.T, f *importFixture) {
		for i := range objects {
			f.put(fmt.Sprintf("many/%d", i), strings.ReplaceAll(lines(i*each, (i+1)*each), `"pk"`, `"g":{"S":"x"},"pk"`))
		}
		f.put("many.bak", lines(0, 1))
		f.expect(f.start(withIndex(importRequest("many"), types.ScalarAttributeTypeS)), "", objects*each, 0)
		f.expectCount("many", nil, objects*each)
		f.expectCount("many", aws.String("index"), objects*each)
		f.node.Put("many", processtest.Item{"pk": processtest.S("new")})
	})
}

func TestExportIsImportedAgain(t *testing.T) {
	runImport(t, processtest.Options{}, func(t *testing.T, f *importFixture) {
		f.put("orders/1", `{"Item":{"pk":{"S":"'\"\n😀"},"n":{"N":"-1.5e-100"},"b":{"B":"AP8="},"bool":{"BOOL":true},"null":{"NULL":true},
			"m":{"M":{"l":{"L":[{"S":""},{"M":{}}]}}},"ss":{"SS":["b","a"]},"ns":{"NS":["600","1"]},"bs":{"BS":["AQ==",""]}}}`)
		source := f.expect(f.start(importRequest("orders")), "", 1, 0)
		_, err := f.node.Client.UpdateContinuousBackups(t.Context(), &dynamodb.UpdateContinuousBackupsInput{
			TableName: aws.String("orders"), PointInTimeRecoverySpecification: &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: aws.Bool(true)},
		})
		must.Succeed(f.t, err)
		for _, format := range types.ExportFormatIon.Values() {
			out, err := f.node.Client.ExportTableToPointInTime(t.Context(), &dynamodb.ExportTableToPointInTimeInput{TableArn: source.TableArn, S3Bucket: aws.String(bucket), ExportFormat: format})
			must.Succeed(f.t, err)
			export := out.ExportDescription
			f.Await("the export", func() bool {
				out, err := f.node.Client.DescribeExport(t.Context(), &dynamodb.DescribeExportInput{ExportArn: export.ExportArn})
				must.Succeed(f.t, err)
				export = out.ExportDescription
				return export.ExportStatus == types.ExportStatusCompleted
			})
			in := importRequest(string(format))
			in.InputFormat, in.InputCompressionType = types.InputFormat(format), types.InputCompressionTypeGzip
			in.S3BucketSource.S3KeyPrefix = aws.String(path.Dir(*export.ExportManifest) + "/data/")
			f.expect(f.start(in), "", 1, 0)
			if got, want := f.node.Scan(string(format)), f.node.Scan("orders"); !reflect.DeepEqual(got, want) {
				t.Errorf("%s: got %v, want %v", format, got, want)
			}
		}
	})
}

func TestImportedTableBecomesGlobal(t *testing.T) {
	runImport(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, f *importFixture) {
		f.put("orders/1", lines(0, 100))
		f.expect(f.start(importRequest("orders")), "", 100, 0)
		f.node.AddReplicas("orders", "us")
		f.node = f.At("us")
		f.expectCount("orders", nil, 100)
	})
}
