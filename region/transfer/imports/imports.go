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

// API serves the operations. It is safe for concurrent use.
type API struct {
	tables  *tables.Control
	service *Service
}

// NewAPI returns an API.
func NewAPI(tables *tables.Control, service *Service) *API {
	return &API{tables: tables, service: service}
}

// Feature is imports. It also deletes the tables that failed imports and restores have left.
func Feature(env *service.Env) (service.Service, error) {
	return service.Service{
		Operations: NewAPI(service.Use[*tables.Control](env), NewService(*env)).Operations(),
		Run:        func(ctx context.Context) { restore.NewLoader(env.Node()).DeleteOrphans(ctx, env.Jobs, env.Logger) },
	}, nil
}

// Operations returns the operations with their permissions.
func (a *API) Operations() access.Operations {
	return access.Operations{
		access.DynamoDB("ImportTable", access.Decoded(importNeeds), awsjson.Shaped(a.importTable)),
		access.DynamoDB("DescribeImport", access.Decoded(describeNeeds), awsjson.Shaped(a.describeImport)),
		access.DynamoDB("ListImports", access.Decoded(listNeeds), awsjson.Shaped(a.listImports)),
	}
}

func (a *API) importTable(ctx context.Context, in *dynamodb.ImportTableInput) (*output, error) {
	request, err := a.parse(in)
	if err != nil {
		return nil, err
	}
	started, err := a.service.Start(ctx, request)
	switch {
	case errors.Is(err, ingest.ErrConflict):
		return nil, awsjson.NewException("ImportConflictException", "Import conflict: Duplicate request detected with conflicting parameters")
	case errors.Is(err, job.ErrTooMany):
		return nil, awsjson.NewException("LimitExceededException", "Subscriber limit exceeded: Only %d imports can run simultaneously", MaxActive)
	case err != nil:
		return nil, ingest.BucketException(err)
	}
	return a.describe(started)
}

func (a *API) describeImport(ctx context.Context, in *dynamodb.DescribeImportInput) (*output, error) {
	var c validate.Set
	c.Present(in.ImportArn != nil, "importArn")
	c.Length(tables.Text(in.ImportArn), "importArn", minARN, maxARN)
	if err := c.Err(); err != nil {
		return nil, err
	}
	arn, err := a.tables.ParseChildARN(*in.ImportArn, "import")
	if err != nil {
		return nil, err
	}
	found, err := a.service.Get(ctx, arn.ID)
	// Policies were evaluated for the ARN, so all of it must match.
	if errors.Is(err, ErrNotFound) || err == nil && (found.Table.Name != arn.Table || arn.Region != a.tables.Region()) {
		return nil, awsjson.NewException("ImportNotFoundException", "The specified import was not found.")
	} else if err != nil {
		return nil, err
	}
	if found.FailureCode == ingest.CodeInvalidItems && access.Require(ctx, access.ReadObjects(found.Source.Bucket, found.Source.Prefix)...) != nil {
		found.FailureMessage = InvalidItemsMessage + " The causes quote the source, so they need s3:ListBucket and s3:GetObject on it."
	}
	return a.describe(found)
}

func (a *API) listImports(ctx context.Context, in *dynamodb.ListImportsInput) (*dynamodb.ListImportsOutput, error) {
	var c validate.Set
	c.Length(tables.Text(in.TableArn), "tableArn", 1, maxARN)
	c.AtLeast(tables.Int(in.PageSize), "pageSize", 1)
	c.AtMost(tables.Int(in.PageSize), "pageSize", maxPageSize)
	err := c.Err()
	var table, after string
	if err == nil && in.TableArn != nil {
		table, err = a.tables.TableName(in.TableArn)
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
	page, more, err := a.service.List(ctx, table, after, limit)
	if err != nil {
		return nil, err
	}
	out := &dynamodb.ListImportsOutput{ImportSummaryList: []types.ImportSummary{}}
	for _, m := range page {
		out.ImportSummaryList = append(out.ImportSummaryList, a.summarize(m))
	}
	if more {
		out.NextToken = aws.String(ingest.PageToken(page[len(page)-1].ID))
	}
	return out, nil
}
