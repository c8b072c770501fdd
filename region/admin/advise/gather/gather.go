// Package gather collects what package advise analyzes, as a client of one region. Only a failure
// to describe the table is an error: anything else that is missing is recorded with its reason.
package gather

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/region/admin/advise"
	"github.com/roundtabledb/roundtable/region/dynamodb/insights"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Options says what to gather, and from where.
type Options struct {
	// API has the endpoint of the API port.
	API aws.Config
	// HotKeys asks the operations port.
	HotKeys func(ctx context.Context, table string, q insights.Query) (*insights.Report, error)
	// Since is how far to look back. Sample is how long to watch keys that have no Contributor Insights.
	Since, Sample time.Duration
}

// Table returns what is known about a table.
func Table(ctx context.Context, name string, opts Options) (*advise.Observation, error) {
	db := dynamodb.NewFromConfig(opts.API)
	described, err := db.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: &name})
	if err != nil {
		return nil, fmt.Errorf("describe table %s at %s (region %s): %w", name, aws.ToString(opts.API.BaseEndpoint), opts.API.Region, cause(err))
	}
	table := described.Table
	if table == nil {
		return nil, fmt.Errorf("%s is not a DynamoDB endpoint", aws.ToString(opts.API.BaseEndpoint))
	}
	o := describe(table)
	o.Backups = source("dynamodb:DescribeContinuousBackups", readPITR(ctx, db, o))
	if o.Stream {
		o.Tags = source("dynamodb:ListTagsOfResource", readRetention(ctx, db, table.TableArn, o))
	}
	o.HotKeys = source("roundtable:ReadHotKeys", readKeys(ctx, opts, o))

	// Metrics are kept by name, so those of a deleted table must be left out.
	o.End = time.Now().UTC().Truncate(time.Second)
	created := aws.ToTime(table.CreationDateTime).UTC()
	o.Start = later(o.End.Add(-opts.Since), created).Truncate(time.Minute)
	o.End = later(o.End, o.Start)
	streamCreated, _ := time.Parse("2006-01-02T15:04:05.000", aws.ToString(table.LatestStreamLabel))
	o.Metrics = source("cloudwatch:GetMetricData", readMetrics(ctx, cloudwatch.NewFromConfig(opts.API), o, streamCreated))
	return o, ctx.Err()
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func describe(t *types.TableDescription) *advise.Observation {
	tableARN, _ := arn.Parse(aws.ToString(t.TableArn))
	o := &advise.Observation{
		Table: aws.ToString(t.TableName), Region: tableARN.Region,
		Resources:  []advise.Resource{{Items: aws.ToInt64(t.ItemCount), Bytes: aws.ToInt64(t.TableSizeBytes)}},
		Strong:     t.MultiRegionConsistency == types.MultiRegionConsistencyStrong,
		StandardIA: t.TableClassSummary != nil && t.TableClassSummary.TableClass == types.TableClassStandardInfrequentAccess,
		Stream:     t.StreamSpecification != nil && aws.ToBool(t.StreamSpecification.StreamEnabled),
	}
	for _, replica := range t.Replicas {
		if aws.ToString(replica.RegionName) != o.Region && replica.ReplicaStatus != types.ReplicaStatusDeleting {
			o.OtherReplicas++
		}
	}
	for _, x := range t.GlobalSecondaryIndexes {
		o.Resources = append(o.Resources, advise.Resource{
			Index: aws.ToString(x.IndexName), Building: x.IndexStatus == types.IndexStatusCreating || x.IndexStatus == types.IndexStatusDeleting,
			Items: aws.ToInt64(x.ItemCount), Bytes: aws.ToInt64(x.IndexSizeBytes),
		})
	}
	for _, x := range t.LocalSecondaryIndexes {
		o.Resources = append(o.Resources, advise.Resource{
			Index: aws.ToString(x.IndexName), Local: true, Items: aws.ToInt64(x.ItemCount), Bytes: aws.ToInt64(x.IndexSizeBytes),
		})
	}
	return o
}

