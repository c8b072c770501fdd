// Package bulkput serves StartBulkPutItems and the operations that describe, list and cancel it.
//
// A bulk operation is a job that reads objects as an import does, and writes their items to an
// existing table as ordinary puts. See docs/develop/bulk-put.md and docs/design/jobs.md.
package bulkput

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/limits/quota"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/multiregion/failover"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	jobKind        = "bulk-put"
	startOperation = "StartBulkPutItems"
	// resourcePrefix and an ID end an operation's ARN.
	resourcePrefix = "bulk-operation/"

	maxActive                    = 50
	maxObjectBytes               = 5 << 30
	defaultPageSize, maxPageSize = 10, 25
	minARN, maxARN               = 37, 1024
)

// Spaces of the system table.
const (
	historySpace  = "bulk"          // ID: the table's name
	tableSpace    = "bulk/tables"   // table ID: the ID of the operation that writes to it
	progressSpace = "bulk/progress" // ID/task: progress
	totalsSpace   = "bulk/totals"   // ID of an operation that has ended: totals
)

// operations runs a region's bulk operations. It is safe for concurrent use.
type operations struct {
	env      *service.Env
	tables   *tables.Control
	jobs     ingest.Jobs
	items    *items.API
	buckets  *quota.Limiter
	throttle *throttle.Limiter
	failover *failover.Service
}

// Feature is bulk put. Writes to store must not count as the requests of clients. observers is read
// only once all features are constructed.
func Feature(store items.Store, buckets *quota.Limiter, observers *usage.Observers) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		ctl := service.Use[*tables.Control](env)
		o := &operations{
			env: env, tables: ctl, jobs: ingest.Jobs{Env: *env, Kind: jobKind, Space: historySpace},
			items: items.New(store, ctl.Home()), buckets: buckets, failover: service.Use[*failover.Service](env),
		}
		o.throttle = service.Use[*throttle.Limiter](env)
		o.items.Observers, o.items.Now = usage.Observers{observers}, env.Node().Now
		env.Jobs.Register(job.Kind{
			Name: jobKind, Plan: o.plan, Step: o.step, Finish: o.finish, Cleanup: o.cleanup,
			MaxActive: maxActive, Retention: ingest.Retention,
		})
		return service.Service{Operations: access.PerAccount(func(member string) access.Operations { return o.in(member).declare() })}, nil
	}
}

// in returns the operations for the requests of an account.
func (o operations) in(member string) *operations {
	o.tables, o.jobs.Member = o.tables.In(member), member
	return &o
}

func (o *operations) declare() access.Operations {
	return access.Operations{
		access.DynamoDB(startOperation, access.Decoded(startNeeds), awsjson.Shaped(o.start)),
		access.DynamoDB("DescribeBulkOperation", access.Decoded(operationNeeds), awsjson.Shaped(o.describe)),
		access.DynamoDB("CancelBulkOperation", access.Decoded(operationNeeds), awsjson.Shaped(o.cancel)),
		access.DynamoDB("ListBulkOperations", access.Always(access.Need{Action: "ListBulkOperations", Resource: resourcePrefix + "*"}), awsjson.Shaped(o.list)),
	}
}

// accountOf returns the ID of the account that has a table.
func (o *operations) accountOf(table string) string {
	member, _ := schema.SplitName(table)
	return cmp.Or(member, o.env.Account)
}

func (o *operations) start(ctx context.Context, in *dynamodb.StartBulkPutItemsInput) (*output, error) {
	sp, err := o.parse(in)
	if err != nil {
		return nil, err
	}
	if sp.ReportConditions {
		// The report shows the stored item of any key.
		if err := access.CheckCopy(ctx, access.Source{Table: sp.Table}); err != nil {
			return nil, err
		}
	}
	if err := o.checkBuckets(sp); err != nil {
		return nil, ingest.BucketException(err)
	}
	identity, _ := json.Marshal(sp) // cannot fail
	j, repeated, err := o.jobs.Submit(ctx, sp.ClientToken, identity, func() (string, []byte, error) {
		t, err := o.availableTable(ctx, sp.Table)
		if err != nil {
			return "", nil, err
		}
		sp.TableID, sp.MemoryBytes = t.ID, o.env.MemoryBudget
		data, err := json.Marshal(sp)
		return t.Name, data, err
	})
	switch {
	case errors.Is(err, ingest.ErrConflict):
		return nil, awsjson.NewException("IdempotentParameterMismatchException", "The client token was already used with different parameters")
	case errors.Is(err, job.ErrTooMany) && o.jobs.Member != "":
		return nil, awsjson.NewException("LimitExceededException", "Subscriber limit exceeded: %v", err)
	case errors.Is(err, job.ErrTooMany):
		return nil, awsjson.NewException("LimitExceededException", "Subscriber limit exceeded: Only %d bulk operations can run simultaneously", maxActive)
	case err != nil:
		return nil, err
	case !repeated:
		// The caller's next request must find the table in use. The plan repeats this, and reports a failure.
		_ = o.lockTable(ctx, sp, ingest.ID(j))
	}
	return o.output(ctx, j)
}

