// Package exports implements ExportTableToPointInTime, DescribeExport and ListExports.
//
// An export is a job. It writes a table's state at a time, or its changes in a period, from the
// point-in-time archive to a bucket, in the layout of DynamoDB's exports.
package exports

import (
	"cmp"
	"context"
	"errors"
	"regexp"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const defaultPageSize, maxPageSize = 10, 25

var exportID = regexp.MustCompile(`^[0-9]{14}-[0-9a-f]{8}$`)

// API serves the operations.
type API struct {
	tables  *tables.Control
	service *Service
}

// NewAPI returns the API of a region's exports.
func NewAPI(tables *tables.Control, service *Service) *API {
	return &API{tables: tables, service: service}
}

// Feature is exports.
func Feature(env *service.Env) (service.Service, error) {
	api := NewAPI(service.Use[*tables.Control](env), NewService(*env, service.Use[*archiver.Service](env)))
	return service.Service{Operations: api.Operations()}, nil
}

// Operations returns the operations with their permissions.
func (a *API) Operations() access.Operations {
	return access.Operations{
		access.DynamoDB("ExportTableToPointInTime", access.Decoded(exportNeeds), a.exportTable),
		access.DynamoDB("DescribeExport", access.Decoded(describeNeeds), awsjson.Shaped(a.describeExport)),
		access.DynamoDB("ListExports", access.Decoded(listNeeds), awsjson.Shaped(a.listExports)),
	}
}

func (a *API) exportTable(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
	request, err := a.parseRequest(r.Body)
	if err != nil {
		return dst, err
	}
	e, err := a.service.Start(ctx, request, func(p *archiver.Point) error {
		return access.CheckCopy(ctx, access.Source{Table: p.Table.Name, Policy: p.Policy, Definition: &p.Table})
	})
	if err != nil {
		return dst, startError(&request, err)
	}
	return awsjson.AppendShape(dst, a.describe(e)), nil
}

func startError(r *Request, err error) error {
	switch {
	case errors.Is(err, archiver.ErrTableNotFound):
		return awsjson.NewException("TableNotFoundException", "Table not found: %s", r.TableARN)
	case errors.Is(err, archiver.ErrPITRDisabled):
		return awsjson.NewException("PointInTimeRecoveryUnavailableException", "Point in time recovery is not enabled for table '%s'", r.Table)
	case errors.As(err, new(TimeError)):
		return awsjson.NewException("InvalidExportTimeException", "%v", err)
	case errors.Is(err, ErrConflict):
		return awsjson.NewException("ExportConflictException", "Export conflict: Duplicate request detected with conflicting parameters")
	case errors.Is(err, job.ErrTooMany):
		return awsjson.NewException("LimitExceededException", "Subscriber limit exceeded: %v", err)
	case errors.Is(err, objstore.ErrDenied):
		return awsjson.NewException("AccessDeniedException", "%v", err)
	case objstore.Permanent(err):
		return awsjson.Validationf("%v", err)
	}
	return err
}

func (a *API) describeExport(ctx context.Context, in *dynamodb.DescribeExportInput) (*response, error) {
	var c validate.Set
	c.Present(in.ExportArn != nil, "exportArn")
	c.Length(tables.Text(in.ExportArn), "exportArn", 37, 1024)
	if err := c.Err(); err != nil {
		return nil, err
	}
	arn, err := a.tables.ParseChildARN(*in.ExportArn, "export")
	if err != nil {
		return nil, err
	}
	e, err := a.service.Describe(ctx, arn.ID)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	// The caller was authorized for the table that the ARN names.
	if err != nil || e.Request.Table != arn.Table || cmp.Or(a.tables.Home().Region, arn.Region) != arn.Region {
		return nil, awsjson.NewException("ExportNotFoundException", "Export not found: %s", *in.ExportArn)
	}
	return a.describe(e), nil
}

func (a *API) listExports(ctx context.Context, in *dynamodb.ListExportsInput) (*dynamodb.ListExportsOutput, error) {
	var c validate.Set
	c.Length(tables.Text(in.TableArn), "tableArn", 1, 1024)
	c.AtLeast(tables.Int(in.MaxResults), "maxResults", 1)
	c.AtMost(tables.Int(in.MaxResults), "maxResults", maxPageSize)
	if err := c.Err(); err != nil {
		return nil, err
	}
	if in.NextToken != nil && !exportID.MatchString(*in.NextToken) {
		return nil, invalidRequest("NextToken is not from an earlier response")
	}
	out := &dynamodb.ListExportsOutput{ExportSummaries: []types.ExportSummary{}}
	var tableID string
	if in.TableArn != nil {
		name, err := a.tableName(*in.TableArn)
		if err != nil {
			return nil, err
		}
		t, err := a.tables.Lookup(name, archiver.ErrTableNotFound)
		if errors.Is(err, archiver.ErrTableNotFound) {
			return out, nil
		} else if err != nil {
			return nil, err
		}
		tableID = t.ID
	}
	page, more, err := a.service.List(ctx, tableID, aws.ToString(in.NextToken), int(cmp.Or(aws.ToInt32(in.MaxResults), defaultPageSize)))
	if err != nil {
		return nil, err
	}
	for _, e := range page {
		out.ExportSummaries = append(out.ExportSummaries, types.ExportSummary{
			ExportArn: new(e.ARN()), ExportStatus: status(e), ExportType: cmp.Or(types.ExportType(e.Request.Type), types.ExportTypeFullExport),
		})
	}
	if more {
		out.NextToken = &page[len(page)-1].ID
	}
	return out, nil
}
