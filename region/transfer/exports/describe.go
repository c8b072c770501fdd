package exports

import (
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/storage/item"
)

// response is the output of ExportTableToPointInTime and DescribeExport.
type response struct{ ExportDescription description }

type description struct {
	types.ExportDescription
	// DestinationType is in DynamoDB's responses, but not in the SDK.
	DestinationType     string
	FilterSpecification *filterSpecification
}

// filterSpecification is the SDK's type with values that awsjson can write.
type filterSpecification struct {
	KeyConditionExpression, FilterExpression, ProjectionExpression *string

	ExpressionAttributeNames  map[string]string
	ExpressionAttributeValues item.Encoded
}

func status(e *Export) types.ExportStatus {
	switch {
	case e.Outcome == nil:
		return types.ExportStatusInProgress
	case e.Outcome.FailureCode != "":
		return types.ExportStatusFailed
	}
	return types.ExportStatusCompleted
}

func (s *Service) describe(e *Export) *response {
	r := &e.Request
	d := description{DestinationType: "S3", ExportDescription: types.ExportDescription{
		ExportArn: new(e.ARN()), ExportStatus: status(e), StartTime: &e.Started, ClientToken: tables.Optional(r.ClientToken),
		TableArn: &r.TableARN, TableId: &e.TableID, ExportFormat: types.ExportFormat(r.Format), ExportType: types.ExportType(r.Type),
		S3Bucket: &r.Bucket, S3BucketOwner: tables.Optional(r.BucketOwner), S3Prefix: tables.Optional(r.Prefix),
		S3SseAlgorithm: types.S3SseAlgorithm(s.SSEAlgorithm(r)), S3SseKmsKeyId: tables.Optional(r.KMSKeyID),
	}}
	if r.Incremental == nil {
		d.ExportTime = &e.Time
	} else {
		d.IncrementalExportSpecification = &types.IncrementalExportSpecification{
			ExportFromTime: &r.Incremental.From, ExportToTime: &e.Time, ExportViewType: types.ExportViewType(r.Incremental.View),
		}
	}
	if f := r.Filter; f != nil {
		d.FilterSpecification = &filterSpecification{f.KeyCondition, f.Condition, f.Projection, f.Names, f.Values}
	}
	switch o := e.Outcome; d.ExportStatus {
	case types.ExportStatusCompleted:
		d.EndTime, d.ItemCount, d.BilledSizeBytes, d.ExportManifest = &o.Ended, &o.Items, &o.Bytes, new(e.ManifestKey())
	case types.ExportStatusFailed:
		d.EndTime, d.FailureCode, d.FailureMessage = &o.Ended, &o.FailureCode, &o.FailureMessage
	}
	return &response{d}
}
