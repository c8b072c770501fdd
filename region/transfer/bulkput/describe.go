package bulkput

import (
	"cmp"
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The values of FailureCode. Others come from package ingest.
const (
	codeTableGone  = "ResourceNotFoundException"
	codeTableInUse = "ResourceInUseException"
	codeCanceled   = "RequestCancelled"
	codeInternal   = "InternalServerError"
)

// output is the response of StartBulkPutItems and DescribeBulkOperation.
type output struct{ BulkOperationDescription description }

// description is the SDK's, with counts that are sent even if they are zero.
type description struct {
	types.BulkOperationDescription
	ProcessedItemCount, FailedItemCount *int64
}

// status shows an outcome only after the cleanup, when no write can follow.
func status(j *job.Job) types.BulkOperationStatus {
	switch {
	case j.Active() && j.State == job.Canceled:
		return types.BulkOperationStatusCancelling
	case j.Active():
		return types.BulkOperationStatusInProgress
	case j.State == job.Canceled:
		return types.BulkOperationStatusCancelled
	case j.State == job.Failed:
		return types.BulkOperationStatusFailed
	case j.Progress.Skipped > 0:
		return types.BulkOperationStatusCompletedWithErrors
	}
	return types.BulkOperationStatusCompleted
}

func (o *operations) arn(j *job.Job) *string {
	return aws.String(arn.Format("dynamodb", o.env.Region, o.accountOf(j.Subject), resourcePrefix+ingest.ID(j)))
}

func (o *operations) summary(j *job.Job) types.BulkOperationSummary {
	s := types.BulkOperationSummary{BulkOperationArn: o.arn(j), BulkOperationStatus: status(j), StartTime: &j.Created}
	if !j.Active() {
		s.EndTime = &j.Ended
	}
	return s
}

func (o *operations) output(ctx context.Context, j *job.Job) (*output, error) {
	sp, err := ingest.Decode[spec](j.Spec)
	if err != nil {
		return nil, err
	}
	s, d := o.summary(j), o.describeRequest(sp)
	d.BulkOperationArn, d.BulkOperationStatus, d.StartTime, d.EndTime = s.BulkOperationArn, s.BulkOperationStatus, s.StartTime, s.EndTime
	if j.Tasks > 0 || j.State == job.Succeeded {
		d.TotalInputBytes = &j.Progress.Total
	}
	switch d.BulkOperationStatus {
	case types.BulkOperationStatusFailed:
		d.FailureCode, d.FailureMessage = aws.String(cmp.Or(j.Code, codeInternal)), new(ingest.WithShortName(j.Error, sp.Table))
	case types.BulkOperationStatusCancelled:
		d.FailureCode, d.FailureMessage = aws.String(codeCanceled), aws.String("The operation was canceled. The items that it wrote remain in the table.")
	}
	counts := &totals{Accepted: j.Progress.Items, Failed: j.Progress.Skipped, InputBytes: j.Progress.Done}
	if !j.Active() {
		// The job's own counts lack the last steps of one that was interrupted.
		record, err := o.env.System.Get(ctx, totalsSpace, ingest.ID(j))
		if err == nil {
			counts, err = ingest.Decode[totals](record.Value)
		}
		if err != nil && !errors.Is(err, systable.ErrNotFound) {
			return nil, err
		}
		d.BulkOperationUsage = []types.BulkOperationUsage{counts.usage(sp.shortName())}
	}
	d.ProcessedInputBytes = &counts.InputBytes
	return &output{description{d, aws.Int64(counts.Accepted + counts.Failed), &counts.Failed}}, nil
}

func (sp *spec) shortName() string {
	_, name := schema.SplitName(sp.Table)
	return name
}

func (o *operations) describeRequest(sp *spec) types.BulkOperationDescription {
	d := types.BulkOperationDescription{
		TableDetails: []types.BulkOperationTableDetail{{TableName: new(sp.shortName()), TableId: &sp.TableID}},
		ClientToken:  tables.Optional(sp.ClientToken), PerformanceTier: types.BulkOperationPerformanceTier(sp.Tier),
		InputS3Configuration: &types.InputS3Configuration{
			S3Bucket: &sp.Input.Bucket, S3KeyPrefix: tables.Optional(sp.Input.Prefix), S3BucketOwner: aws.String(cmp.Or(sp.Input.Owner, o.accountOf(sp.Table))),
			InputFormat: types.BulkOperationInputFormat(sp.Format), InputCompressionType: types.InputCompressionType(sp.Compression),
		},
		OutputS3Configuration: &types.OutputS3Configuration{
			S3Bucket: &sp.Output.Bucket, S3KeyPrefix: tables.Optional(sp.Output.Prefix), S3BucketOwner: aws.String(cmp.Or(sp.Output.Owner, o.accountOf(sp.Table))),
			S3SseAlgorithm: types.S3SseAlgorithm(sp.SSEAlgorithm), S3SseKmsKeyId: tables.Optional(sp.KMSKeyID),
		},
	}
	out := d.OutputS3Configuration
	if sp.ReportErrors {
		out.OutputType = append(out.OutputType, types.OutputTypeEnumError)
	}
	if sp.ReportConditions {
		out.OutputType = append(out.OutputType, types.OutputTypeEnumConditionCheckFailure)
	}
	if sp.MaxWriteUnits > 0 {
		d.MaxWriteRequestUnits = &sp.MaxWriteUnits
	}
	return d
}

func (t *totals) usage(table string) types.BulkOperationUsage {
	sum := t.TableBytes
	byIndex := func(bytes map[string]int64) map[string]types.BulkOperationBytes {
		if len(bytes) == 0 {
			return nil
		}
		indexes := map[string]types.BulkOperationBytes{}
		for name, n := range bytes {
			indexes[name], sum = types.BulkOperationBytes{BulkPutBytes: &n}, sum+n
		}
		return indexes
	}
	u := types.BulkOperationUsage{
		TableName: &table, BulkPutBytes: &sum, Table: &types.BulkOperationBytes{BulkPutBytes: &t.TableBytes},
		GlobalSecondaryIndexes: byIndex(t.GlobalIndexBytes), LocalSecondaryIndexes: byIndex(t.LocalIndexBytes),
	}
	if len(t.VectorIndexBytes) > 0 {
		u.VectorIndexes = map[string]types.BulkOperationVectorBytes{}
	}
	for name, n := range t.VectorIndexBytes {
		u.VectorIndexes[name] = types.BulkOperationVectorBytes{BulkPutVectorBytes: &n}
	}
	return u
}
