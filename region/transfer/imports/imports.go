// Package imports implements ImportTable, which creates a table from the objects of a bucket, and
// DescribeImport and ListImports.
//
// An import is a job. Its plan lists the objects, creates the loading table and divides the objects
// among tasks. Invalid items are skipped and counted; any other failure deletes the table.
package imports

import (
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
)

const (
	defaultPageSize, maxPageSize = 10, 25
	minARN, maxARN               = 37, 1024
)

// Feature serves the operations, and registers the import job. It also deletes the tables that failed imports
// and restores have left.
func Feature(env *service.Env) (service.Service, error) {
	s := &Service{env: *env, tables: service.Use[*tables.Control](env), jobs: ingest.Jobs{Env: *env, Kind: jobKind, Space: historySpace}}
	env.Jobs.Register(job.Kind{
		Name: jobKind, Plan: s.plan, Step: s.step, Finish: s.finish, Cleanup: s.cleanup,
		MaxActive: maxActive, Retention: ingest.Retention,
	})
	return service.Service{
		Operations: access.PerAccount(func(member string) access.Operations { return s.in(member).operations() }),
		Run:        func(ctx context.Context) { restore.NewLoader(env.Node()).DeleteOrphans(ctx, env.Jobs, env.Logger) },
	}, nil
}

// in returns the Service for the requests of an account.
func (s Service) in(member string) *Service {
	s.tables, s.jobs.Member = s.tables.In(member), member
	return &s
}

// operations returns the operations with their permissions.
func (s *Service) operations() access.Operations {
	return access.Operations{
		access.DynamoDB("ImportTable", access.Decoded(importNeeds), awsjson.Shaped(s.importTable)),
		access.DynamoDB("DescribeImport", access.Decoded(describeNeeds), awsjson.Shaped(s.describeImport)),
		access.DynamoDB("ListImports", access.Decoded(listNeeds), awsjson.Shaped(s.listImports)),
	}
}

func (s *Service) importTable(ctx context.Context, in *dynamodb.ImportTableInput) (*output, error) {
	request, err := s.parse(in)
	if err != nil {
		return nil, err
	}
	if err := ingest.RequireGrant(s.env.Accounts, s.jobs.Member, request.Source.Bucket, request.Source.Prefix); err != nil {
		return nil, err
	}
	started, err := s.Start(ctx, request)
	switch {
	case errors.Is(err, ingest.ErrConflict):
		return nil, awsjson.NewException("ImportConflictException", "Import conflict: Duplicate request detected with conflicting parameters")
	case errors.Is(err, job.ErrTooMany) && s.jobs.Member != "":
		return nil, awsjson.NewException("LimitExceededException", "Subscriber limit exceeded: %v", err)
	case errors.Is(err, job.ErrTooMany):
		return nil, awsjson.NewException("LimitExceededException", "Subscriber limit exceeded: Only %d imports can run simultaneously", maxActive)
	case err != nil:
		return nil, ingest.BucketException(err)
	}
	return s.describe(started)
}

func (s *Service) describeImport(ctx context.Context, in *dynamodb.DescribeImportInput) (*output, error) {
	var c validate.Set
	c.Present(in.ImportArn != nil, "importArn")
	c.Length(tables.Text(in.ImportArn), "importArn", minARN, maxARN)
	if err := c.Err(); err != nil {
		return nil, err
	}
	arn, err := s.tables.ParseChildARN(*in.ImportArn, "import")
	if err != nil {
		return nil, err
	}
	found, err := s.Get(ctx, arn.ID)
	// Policies were evaluated for the ARN, so all of it must match.
	if errors.Is(err, errNotFound) || err == nil && (found.Table.Name != arn.Table || arn.Region != s.tables.Region()) {
		return nil, awsjson.NewException("ImportNotFoundException", "The specified import was not found.")
	} else if err != nil {
		return nil, err
	}
	if found.FailureCode == ingest.CodeInvalidItems && access.Require(ctx, access.ReadObjects(found.Source.Bucket, found.Source.Prefix)...) != nil {
		found.FailureMessage = invalidItemsMessage + " The causes quote the source, so they need s3:ListBucket and s3:GetObject on it."
	}
	return s.describe(found)
}

func (s *Service) listImports(ctx context.Context, in *dynamodb.ListImportsInput) (*dynamodb.ListImportsOutput, error) {
	var c validate.Set
	c.Length(tables.Text(in.TableArn), "tableArn", 1, maxARN)
	c.AtLeast(tables.Int(in.PageSize), "pageSize", 1)
	c.AtMost(tables.Int(in.PageSize), "pageSize", maxPageSize)
	err := c.Err()
	var table, after string
	if err == nil && in.TableArn != nil {
		table, err = s.tables.TableName(in.TableArn)
	}
	if err == nil && in.NextToken != nil {
		after, err = ingest.ParsePageToken(*in.NextToken)
	}
	if err != nil {
		return nil, err
	}
	limit := defaultPageSize
	if in.PageSize != nil {
		limit = int(*in.PageSize)
	}
	page, more, err := s.List(ctx, table, after, limit)
	if err != nil {
		return nil, err
	}
	out := &dynamodb.ListImportsOutput{ImportSummaryList: []types.ImportSummary{}}
	for _, m := range page {
		out.ImportSummaryList = append(out.ImportSummaryList, s.summarize(m))
	}
	if more {
		out.NextToken = aws.String(ingest.PageToken(page[len(page)-1].ID))
	}
	return out, nil
}