// operationInput is the request of DescribeBulkOperation and CancelBulkOperation.
type operationInput struct{ BulkOperationArn *string }

// find returns the job that a request names.
func (o *operations) find(ctx context.Context, in *operationInput) (*job.Job, error) {
	var c validate.Set
	c.Present(in.BulkOperationArn != nil, "bulkOperationArn")
	c.Length(tables.Text(in.BulkOperationArn), "bulkOperationArn", minARN, maxARN)
	if err := c.Err(); err != nil {
		return nil, err
	}
	parsed, ok := arn.Parse(*in.BulkOperationArn)
	id, isOperation := strings.CutPrefix(parsed.Resource, resourcePrefix)
	if !ok || parsed.Service != "dynamodb" || !isOperation || !validate.IsName(id) || len(id) > validate.MaxName {
		return nil, awsjson.Validationf("Invalid Bulk Operation ARN")
	}
	if !o.tables.Home().Owns(parsed) {
		return nil, validate.AccessDenied()
	}
	j, err := o.jobs.Find(ctx, id)
	if errors.Is(err, job.ErrNotFound) || parsed.Region != o.env.Region {
		return nil, awsjson.NewException("ResourceNotFoundException", "Bulk operation not found: %s", *in.BulkOperationArn)
	}
	return j, err
}

func (o *operations) describe(ctx context.Context, in *operationInput) (*output, error) {
	j, err := o.find(ctx, in)
	if err != nil {
		return nil, err
	}
	return o.output(ctx, j)
}

func (o *operations) cancel(ctx context.Context, in *operationInput) (*dynamodb.CancelBulkOperationOutput, error) {
	j, err := o.find(ctx, in)
	if err != nil {
		return nil, err
	}
	if !j.Active() {
		return nil, awsjson.Validationf("Invalid Request: The bulk operation has already ended as %s", status(j))
	}
	if err := o.env.Jobs.Cancel(ctx, j.ID); errors.Is(err, job.ErrTooLate) {
		return nil, awsjson.Validationf("Invalid Request: The bulk operation is already ending")
	} else if err != nil {
		return nil, err
	}
	return &dynamodb.CancelBulkOperationOutput{BulkOperationArn: o.arn(j), BulkOperationStatus: types.BulkOperationStatusCancelling}, nil
}

func (o *operations) list(ctx context.Context, in *dynamodb.ListBulkOperationsInput) (*dynamodb.ListBulkOperationsOutput, error) {
	var c validate.Set
	c.AtLeast(tables.Int(in.MaxResults), "maxResults", 1)
	c.AtMost(tables.Int(in.MaxResults), "maxResults", maxPageSize)
	err := c.Err()
	var after string
	if err == nil && in.NextToken != nil {
		after, err = ingest.ParsePageToken(*in.NextToken)
	}
	if err != nil {
		return nil, err
	}
	limit := defaultPageSize
	if in.MaxResults != nil {
		limit = int(*in.MaxResults)
	}
	page, more, err := o.jobs.List(ctx, "", after, limit)
	if err != nil {
		return nil, err
	}
	out := &dynamodb.ListBulkOperationsOutput{BulkOperationsSummaryList: []types.BulkOperationSummary{}}
	for _, j := range page {
		out.BulkOperationsSummaryList = append(out.BulkOperationsSummaryList, o.summary(j))
	}
	if more {
		out.NextToken = aws.String(ingest.PageToken(ingest.ID(page[len(page)-1])))
	}
	return out, nil
}
