package migrate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/internal/project"
)

// createDefined creates a table with the settings that CreateTable does not take, but without replicas.
func (c *Client) createDefined(ctx context.Context, name string, t *project.Table) error {
	if err := c.create(ctx, name, t.Create); err != nil {
		return err
	}
	if _, err := c.awaitActive(ctx, name); err != nil {
		return err
	}
	if err := c.enableTTL(ctx, name, t.TTL); err != nil {
		return err
	}
	return c.enableRecovery(ctx, name, t.Recovery)
}

func (c *Client) enableTTL(ctx context.Context, name, attribute string) error {
	if attribute == "" {
		return nil
	}
	return c.do(ctx, "UpdateTimeToLive", &dynamodb.UpdateTimeToLiveInput{
		TableName: &name, TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: &attribute, Enabled: aws.Bool(true)},
	})
}

func (c *Client) enableRecovery(ctx context.Context, name string, s *types.PointInTimeRecoverySpecification) error {
	if s == nil {
		return nil
	}
	for b := (backoff{}); ; { // DynamoDB refuses it for a while after CreateTable
		err := c.do(ctx, "UpdateContinuousBackups", &dynamodb.UpdateContinuousBackupsInput{TableName: &name, PointInTimeRecoverySpecification: s})
		if !c.isAWS() || !isException(err, "ContinuousBackupsUnavailableException") || !b.wait(ctx, outageTimeout) {
			return err
		}
	}
}

// update returns once the table and its indexes are active again.
func (c *Client) update(ctx context.Context, in *dynamodb.UpdateTableInput) error {
	const timeout = 10 * time.Minute
	if err := c.do(ctx, "UpdateTable", in); err != nil {
		return err
	}
	for b := (backoff{}); ; {
		t, err := c.awaitActive(ctx, *in.TableName)
		if err != nil || !slices.ContainsFunc(t.GlobalSecondaryIndexes, func(x indexState) bool { return x.IndexStatus != types.IndexStatusActive }) {
			return err
		}
		if !b.wait(ctx, timeout) {
			return cmp.Or(context.Cause(ctx), fmt.Errorf("an index of %s is not ACTIVE after %v", t.TableName, timeout))
		}
	}
}

// deviation is a way in which an existing table differs from its definition.
type deviation struct {
	text string
	// repair is nil unless the table only lacks something that can be added.
	repair func(context.Context) error
}

// deviations compares a table with a definition that has the same key.
func (c *Client) deviations(ctx context.Context, have *table, want *project.Table) (all []deviation, _ error) {
	name, h, w := have.TableName, have.definition, &want.Create
	var state struct {
		TimeToLiveDescription        *types.TimeToLiveDescription
		ContinuousBackupsDescription *types.ContinuousBackupsDescription
		Tags                         []types.Tag
	}
	err := c.do(ctx, "DescribeTimeToLive", &dynamodb.DescribeTimeToLiveInput{TableName: &name}, &state)
	if err == nil && want.Recovery != nil {
		err = c.do(ctx, "DescribeContinuousBackups", &dynamodb.DescribeContinuousBackupsInput{TableName: &name}, &state)
	}
	if err == nil && len(w.Tags) > 0 {
		err = c.do(ctx, "ListTagsOfResource", &dynamodb.ListTagsOfResourceInput{ResourceArn: &have.TableArn}, &state)
	}
	compare := func(setting, have, want string, repair func(context.Context) error) {
		if have == "" && want != "" {
			all = append(all, deviation{fmt.Sprintf("%s (%s)", setting, want), repair})
		} else if have != want {
			all = append(all, deviation{text: fmt.Sprintf("the change of %s from %s to %s", setting, have, cmp.Or(want, "none"))})
		}
	}
	compare("the stream", streamView(h), streamView(w), func(ctx context.Context) error {
		return c.update(ctx, &dynamodb.UpdateTableInput{TableName: &name, StreamSpecification: w.StreamSpecification})
	})
	compare("the capacity", capacityOf(h), capacityOf(w), nil)
	compare("the table class", string(cmp.Or(h.TableClass, types.TableClassStandard)), string(cmp.Or(w.TableClass, types.TableClassStandard)), nil)
	compare("deletion protection", fmt.Sprint(aws.ToBool(h.DeletionProtectionEnabled)), fmt.Sprint(aws.ToBool(w.DeletionProtectionEnabled)), nil)
	haveIndexes, wantIndexes := indexesOf(h), indexesOf(w)
	for _, x := range wantIndexes {
		var existing string
		if i := slices.IndexFunc(haveIndexes, x.sameName); i >= 0 {
			existing = haveIndexes[i].shape
		}
		compare(x.name, existing, x.shape, c.indexRepair(have, w, x.global))
	}
	for _, x := range haveIndexes {
		if !slices.ContainsFunc(wantIndexes, x.sameName) {
			all = append(all, deviation{text: "the removal of " + x.name})
		}
	}
	if err != nil {
		return all, err
	}
	var ttl string
	if d := state.TimeToLiveDescription; d != nil && strings.HasPrefix(string(d.TimeToLiveStatus), "ENABL") {
		ttl = aws.ToString(d.AttributeName)
	}
	compare("TTL", ttl, want.TTL, func(ctx context.Context) error { return c.enableTTL(ctx, name, want.TTL) })
	if d := state.ContinuousBackupsDescription; d != nil &&
		(d.PointInTimeRecoveryDescription == nil || d.PointInTimeRecoveryDescription.PointInTimeRecoveryStatus != types.PointInTimeRecoveryStatusEnabled) {
		all = append(all, deviation{"point-in-time recovery", func(ctx context.Context) error { return c.enableRecovery(ctx, name, want.Recovery) }})
	}
	for _, tag := range w.Tags {
		if !slices.ContainsFunc(state.Tags, func(t types.Tag) bool { return describeTag(t) == describeTag(tag) }) {
			all = append(all, deviation{describeTag(tag), func(ctx context.Context) error {
				return c.do(ctx, "TagResource", &dynamodb.TagResourceInput{ResourceArn: &have.TableArn, Tags: []types.Tag{tag}})
			}})
		}
	}
	return all, nil
}

