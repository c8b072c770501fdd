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
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
)

const defaultPageSize, maxPageSize = 10, 25

var exportID = regexp.MustCompile(`^[0-9]{14}-[0-9a-f]{8}$`)

// Feature serves the operations, and registers the export job.
func Feature(env *service.Env) (service.Service, error) {
	s := &Service{env: *env, tables: service.Use[*tables.Control](env), backups: service.Use[*archiver.Service](env)}
	env.Jobs.Register(job.Kind{Name: jobKind, Plan: s.plan, Step: s.step, Finish: s.finish, Cleanup: s.cleanUp, MaxActive: MaxActive})
	return service.Service{Operations: access.PerAccount(func(member string) access.Operations { return s.in(member).operations() })}, nil
}

// in returns the Service for the requests of an account.
func (s Service) in(member string) *Service {
	s.tables = s.tables.In(member)
	return &s
}

func (s *Service) member() string { return s.tables.Home().Member }

// operations returns the operations with their permissions.
func (s *Service) operations() access.Operations {
	return access.Operations{
		access.DynamoDB("ExportTableToPointInTime", access.Decoded(exportNeeds), s.exportTable),
		access.DynamoDB("DescribeExport", access.Decoded(describeNeeds), awsjson.Shaped(s.describeExport)),
		access.DynamoDB("ListExports", access.Decoded(listNeeds), awsjson.Shaped(s.listExports)),
	}
}

func (s *Service) exportTable(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
	request, err := s.parseRequest(r.Body)
	if err != nil {
		return dst, err
	}
	if err := ingest.RequireGrant(s.env.Accounts, s.member(), request.Bucket, keyPrefix(request.Prefix)); err != nil {
		return dst, err
	}
	e, err := s.Start(ctx, request, func(p *archiver.Point) error {
		return access.CheckCopy(ctx, access.Source{Table: p.Table.Name, Policy: p.Policy, Definition: &p.Table})
	})
	if err != nil {
		return dst, startError(&request, err)
	}
	return awsjson.AppendShape(dst, s.describe(e)), nil
}

func startError(r *Request, err error) error {
	switch {
	case errors.Is(err, archiver.ErrTableNotFound):
		return awsjson.NewException("TableNotFoundException", "Table not found: %s", r.TableARN)
	case errors.Is(err, archiver.ErrPITRDisabled):
		return awsjson.NewException("PointInTimeRecoveryUnavailableException", "Point in time recovery is not enabled for table '%s'", r.Table)
	case errors.Is(err, job.ErrTooMany):
		return awsjson.NewException("LimitExceededException", "Subscriber limit exceeded: %v", err)
	case errors.Is(err, objstore.ErrDenied):
		return awsjson.NewException("AccessDeniedException", "%v", err)
	case objstore.Permanent(err):
		return awsjson.Validationf("%v", err)
	}
	return err
}

func (s *Service) describeExport(ctx context.Context, in *dynamodb.DescribeExportInput) (*response, error) {
	var c validate.Set
	c.Present(in.ExportArn != nil, "exportArn")
	c.Length(tables.Text(in.ExportArn), "exportArn", 37, 1024)
	if err := c.Err(); err != nil {
		return nil, err
	}
	arn, err := s.tables.ParseChildARN(*in.ExportArn, "export")
	if err != nil {
		return nil, err
	}
	e, err := s.Get(ctx, arn.ID)
	if err != nil && !errors.Is(err, errNotFound) {
		return nil, err
	}
	// The caller was authorized for the table that the ARN names.
	if err != nil || e.Request.Table != arn.Table || cmp.Or(s.tables.Home().Region, arn.Region) != arn.Region {
		return nil, awsjson.NewException("ExportNotFoundException", "Export not found: %s", *in.ExportArn)
	}
	return s.describe(e), nil
}

func (s *Service) listExports(ctx context.Context, in *dynamodb.ListExportsInput) (*dynamodb.ListExportsOutput, error) {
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
		name, err := s.tableName(*in.TableArn)
		if err != nil {
			return nil, err
		}
		t, err := s.tables.Lookup(name, archiver.ErrTableNotFound)
		if errors.Is(err, archiver.ErrTableNotFound) {
			return out, nil
		} else if err != nil {
			return nil, err
		}
		tableID = t.ID
	}
	page, more, err := s.List(ctx, tableID, aws.ToString(in.NextToken), int(cmp.Or(aws.ToInt32(in.MaxResults), defaultPageSize)))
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
