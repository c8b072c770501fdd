package exports

import (
	"cmp"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/storage/item"
)

// exportInput hides the SDK's FilterSpecification, whose attribute values awsjson.Unmarshal cannot
// read. parseFilter reads it instead.
type exportInput struct {
	dynamodb.ExportTableToPointInTimeInput
	FilterSpecification *struct{}
}

func invalidRequest(text string) error { return awsjson.Validationf("Invalid Request: %s", text) }

func (s *Service) parseRequest(body []byte) (r Request, err error) {
	var in exportInput
	if err := awsjson.Unmarshal(body, &in); err != nil {
		return r, err
	}
	if err := in.checkModel(); err != nil {
		return r, err
	}
	table, err := s.tableName(*in.TableArn)
	if err != nil {
		return r, err
	}
	if err := in.checkCombination(); err != nil {
		return r, err
	}
	r = Request{
		Table: table, TableARN: s.tables.TableARN(table), ClientToken: aws.ToString(in.ClientToken),
		Bucket: *in.S3Bucket, BucketOwner: aws.ToString(in.S3BucketOwner), Prefix: aws.ToString(in.S3Prefix),
		SSEAlgorithm: string(in.S3SseAlgorithm), KMSKeyID: aws.ToString(in.S3SseKmsKeyId),
		Format: cmp.Or(format.Format(in.ExportFormat), format.JSON), Type: string(in.ExportType), Time: normalize(in.ExportTime),
	}
	if spec := in.IncrementalExportSpecification; spec != nil {
		r.Incremental = &Incremental{From: *normalize(spec.ExportFromTime), View: cmp.Or(View(spec.ExportViewType), NewAndOldImages)}
		r.Time = normalize(spec.ExportToTime)
	}
	if in.FilterSpecification != nil {
		r.Filter, err = parseFilter(body)
	}
	return r, err
}

// normalize makes equal times encode equally on all nodes, and keeps years within what JSON can
// represent. The bounds are invalid export times as well.
func normalize(t *time.Time) *time.Time {
	if t == nil {
		return nil
	}
	const year9000 = 221_845_392_000_000
	return new(time.UnixMilli(min(max(t.UnixMilli(), 0), year9000)).UTC())
}

// tableName returns the name in a TableArn parameter, which must be an ARN.
func (s *Service) tableName(text string) (string, error) {
	if _, ok := arn.Parse(text); !ok {
		return "", awsjson.Validationf("One or more parameter values were invalid: tableArn is not a valid ARN")
	}
	return s.tables.Home().Table(tables.Text(&text), "tableArn")
}

func (in *exportInput) checkModel() error {
	var c validate.Set
	c.Present(in.TableArn != nil, "tableArn")
	c.Length(tables.Text(in.TableArn), "tableArn", 1, 1024)
	c.Present(in.S3Bucket != nil, "s3Bucket")
	c.Length(tables.Text(in.S3Bucket), "s3Bucket", 0, 255)
	c.Match(tables.Text(in.S3Bucket), "s3Bucket", validate.BucketPattern)
	c.Match(tables.Text(in.S3BucketOwner), "s3BucketOwner", validate.BucketOwnerPattern)
	c.Length(tables.Text(in.S3Prefix), "s3Prefix", 0, 1024)
	c.Length(tables.Text(in.S3SseKmsKeyId), "s3SseKmsKeyId", 1, 2048)
	c.Length(tables.Text(in.ClientToken), "clientToken", 0, 1024)
	c.Match(tables.Text(in.ClientToken), "clientToken", validate.ClientTokenPattern)
	c.Enum(tables.EnumText(in.S3SseAlgorithm), "s3SseAlgorithm", []string{"AES256", "KMS"})
	c.Enum(tables.EnumText(in.ExportFormat), "exportFormat", []string{"ION", "DYNAMODB_JSON"})
	c.Enum(tables.EnumText(in.ExportType), "exportType", []string{"FULL_EXPORT", "INCREMENTAL_EXPORT"})
	if spec := in.IncrementalExportSpecification; spec != nil {
		c.Enum(tables.EnumText(spec.ExportViewType), "incrementalExportSpecification.exportViewType", []string{"NEW_IMAGE", "NEW_AND_OLD_IMAGES"})
	}
	return c.Err()
}

func (in *exportInput) checkCombination() error {
	spec, incremental := in.IncrementalExportSpecification, in.ExportType == types.ExportTypeIncrementalExport
	switch {
	case incremental && spec == nil:
		return invalidRequest("Incremental Export Specification expected when export type is set as Incremental Export")
	case !incremental && spec != nil:
		return invalidRequest("Export Type expected to be Incremental Export when incremental export specification is provided")
	case incremental && spec.ExportFromTime == nil:
		return invalidRequest("ExportFromTime must be provided in IncrementalExportSpecification")
	case incremental && in.ExportTime != nil:
		return invalidRequest("ExportTime cannot be used with an incremental export; use ExportToTime")
	case in.S3SseKmsKeyId != nil && in.S3SseAlgorithm != types.S3SseAlgorithmKms:
		return invalidRequest("KMS Key Id is not supported for this encryption type")
	}
	return nil
}

// parseFilter reads a request's FilterSpecification and checks its placeholders.
func parseFilter(body []byte) (*Filter, error) {
	x := request.Expressions{Words: request.Bare}
	r := awsjson.NewReader(body)
	for r.Struct("ExportTableToPointInTimeInput") {
		if string(r.Name()) != "FilterSpecification" {
			r.Skip()
			continue
		}
		for r.Struct("FilterSpecification") {
			if !x.Read(r) {
				r.Skip()
			}
		}
	}
	if err := r.End(); err != nil {
		return nil, err
	}
	if x.Condition.Set || x.Update.Set {
		return nil, invalidRequest("FilterSpecification takes no ConditionExpression or UpdateExpression")
	}
	if err := x.Check(new(request.Legacy), []string{"KeyConditionExpression", "FilterExpression", request.ProjectionExpression}, nil); err != nil {
		return nil, err
	}
	if _, err := x.Bindings(); err != nil {
		return nil, err
	}
	f := &Filter{KeyCondition: pointer(x.KeyCondition), Condition: pointer(x.Filter), Projection: pointer(x.Projection), Names: x.Names}
	if x.Values != nil {
		var values []item.Attribute
		for name, value := range x.Values {
			values = append(values, item.Attribute{Name: name, Value: value})
		}
		f.Values = item.Encode(item.NewItem(values...))
	}
	return f, nil
}

func pointer(t awsjson.Text) *string {
	if !t.Set {
		return nil
	}
	return &t.Value
}