func describeTag(t types.Tag) string {
	return fmt.Sprintf("the tag %s=%s", aws.ToString(t.Key), aws.ToString(t.Value))
}

func streamView(d *dynamodb.CreateTableInput) string {
	if s := d.StreamSpecification; s != nil && aws.ToBool(s.StreamEnabled) {
		return string(s.StreamViewType)
	}
	return ""
}

func capacityOf(d *dynamodb.CreateTableInput) string {
	if p := d.ProvisionedThroughput; p != nil {
		return fmt.Sprintf("%d RCU and %d WCU", aws.ToInt64(p.ReadCapacityUnits), aws.ToInt64(p.WriteCapacityUnits))
	}
	return "on demand"
}

// indexRepair returns nil for a local or vector index.
func (c *Client) indexRepair(have *table, want *dynamodb.CreateTableInput, x *types.GlobalSecondaryIndex) func(context.Context) error {
	if x == nil {
		return nil
	}
	action := &types.CreateGlobalSecondaryIndexAction{IndexName: x.IndexName, KeySchema: x.KeySchema, Projection: x.Projection}
	if capacity := have.definition.ProvisionedThroughput; capacity != nil {
		action.ProvisionedThroughput = cmp.Or(x.ProvisionedThroughput, capacity)
	} else {
		action.OnDemandThroughput = x.OnDemandThroughput
	}
	attributes := slices.DeleteFunc(slices.Clone(want.AttributeDefinitions), func(a types.AttributeDefinition) bool {
		return !slices.ContainsFunc(x.KeySchema, func(k types.KeySchemaElement) bool {
			return aws.ToString(k.AttributeName) == aws.ToString(a.AttributeName)
		})
	})
	return func(ctx context.Context) error {
		return c.update(ctx, &dynamodb.UpdateTableInput{
			TableName: &have.TableName, AttributeDefinitions: attributes, GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{{Create: action}},
		})
	}
}

// indexShape is what an application sees of an index.
type indexShape struct {
	name, shape string
	global      *types.GlobalSecondaryIndex
}

func (x indexShape) sameName(other indexShape) bool { return x.name == other.name }

func indexesOf(d *dynamodb.CreateTableInput) (all []indexShape) {
	kinds := map[string]types.ScalarAttributeType{}
	for _, a := range d.AttributeDefinitions {
		kinds[aws.ToString(a.AttributeName)] = a.AttributeType
	}
	shape := func(keys []types.KeySchemaElement, p *types.Projection) string {
		var parts []string
		for _, k := range keys {
			parts = append(parts, fmt.Sprintf("%s:%s %s", aws.ToString(k.AttributeName), kinds[aws.ToString(k.AttributeName)], k.KeyType))
		}
		if p != nil {
			parts = append(parts, strings.Join(append([]string{string(p.ProjectionType)}, slices.Sorted(slices.Values(p.NonKeyAttributes))...), " "))
		}
		return strings.Join(parts, ", ")
	}
	for _, x := range d.GlobalSecondaryIndexes {
		all = append(all, indexShape{"the index " + aws.ToString(x.IndexName), shape(x.KeySchema, x.Projection), &x})
	}
	for _, x := range d.LocalSecondaryIndexes {
		all = append(all, indexShape{name: "the local index " + aws.ToString(x.IndexName), shape: shape(x.KeySchema, x.Projection)})
	}
	for _, x := range d.VectorIndexes {
		v := vectorRules(x, nil)
		all = append(all, indexShape{name: "the vector index " + v.Name, shape: fmt.Sprintf("%s, %d dimensions, %s", v.Attribute, v.Dimensions, v.Distance)})
	}
	return all
}
