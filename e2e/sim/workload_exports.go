package sim

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const exportBucket = "exports"

// exports exports earlier moments of the storm while it lasts, and imports them again.
var exports = &workloadKind{
	name: "exports and imports", percent: 25, needs: []*workloadKind{archive},
	build: func(s *simulation) workload {
		x := &exportRun{backupRun: s.history}
		return workload{setUp: x.takeBaselines, run: x.run, check: x.exportLatest, report: func() int { return int(x.completed.Load()) }}
	},
}

type exportRun struct {
	*backupRun
	completed atomic.Int64
}

func (x *exportRun) run(context.Context) {
	ctx, cancel := x.outlastClients()
	defer cancel()
	var operators sync.WaitGroup
	defer operators.Wait()
	count, sources := 4, x.plan.sources()
	if x.plan.combined {
		count = 1
	}
	for id := range count {
		random := rand.New(rand.NewPCG(x.plan.Seed, uint64(0xe400+id)))
		s, wait := sources[random.IntN(len(sources))], upTo(random, x.plan.Storm)
		at := time.Now().Add(upTo(random, wait)).Truncate(time.Second / 8) // exact as a float
		o := &backupOperator{backupRun: x.backupRun, id: id, from: []source{s}, into: s.region}
		operators.Go(func() {
			if loop.Sleep(ctx, wait) {
				o.run(ctx, func(ctx context.Context, r *Restore) error { return x.exportAt(ctx, s, id, at, r) })
			}
		})
	}
}

func epochSeconds(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }

// exportAt fills r with the table that an export describes, for BackupRecord.Check.
func (x *exportRun) exportAt(ctx context.Context, s source, id int, at time.Time, r *Restore) (err error) {
	r.Time, r.name = at, "as an export at "+stamp(at)
	// Once the archive has passed the time, only a gap is a reason to refuse it.
	if err := x.at(ctx, s.region, func(ctx context.Context, p *Process) error {
		_, err := p.backups().ResolveTime(ctx, regionNames[s.region], s.table, at)
		if refusal, ok := errors.AsType[*archiver.TimeError](err); ok && !at.After(refusal.Latest) {
			return nil
		}
		return err
	}); err != nil {
		return err
	}
	name := fmt.Sprint("export-", id)
	if !x.plan.long || id%2 == 0 {
		r.tables[s.table], err = x.exportAndImport(ctx, s, name, fmt.Sprintf(`"ExportTime": %.3f`, epochSeconds(at)))
		return err
	}
	r.Time, r.name = at.Add(-time.Millisecond), "as an incremental export until "+stamp(at)
	r.tables[s.table], _, err = x.export(ctx, s, name, x.baselines[s], fmt.Sprintf(`"ExportType": "INCREMENTAL_EXPORT",
		"IncrementalExportSpecification": {"ExportFromTime": %.3f, "ExportToTime": %.3f}`, epochSeconds(x.baselineTime), epochSeconds(at)))
	if err == nil {
		x.completed.Add(1)
	}
	return err
}

// exportLatest exports and imports a table after healing, which no fault excuses.
func (x *exportRun) exportLatest(ctx context.Context) error {
	s, began := source{0, x.plan.sharedTable()}, time.Now()
	rows, err := x.exportAndImport(ctx, s, "export-latest", `"ExportType": "FULL_EXPORT"`)
	if err == nil {
		err = x.checkComposites(ctx, s, rows)
		x.rec.Restores = append(x.rec.Restores, &Restore{name: "the last export", began: began, ended: time.Now(), tables: map[string]map[string]string{s.table: rows}})
	}
	return labeled("the last export", err)
}

// export returns the baseline with an export's records applied, and the folder of its manifests.
func (x *exportRun) export(ctx context.Context, s source, token string, baseline map[string]string, parameters string) (rows map[string]string, dir string, _ error) {
	var out struct {
		ExportDescription struct {
			ExportArn, ExportStatus, ExportManifest, FailureMessage string
			ItemCount                                               int
		}
	}
	e := &out.ExportDescription
	t, err := x.awaitActive(ctx, s)
	if err != nil {
		return nil, "", err
	}
	var refused error
	if err := x.at(ctx, s.region, func(ctx context.Context, p *Process) error {
		err := p.post(ctx, dynamoDB+"ExportTableToPointInTime",
			fmt.Sprintf(`{"TableArn": %q, "S3Bucket": %q, "ClientToken": %q, %s}`, t.TableArn, exportBucket, token, parameters), &out)
		if isException(err, "InvalidExportTimeException") && x.gapExplained(s.region) {
			refused, err = fmt.Errorf("%w: %w", errGap, err), nil
		}
		return err
	}); err != nil || refused != nil {
		return nil, "", cmp.Or(err, refused)
	}
	if err := x.awaitJob(ctx, s.region, "Export", e.ExportArn, &out, &e.ExportStatus); err != nil {
		return nil, "", err
	}
	if e.ExportStatus != "COMPLETED" {
		return nil, "", fmt.Errorf("%w: %+v", errGap, *e)
	}
	dir = path.Dir(e.ExportManifest)
	records, err := x.readExport(ctx, dir)
	return applied(baseline, records), dir, cmp.Or(err, checkExported(baseline, records, e.ItemCount))
}

