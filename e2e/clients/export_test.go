package clients

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/transfer/format"
)

// TestIonExports has Python's amazon-ion compare a node's Ion exports with its JSON exports.
func TestIonExports(t *testing.T) {
	folder, full, incremental := libraries(t, "python", "python3"), t.TempDir(), t.TempDir()
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		n.CreateTable("orders")
		n.Put("orders", everyType("kept", 1), everyType("updated", 1), everyType("deleted", 1))
		window, err := n.Backups().EnablePITR(t.Context(), "orders", 1)
		must(t, err)
		time.Sleep(time.Second)
		n.Put("orders", everyType("updated", 600), everyType("inserted", -5))
		_, err = n.Client.DeleteItem(t.Context(), &dynamodb.DeleteItemInput{TableName: new("orders"), Key: processtest.Item{"pk": processtest.S("deleted")}})
		must(t, err)
		time.Sleep(15 * time.Minute)
		for _, f := range []types.ExportFormat{types.ExportFormatDynamodbJson, types.ExportFormatIon} {
			in := dynamodb.ExportTableToPointInTimeInput{TableArn: new("arn:aws:dynamodb:eu:000000000000:table/orders"), S3Bucket: new("exports"), ExportFormat: f}
			saveExport(t, d, in, full)
			in.ExportType = types.ExportTypeIncrementalExport
			in.IncrementalExportSpecification = &types.IncrementalExportSpecification{ExportFromTime: &window.Earliest}
			saveExport(t, d, in, incremental)
		}
	})
	for _, dir := range []string{full, incremental} {
		program(t, []string{"PYTHONPATH=" + folder}, "python3", "testdata/ion_exchange.py", dir)
	}
}

func everyType(key string, n int) processtest.Item {
	return processtest.Item{
		"pk": processtest.S(key), "n": &types.AttributeValueMemberN{Value: strconv.Itoa(n)}, "b": &types.AttributeValueMemberB{Value: []byte{0, 255}},
		"true": &types.AttributeValueMemberBOOL{Value: true}, "null": &types.AttributeValueMemberNULL{Value: true},
		"ss": &types.AttributeValueMemberSS{Value: []string{"", "é"}}, "ns": &types.AttributeValueMemberNS{Value: []string{"1e-130", "9e125"}},
		"bs": &types.AttributeValueMemberBS{Value: [][]byte{{1}}},
		"m": &types.AttributeValueMemberM{Value: processtest.Item{
			"a 'list'": &types.AttributeValueMemberL{Value: []types.AttributeValue{processtest.S("\"\\\n😀")}},
		}},
	}
}

// saveExport runs an export of three records, and stores them where ion_exchange.py expects them.
func saveExport(t *testing.T, d *processtest.Deployment, in dynamodb.ExportTableToPointInTimeInput, dir string) {
	client := d.At("eu").Client
	started, err := client.ExportTableToPointInTime(t.Context(), &in)
	must(t, err)
	e := started.ExportDescription
	d.Await("the export", func() bool {
		out, err := client.DescribeExport(t.Context(), &dynamodb.DescribeExportInput{ExportArn: e.ExportArn})
		must(t, err)
		e = out.ExportDescription
		return e.ExportStatus == types.ExportStatusCompleted
	})
	object := func(key string) []byte {
		data, err := objstore.GetBytes(t.Context(), d.Store, *e.S3Bucket+"/"+key, 1<<20)
		must(t, err)
		return data
	}
	summary, err := format.ParseSummary(object(*e.ExportManifest))
	must(t, err)
	files, err := format.ParseFiles(object(summary.ManifestFilesS3Key))
	must(t, err)
	var compressed []byte
	for _, file := range files {
		compressed = append(compressed, object(file.DataFileS3Key)...)
	}
	r, err := gzip.NewReader(bytes.NewReader(compressed))
	must(t, err)
	text, err := io.ReadAll(r)
	must(t, err)
	if lines := bytes.Count(text, []byte("\n")); lines != 3 {
		t.Fatalf("the export has %d records, want 3", lines)
	}
	must(t, os.WriteFile(filepath.Join(dir, "ours"+summary.OutputFormat.Extension()), text, 0o600))
}
