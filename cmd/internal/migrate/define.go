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
	if s == nil || !aws.ToBool(s.PointInTimeRecoveryEnabled) {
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

type deviationList []deviation

// compare takes "" for a setting that is absent.
func (l *deviationList) compare(setting, have, want string, repair func(context.Context) error) {
	if have == "" && want != "" {
		*l = append(*l, deviation{fmt.Sprintf("%s (%s)", setting, want), repair})
	} else if have != want {
		*l = append(*l, deviation{text: fmt.Sprintf("the change of %s from %s to %s", setting, have, cmp.Or(want, "none"))})
	}
}

// limits has the members of a described table or index that its definition leaves out.
type limits struct {
	IndexName          string
	OnDemandThroughput types.OnDemandThroughput
	WarmThroughput     types.WarmThroughput
}

// compareLimits looks only at the numbers that a file has.
func (l *deviationList) compareLimits(of string, have limits, onDemand *types.OnDemandThroughput, warm *types.WarmThroughput) {
	units := func(n *int64) string {
		if aws.ToInt64(n) <= 0 { // -1 removes a maximum
			return "none"
		}
		return fmt.Sprint(*n)
	}
	compare := func(setting string, have, want *int64) {
		if want != nil {
			l.compare(setting+of, units(have), units(want), nil)
		}
	}
	if onDemand != nil {
		compare("MaxReadRequestUnits", have.OnDemandThroughput.MaxReadRequestUnits, onDemand.MaxReadRequestUnits)
		compare("MaxWriteRequestUnits", have.OnDemandThroughput.MaxWriteRequestUnits, onDemand.MaxWriteRequestUnits)
	}
	if warm != nil {
		compare("the warm ReadUnitsPerSecond", have.WarmThroughput.ReadUnitsPerSecond, warm.ReadUnitsPerSecond)
		compare("the warm WriteUnitsPerSecond", have.WarmThroughput.WriteUnitsPerSecond, warm.WriteUnitsPerSecond)
	}
}

// deviations compares a table with a definition that has the same key. As in CloudFormation, a feature that the
// definition does not mention is off.
func (c *Client) deviations(ctx context.Context, have *table, want *project.Table) (all deviationList, _ error) {
	name, h, w := have.TableName, have.definition, &want.Create
	var state struct {
		TimeToLiveDescription *types.TimeToLiveDescription
		Table                 struct {
			OnDemandThroughput     types.OnDemandThroughput
			WarmThroughput         types.WarmThroughput
			GlobalSecondaryIndexes []limits
		}
	}
	all.compare("the stream", streamView(h), streamView(w), func(ctx context.Context) error {
		return c.update(ctx, &dynamodb.UpdateTableInput{TableName: &name, StreamSpecification: w.StreamSpecification})
	})
	all.compare("the capacity", capacityOf(h.ProvisionedThroughput), capacityOf(w.ProvisionedThroughput), nil)
	haveIndexes, wantIndexes := indexesOf(h), indexesOf(w)
	for _, x := range wantIndexes {
		var existing indexShape
		if i := slices.IndexFunc(haveIndexes, x.sameName); i >= 0 {
			existing = haveIndexes[i]
		}
		all.compare(x.name, existing.shape, x.shape, c.indexRepair(have, w, x.global))
		if existing.global != nil && existing.global.ProvisionedThroughput != nil && x.global.ProvisionedThroughput != nil {
			all.compare("the capacity of "+x.name, capacityOf(existing.global.ProvisionedThroughput), capacityOf(x.global.ProvisionedThroughput), nil)
		}
	}
	for _, x := range haveIndexes {
		if !slices.ContainsFunc(wantIndexes, x.sameName) {
			all = append(all, deviation{text: "the removal of " + x.name})
		}
	}
	if err := c.do(ctx, "DescribeTable", &dynamodb.DescribeTableInput{TableName: &name}, &state); err != nil {
		return all, err
	}
	all.compareLimits("", limits{"", state.Table.OnDemandThroughput, state.Table.WarmThroughput}, w.OnDemandThroughput, w.WarmThroughput)
	for _, x := range w.GlobalSecondaryIndexes {
		for _, existing := range state.Table.GlobalSecondaryIndexes {
			if existing.IndexName == aws.ToString(x.IndexName) {
				all.compareLimits(" of the index "+existing.IndexName, existing, x.OnDemandThroughput, x.WarmThroughput)
			}
		}
	}
	regional, err := c.regionalDeviations(ctx, have, want)
	if all = append(all, regional...); err != nil {
		return all, err
	}
	if err := c.do(ctx, "DescribeTimeToLive", &dynamodb.DescribeTimeToLiveInput{TableName: &name}, &state); err != nil {
		return all, err
	}
	var ttl string
	if d := state.TimeToLiveDescription; d != nil && strings.HasPrefix(string(d.TimeToLiveStatus), "ENABL") {
		ttl = aws.ToString(d.AttributeName)
	}
	all.compare("TTL", ttl, want.TTL, func(ctx context.Context) error { return c.enableTTL(ctx, name, want.TTL) })
	return all, nil
}

// regionalDeviations compares the settings that each replica has on its own.
func (c *Client) regionalDeviations(ctx context.Context, have *table, want *project.Table) (all deviationList, _ error) {
	name, h, d := have.TableName, have.definition, &want.Create
	all.compare("the table class", string(cmp.Or(h.TableClass, types.TableClassStandard)), string(cmp.Or(d.TableClass, types.TableClassStandard)), nil)
	all.compare("deletion protection", fmt.Sprint(aws.ToBool(h.DeletionProtectionEnabled)), fmt.Sprint(aws.ToBool(d.DeletionProtectionEnabled)), nil)
	var state struct {
		ContinuousBackupsDescription struct {
			PointInTimeRecoveryDescription struct {
				PointInTimeRecoveryStatus types.PointInTimeRecoveryStatus
				RecoveryPeriodInDays      int32
			}
		}
		Tags []types.Tag
	}
	w := cmp.Or(want.Recovery, &types.PointInTimeRecoverySpecification{})
	if err := c.do(ctx, "DescribeContinuousBackups", &dynamodb.DescribeContinuousBackupsInput{TableName: &name}, &state); err != nil {
		return all, err
	}
	r := state.ContinuousBackupsDescription.PointInTimeRecoveryDescription
	switch is, should := r.PointInTimeRecoveryStatus == types.PointInTimeRecoveryStatusEnabled, aws.ToBool(w.PointInTimeRecoveryEnabled); {
	case should && !is:
		all = append(all, deviation{"point-in-time recovery", func(ctx context.Context) error { return c.enableRecovery(ctx, name, w) }})
	case is && !should:
		all.compare("point-in-time recovery", "enabled", "disabled", nil)
	case is && w.RecoveryPeriodInDays != nil:
		all.compare("RecoveryPeriodInDays", fmt.Sprint(r.RecoveryPeriodInDays), fmt.Sprint(*w.RecoveryPeriodInDays), nil)
	}
	if err := c.do(ctx, "ListTagsOfResource", &dynamodb.ListTagsOfResourceInput{ResourceArn: &have.TableArn}, &state); err != nil {
		return all, err
	}
	for _, tag := range d.Tags {
		if !slices.ContainsFunc(state.Tags, func(t types.Tag) bool { return describeTag(t) == describeTag(tag) }) {
			all = append(all, deviation{describeTag(tag), func(ctx context.Context) error {
				return c.do(ctx, "TagResource", &dynamodb.TagResourceInput{ResourceArn: &have.TableArn, Tags: []types.Tag{tag}})
			}})
		}
	}
	for _, tag := range state.Tags {
		key := aws.ToString(tag.Key) // AWS sets those with its prefix
		if !strings.HasPrefix(key, "aws:") && !slices.ContainsFunc(d.Tags, func(t types.Tag) bool { return aws.ToString(t.Key) == key }) {
			all = append(all, deviation{text: "the removal of " + describeTag(tag)})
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

func capacityOf(p *types.ProvisionedThroughput) string {
	if p != nil {
		return fmt.Sprintf("%d RCU and %d WCU", aws.ToInt64(p.ReadCapacityUnits), aws.ToInt64(p.WriteCapacityUnits))
	}
	return "on demand"
}

// indexRepair returns nil for a local or vector index.
func (c *Client) indexRepair(have *table, want *dynamodb.CreateTableInput, x *types.GlobalSecondaryIndex) func(context.Context) error {
	if x == nil {
		return nil
	}
	action := &types.CreateGlobalSecondaryIndexAction{IndexName: x.IndexName, KeySchema: x.KeySchema, Projection: x.Projection, WarmThroughput: x.WarmThroughput}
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