// awaitJob describes an export, an import or a bulk operation into out, until the status in it is final.
func (w *World) awaitJob(ctx context.Context, region int, kind, arn string, out any, status *string) error {
	return poll(ctx, patience, func() error {
		err := w.request(ctx, region, dynamoDB+"Describe"+kind, fmt.Sprintf(`{"%sArn": %q}`, kind, arn), out)
		if err == nil && *status == "IN_PROGRESS" {
			return fmt.Errorf("%s does not end", arn)
		}
		return err
	})
}

func (x *exportRun) readExport(ctx context.Context, dir string) (records []change, _ error) {
	files, err := readLines[struct{ DataFileS3Key string }](ctx, x.objects, dir+"/manifest-files.json")
	for _, f := range files {
		lines, err := readLines[struct {
			images
			Item image
		}](ctx, x.objects, f.DataFileS3Key)
		if err != nil {
			return nil, err
		}
		for _, l := range lines {
			if l.Item != nil {
				l.Keys, l.NewImage = l.Item, l.Item
			}
			records = append(records, l.change(f.DataFileS3Key))
		}
	}
	return records, err
}

func readLines[T any](ctx context.Context, store objstore.Store, key string) (lines []T, _ error) {
	data, err := objstore.GetBytes(ctx, store, exportBucket+"/"+key, 64<<20)
	var text io.Reader = bytes.NewReader(data)
	if err == nil && strings.HasSuffix(key, ".gz") {
		text, err = gzip.NewReader(text)
	}
	for decoder := json.NewDecoder(text); err == nil && decoder.More(); {
		var line T
		err = decoder.Decode(&line)
		lines = append(lines, line)
	}
	return lines, labeled(key, err)
}

// keyedByID is the key schema of a table whose only key is "id".
const keyedByID = `"KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}], "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]`

const keyedByIDAndLine = `"KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}, {"AttributeName": "line", "KeyType": "RANGE"}],
	"AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}, {"AttributeName": "line", "AttributeType": "N"}]`

// exportAndImport returns the items of a full export, after it has checked that an import yields the same.
func (x *exportRun) exportAndImport(ctx context.Context, s source, name, parameters string) (map[string]string, error) {
	rows, dir, err := x.export(ctx, s, name, nil, parameters)
	if err != nil {
		return nil, err
	}
	var out struct {
		ImportTableDescription struct {
			ImportArn, ImportStatus, FailureMessage string
			ImportedItemCount                       int
		}
	}
	keys := keyedByID
	if s.table == x.plan.sharedTable() && !x.noSortKey {
		keys = keyedByIDAndLine
	}
	i := &out.ImportTableDescription
	if err := x.request(ctx, s.region, dynamoDB+"ImportTable", fmt.Sprintf(`{"ClientToken": %q, "InputFormat": "DYNAMODB_JSON", "InputCompressionType": "GZIP",
		"TableCreationParameters": {"TableName": %[1]q, "BillingMode": "PAY_PER_REQUEST", %s},
		"S3BucketSource": {"S3Bucket": %q, "S3KeyPrefix": "%s/data/"}}`, name, keys, exportBucket, dir), &out); err != nil {
		return nil, err
	}
	if err := x.awaitJob(ctx, s.region, "Import", i.ImportArn, &out, &i.ImportStatus); err != nil {
		return nil, err
	}
	if i.ImportStatus != "COMPLETED" || i.ImportedItemCount != len(rows) {
		return nil, fmt.Errorf("import of %d items: %+v", len(rows), *i)
	}
	x.completed.Add(1)
	imported, err := x.scan(ctx, source{s.region, name})
	return rows, labeled("import", cmp.Or(err, checkEqual(imported, rows)))
}