func readPITR(ctx context.Context, db *dynamodb.Client, o *advise.Observation) error {
	out, err := db.DescribeContinuousBackups(ctx, &dynamodb.DescribeContinuousBackupsInput{TableName: &o.Table})
	if err != nil {
		return err
	}
	if d := out.ContinuousBackupsDescription; d != nil && d.PointInTimeRecoveryDescription != nil {
		o.PITR = d.PointInTimeRecoveryDescription.PointInTimeRecoveryStatus == types.PointInTimeRecoveryStatusEnabled
	}
	return nil
}

func readRetention(ctx context.Context, db *dynamodb.Client, tableARN *string, o *advise.Observation) error {
	table := schema.Table{Tags: map[string]string{}}
	for in := (&dynamodb.ListTagsOfResourceInput{ResourceArn: tableARN}); ; {
		out, err := db.ListTagsOfResource(ctx, in)
		if err != nil {
			return err
		}
		for _, tag := range out.Tags {
			table.Tags[aws.ToString(tag.Key)] = aws.ToString(tag.Value)
		}
		if out.NextToken == nil {
			o.StreamRetention = time.Duration(table.StreamRetentionMillis()) * time.Millisecond
			return nil
		}
		in.NextToken = out.NextToken
	}
}

func readKeys(ctx context.Context, opts Options, o *advise.Observation) error {
	report, err := opts.HotKeys(ctx, o.Table, insights.Query{History: min(opts.Since, insights.MaxHistory), Sample: opts.Sample, Limit: 1})
	switch {
	case err != nil:
		return err
	case report.Region != o.Region:
		return fmt.Errorf("--endpoint is a node of %s, and --endpoint-url one of %s", report.Region, o.Region)
	case len(report.Missing) > 0:
		// The keys of the other nodes may look more skewed, or less, than all of them.
		return fmt.Errorf("the keys of node %s are missing: %s", report.Missing[0].Node, report.Missing[0].Reason)
	}
	for _, s := range report.Sections {
		keys := &advise.Keys{Duration: s.End.Sub(s.Start), Sampled: s.Sampled, Accesses: s.Accesses, Distinct: s.DistinctPartitionKeys}
		if len(s.PartitionKeys) > 0 {
			top := s.PartitionKeys[0]
			keys.Hottest, keys.Share, keys.ReadUnits, keys.WriteUnits = top.Text, top.Share, top.ReadUnits, top.WriteUnits
		}
		for i := range o.Resources {
			if o.Resources[i].Index == s.Index {
				o.Resources[i].Keys = keys
			}
		}
	}
	return nil
}

// source explains the failure of an IAM action.
func source(action string, err error) advise.Source {
	if err == nil {
		return advise.Source{}
	}
	if denied(err) {
		return advise.Source{Status: advise.Denied, Reason: fmt.Sprintf("Needs the permission %s (%v).", action, cause(err))}
	}
	_, operation, _ := strings.Cut(action, ":")
	return advise.Source{Status: advise.Unavailable, Reason: fmt.Sprintf("%s failed: %v", operation, cause(err))}
}

// refusal is an error response of the operations port.
type refusal interface {
	error
	Denied() bool
}

func denied(err error) bool {
	if r, ok := errors.AsType[refusal](err); ok {
		return r.Denied()
	}
	apiErr, ok := errors.AsType[smithy.APIError](err)
	return ok && strings.HasPrefix(apiErr.ErrorCode(), "AccessDenied")
}

// briefError is an API error without the SDK's prefix.
type briefError struct{ smithy.APIError }

func (e briefError) Error() string { return e.ErrorCode() + ": " + e.ErrorMessage() }

// cause removes what the SDK wraps around an error: the operation, the attempts and the request ID.
func cause(err error) error {
	if apiErr, ok := errors.AsType[smithy.APIError](err); ok {
		return briefError{apiErr}
	}
	if netErr, ok := errors.AsType[*url.Error](err); ok {
		return netErr.Err
	}
	return err
}
