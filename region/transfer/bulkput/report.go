package bulkput

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
	"github.com/roundtabledb/roundtable/storage/item"
)

// The folders of the two types of report.
const (
	errorReport     = "errors"
	conditionReport = "condition-check-failures"
)

// maxMessage limits the characters of a reason, which may quote the input.
const maxMessage = 1000

// outputRoot begins every key that an operation writes under a request's prefix.
func outputRoot(prefix string) string { return path.Join(prefix, "AWSDynamoDB/BulkOperation") + "/" }

func (o *operations) outputDir(sp *spec, id string) string {
	return outputRoot(sp.Output.Prefix) + o.accountOf(sp.Table) + ":" + id
}

func reportKey(dir string, task int, folder string, number int64) string {
	return fmt.Sprintf("%s-%d/output/%s/output-%05d.json.gz", dir, task, folder, number)
}

func (sp *spec) objectARN(key string) string { return arn.S3Prefix + sp.Input.Bucket + "/" + key }

// reportLine describes a record that was not written.
type reportLine struct {
	Location struct {
		Object string `json:"inputSourceArn"`
		Index  *int64 `json:"itemIndex,omitempty"`
	} `json:"itemLocation"`
	Messages []string        `json:"errorMessages"`
	NewImage json.RawMessage `json:"newImage,omitempty"`
	OldImage json.RawMessage `json:"oldImage,omitempty"`
}

func image(it item.Encoded) json.RawMessage {
	if it == nil {
		return nil
	}
	return append(awsjson.AppendItem([]byte(`{"Item":`), it), '}')
}

// writeReport stores one object of JSON lines, unless there are no entries. A repeated call replaces it.
func (t *task) writeReport(ctx context.Context, folder string, entries []*entry) error {
	if len(entries) == 0 {
		return nil
	}
	var data bytes.Buffer
	compressed, _ := gzip.NewWriterLevel(&data, gzip.BestSpeed) // the level is valid
	encoder := json.NewEncoder(compressed)
	encoder.SetEscapeHTML(false)
	for _, e := range entries {
		line := reportLine{Messages: []string{fmt.Sprintf("%.*s", maxMessage, ingest.WithShortName(e.reason, t.spec.Table))}, NewImage: image(e.Item), OldImage: image(e.oldImage)}
		if line.Location.Object = t.spec.objectARN(e.Key); !e.Unreadable {
			line.Location.Index = &e.Index
		}
		if err := encoder.Encode(line); err != nil {
			return err
		}
	}
	if err := compressed.Close(); err != nil {
		return err
	}
	key := reportKey(t.outputDir(t.spec, t.id), t.index, folder, t.progress.Reports)
	if err := objstore.PutBytes(ctx, t.reports, key, data.Bytes()); err != nil {
		return fmt.Errorf("write the report %s: %w", key, err)
	}
	return nil
}

// manifestLine says how much of an object was processed.
type manifestLine struct {
	Object string     `json:"inputSourceArn"`
	Status string     `json:"fileProcessingStatus"`
	Ranges [][2]int64 `json:"processedRanges"`
}

// writeManifest takes progress.Objects, with nil for those that were not reached.
func (o *operations) writeManifest(ctx context.Context, sp *spec, id string, objects map[string]*objectProgress) error {
	bucket, err := o.outputBucket(sp)
	if err != nil {
		return err
	}
	var data bytes.Buffer
	encoder := json.NewEncoder(&data)
	encoder.SetEscapeHTML(false)
	for _, name := range slices.Sorted(maps.Keys(objects)) {
		line := manifestLine{Object: sp.objectARN(sp.Input.Prefix + name), Status: "NOT_PROCESSED", Ranges: [][2]int64{}}
		if p := objects[name]; p != nil {
			line.Status, line.Ranges = "PARTIALLY_PROCESSED", append(line.Ranges, p.Ranges...)
			if p.Ended && !p.Unreadable {
				line.Status = "FULLY_PROCESSED"
			}
		}
		if err := encoder.Encode(line); err != nil {
			return err
		}
	}
	return objstore.PutBytes(ctx, bucket, o.outputDir(sp, id)+"/manifest-files.json", data.Bytes())
}

// writePartialManifest lists the input again, to add the objects that no task has reached.
func (o *operations) writePartialManifest(ctx context.Context, sp *spec, id string, objects map[string]*objectProgress) error {
	ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()
	bucket, err := o.inputBucket(sp)
	if err != nil {
		return err
	}
	for listed, err := range objstore.All(ctx, bucket, sp.Input.Prefix) {
		if err != nil {
			return err
		}
		if len(objects) > 2*ingest.MaxObjects {
			return fmt.Errorf("the input has grown to more than %d objects", 2*ingest.MaxObjects)
		}
		isReport := sp.Input.Bucket == sp.Output.Bucket && strings.HasPrefix(listed.Key, o.outputDir(sp, id))
		if name := strings.TrimPrefix(listed.Key, sp.Input.Prefix); objects[name] == nil && !isReport {
			objects[name] = nil
		}
	}
	return o.writeManifest(ctx, sp, id, objects)
}
