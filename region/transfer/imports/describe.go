package imports

import (
	"cmp"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// output is the response of ImportTable and DescribeImport.
type output struct{ ImportTableDescription description }

// description is the SDK's, with counts that are sent even if they are zero.
type description struct {
	types.ImportTableDescription
	ProcessedItemCount, ImportedItemCount, ErrorCount *int64
}

func (s *Service) summarize(m *Import) types.ImportSummary {
	table := s.tables.TableARN(m.Table.Name)
	parsed, _ := arn.Parse(table)
	summary := types.ImportSummary{
		ImportArn:    aws.String(table + "/import/" + m.ID),
		ImportStatus: types.ImportStatus(m.Status),
		InputFormat:  types.InputFormat(m.Format),
		StartTime:    &m.Started,
		TableArn:     &table,
		S3BucketSource: &types.S3BucketSource{
			S3Bucket:      &m.Source.Bucket,
			S3BucketOwner: aws.String(cmp.Or(m.Source.Owner, parsed.Account)),
			S3KeyPrefix:   tables.Optional(m.Source.Prefix),
		},
	}
	if !m.Ended.IsZero() {
		summary.EndTime = &m.Ended
	}
	return summary
}

func (s *Service) describe(m *Import) (*output, error) {
	summary := s.summarize(m)
	d := types.ImportTableDescription{
		ImportArn: summary.ImportArn, ImportStatus: summary.ImportStatus, StartTime: summary.StartTime, EndTime: summary.EndTime,
		TableArn: summary.TableArn, TableId: &m.Table.ID, ClientToken: tables.Optional(m.ClientToken),
		S3BucketSource: summary.S3BucketSource, InputFormat: summary.InputFormat, InputCompressionType: types.InputCompressionType(m.Compression),
		ProcessedSizeBytes: &m.Bytes, FailureCode: tables.Optional(m.FailureCode), FailureMessage: tables.Optional(m.FailureMessage),

		TableCreationParameters: new(types.TableCreationParameters),
	}
	if m.Delimiter != "" || m.Header != nil {
		d.InputFormatOptions = &types.InputFormatOptions{Csv: &types.CsvOptions{Delimiter: tables.Optional(m.Delimiter), HeaderList: m.Header}}
	}
	out := &output{description{
		ImportTableDescription: d, ProcessedItemCount: aws.Int64(m.Imported + m.Errors), ImportedItemCount: &m.Imported, ErrorCount: &m.Errors,
	}}
	return out, awsjson.Unmarshal(m.Parameters, d.TableCreationParameters)
}
