package exports

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/transfer/format"
)

// SSEAlgorithm returns the encryption to report for an export, or "" if none is known.
func (s *Service) SSEAlgorithm(r *Request) string {
	return s.env.Stores.ReportedEncryption(r.SSEAlgorithm)
}

// finish writes the manifests. They depend only on the checkpoints, so overlapping calls agree.
func (s *Service) finish(ctx context.Context, j *job.Job, tasks []job.Task) error {
	sp, bucket, err := s.open(j)
	if err != nil {
		return err
	}
	files, outcome, err := sp.collect(tasks)
	if err != nil {
		return err
	}
	if err := deleteUnlisted(ctx, bucket, &sp.Export, files); err != nil {
		return err
	}
	list, summary := format.EncodeFiles(files), sp.summary(outcome, s.SSEAlgorithm(&sp.Request)).Encode()
	// The summary comes last: consumers take it as the sign that the export is complete.
	for _, object := range []struct {
		name string
		data []byte
	}{
		{format.FilesName, list},
		{format.FilesChecksumName, format.Checksum(list)},
		{format.SummaryChecksumName, format.Checksum(summary)},
		{format.FilesMD5Name, format.MD5(list)},
		{format.SummaryMD5Name, format.MD5(summary)},
		{format.SummaryName, summary},
	} {
		if err := objstore.PutBytes(ctx, bucket, sp.key(object.name), object.data); err != nil {
			return bucketError(err)
		}
	}
	j.Result = encode(outcome)
	return nil
}

func (e *Export) collect(tasks []job.Task) (files []format.DataFile, outcome Outcome, err error) {
	outcome.Ended = e.Started
	for _, t := range tasks {
		c, err := decode[checkpoint](t.Checkpoint)
		if err != nil {
			return nil, outcome, err
		}
		for i, count := range c.Counts {
			sum := c.Sums[i*md5.Size:][:md5.Size]
			files = append(files, format.DataFile{
				ItemCount: count, MD5Checksum: base64.StdEncoding.EncodeToString(sum), ETag: hex.EncodeToString(sum),
				DataFileS3Key: e.dataKey(t.Index, i, sum),
			})
			outcome.Items += count
		}
		outcome.Bytes += t.Progress.Bytes
		if c.Time.After(outcome.Ended) {
			outcome.Ended = c.Time
		}
	}
	return files, outcome, nil
}

func (e *Export) summary(outcome Outcome, sseAlgorithm string) format.Summary {
	r := &e.Request
	summary := format.Summary{
		ExportArn: e.ARN(), TableArn: r.TableARN, TableID: e.TableID,
		StartTime: format.Timestamp(e.Started), EndTime: format.Timestamp(outcome.Ended),
		S3Bucket: r.Bucket, S3SseAlgorithm: sseAlgorithm,
		ManifestFilesS3Key: e.key(format.FilesName), OutputFormat: r.Format,
		BilledSizeBytes: outcome.Bytes, ItemCount: outcome.Items,
	}
	if r.Prefix != "" {
		summary.S3Prefix = &r.Prefix
	}
	if r.KMSKeyID != "" {
		summary.S3SseKmsKeyID = &r.KMSKeyID
	}
	if r.Incremental == nil {
		summary.ExportTime = format.Timestamp(e.Time)
		return summary
	}
	summary.ExportType, summary.OutputView = format.IncrementalExport, string(r.Incremental.View)
	summary.ExportFromTime, summary.ExportToTime = format.Timestamp(r.Incremental.From), format.Timestamp(e.Time)
	return summary
}

// deleteUnlisted deletes the export's data files, except those to keep.
func deleteUnlisted(ctx context.Context, bucket objstore.Store, e *Export, keep []format.DataFile) error {
	listed := make(map[string]bool, len(keep))
	for _, f := range keep {
		listed[f.DataFileS3Key] = true
	}
	for o, err := range objstore.All(ctx, bucket, e.dataPrefix()) {
		if err == nil && !listed[o.Key] {
			err = bucket.Delete(ctx, o.Key)
		}
		if err != nil {
			return ignoreRefusal(err)
		}
	}
	return nil
}

// discard deletes what a failed or canceled export has written, so that nothing reads a part of it.
func (s *Service) discard(ctx context.Context, e *Export) error {
	bucket, err := s.bucket(e)
	if err != nil {
		return ignoreRefusal(err)
	}
	for _, name := range []string{
		format.SummaryName, format.SummaryChecksumName, format.SummaryMD5Name,
		format.FilesName, format.FilesChecksumName, format.FilesMD5Name, format.StartedName,
	} {
		if err := bucket.Delete(ctx, e.key(name)); err != nil {
			return ignoreRefusal(err)
		}
	}
	return deleteUnlisted(ctx, bucket, e, nil)
}

// ignoreRefusal lets exports work with a bucket that permits only writes, as DynamoDB's do.
func ignoreRefusal(err error) error {
	if objstore.Permanent(err) {
		return nil
	}
	return err
}
