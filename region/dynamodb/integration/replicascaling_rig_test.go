package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	aas "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling"
	aastypes "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

// replicaRig has regions of one node, and in "eu" the table orders with the index ages.
type replicaRig struct {
	*processtest.Deployment
	t *testing.T
}

func runReplicaScaling(t *testing.T, regions []string, configure func(*process.Config), test func(replicaRig)) {
	o := processtest.Options{Regions: map[string]int{}, Partitions: 1}
	for _, region := range regions {
		o.Regions[region] = 1
	}
	o.Configure = func(c *process.Config) {
		c.MetricHistory = true
		if configure != nil {
			configure(c)
		}
	}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		d.At("eu").CreateTable(orders, func(in *dynamodb.CreateTableInput) {
			in.BillingMode, in.ProvisionedThroughput = types.BillingModeProvisioned, throughput(10, 10)
			in.AttributeDefinitions = append(in.AttributeDefinitions, age)
			in.GlobalSecondaryIndexes = []types.GlobalSecondaryIndex{{
				IndexName: new("ages"), KeySchema: byAge, Projection: keysOnly, ProvisionedThroughput: throughput(5, 5),
			}}
		})
		test(replicaRig{d, t})
	})
}

var (
	age      = types.AttributeDefinition{AttributeName: new("age"), AttributeType: types.ScalarAttributeTypeN}
	byAge    = []types.KeySchemaElement{{AttributeName: new("age"), KeyType: types.KeyTypeHash}}
	keysOnly = &types.Projection{ProjectionType: types.ProjectionTypeKeysOnly}
)

func scalingSettings(least, most int64) *types.AutoScalingSettingsUpdate {
	return &types.AutoScalingSettingsUpdate{MinimumUnits: &least, MaximumUnits: &most, ScalingPolicyUpdate: &types.AutoScalingPolicyUpdate{
		TargetTrackingScalingPolicyConfiguration: &types.AutoScalingTargetTrackingScalingPolicyConfigurationUpdate{TargetValue: new(50.0)},
	}}
}

func readsOf(region string, s *types.AutoScalingSettingsUpdate) []types.ReplicaAutoScalingUpdate {
	return []types.ReplicaAutoScalingUpdate{{RegionName: &region, ReplicaProvisionedReadCapacityAutoScalingUpdate: s}}
}

// refused checks that "code: message" of an error contains want.
func (d replicaRig) refused(err error, want string) {
	d.t.Helper()
	e, ok := errors.AsType[smithy.APIError](err)
	if !ok || !strings.Contains(e.ErrorCode()+": "+e.ErrorMessage(), want) {
		d.t.Errorf("got %v, want %s", err, want)
	}
}

func (d replicaRig) autoScaling(region string) *aas.Client {
	return aas.New(aas.Options{
		Region: region, BaseEndpoint: &d.At(region).URL, HTTPClient: d.HTTP, Credentials: credentials.NewStaticCredentialsProvider("key", "secret", ""),
	})
}

// scaleWrites sets up write scaling in "eu", from 1 to 100 units, with Application Auto Scaling.
func (d replicaRig) scaleWrites(index string) {
	d.t.Helper()
	client := d.autoScaling("eu")
	resource, dimension := "table/"+orders, aastypes.ScalableDimensionDynamoDBTableWriteCapacityUnits
	if index != "" {
		resource, dimension = resource+"/index/"+index, aastypes.ScalableDimensionDynamoDBIndexWriteCapacityUnits
	}
	_, err := client.RegisterScalableTarget(d.t.Context(), &aas.RegisterScalableTargetInput{
		ServiceNamespace: aastypes.ServiceNamespaceDynamodb, ResourceId: &resource, ScalableDimension: dimension,
		MinCapacity: new(int32(1)), MaxCapacity: new(int32(100)),
	})
	must.Succeed(d.t, err)
	_, err = client.PutScalingPolicy(d.t.Context(), &aas.PutScalingPolicyInput{
		ServiceNamespace: aastypes.ServiceNamespaceDynamodb, ResourceId: &resource, ScalableDimension: dimension,
		PolicyName: new("writes"), PolicyType: aastypes.PolicyTypeTargetTrackingScaling,
		TargetTrackingScalingPolicyConfiguration: &aastypes.TargetTrackingScalingPolicyConfiguration{
			TargetValue:                   new(70.0),
			PredefinedMetricSpecification: &aastypes.PredefinedMetricSpecification{PredefinedMetricType: aastypes.MetricTypeDynamoDBWriteCapacityUtilization},
		},
	})
	must.Succeed(d.t, err)
}

func (d replicaRig) updateTable(region string, in dynamodb.UpdateTableInput) error {
	d.At(region).AwaitActive(orders)
	in.TableName = new(orders)
	_, err := d.At(region).Client.UpdateTable(d.t.Context(), &in)
	return err
}

func (d replicaRig) updateScaling(region string, in dynamodb.UpdateTableReplicaAutoScalingInput) error {
	in.TableName = new(orders)
	_, err := d.At(region).Client.UpdateTableReplicaAutoScaling(d.t.Context(), &in)
	return err
}

// await waits until a region's summary is want.
func (d replicaRig) await(summary func(string) string, want string, regions ...string) {
	d.t.Helper()
	for _, region := range regions {
		var last string
		d.Await(region+" to show "+want, func() bool {
			if got := summary(region); got != last {
				last = got
				d.t.Logf("%s shows %s", region, got)
			}
			return last == want
		})
	}
}

// capacity summarizes DescribeTable: the read/write units of the table and its indexes, then the
// overrides of the other replicas.
func (d replicaRig) capacity(region string) string {
	out, err := d.At(region).Client.DescribeTable(d.t.Context(), &dynamodb.DescribeTableInput{TableName: new(orders)})
	if err != nil {
		return err.Error()
	}
	units := func(p *types.ProvisionedThroughputDescription, o *types.OnDemandThroughput) string {
		if o != nil {
			return fmt.Sprint("max ", aws.ToInt64(o.MaxReadRequestUnits))
		}
		return fmt.Sprintf("%d/%d", *p.ReadCapacityUnits, *p.WriteCapacityUnits)
	}
	parts := []string{units(out.Table.ProvisionedThroughput, out.Table.OnDemandThroughput)}
	for _, x := range out.Table.GlobalSecondaryIndexes {
		parts = append(parts, *x.IndexName+" "+units(x.ProvisionedThroughput, x.OnDemandThroughput))
	}
	override := func(name string, p *types.ProvisionedThroughputOverride, o *types.OnDemandThroughputOverride) {
		if p != nil {
			parts = append(parts, fmt.Sprint(name, " ", *p.ReadCapacityUnits))
		}
		if o != nil {
			parts = append(parts, fmt.Sprint(name, " max ", *o.MaxReadRequestUnits))
		}
	}
	for _, r := range out.Table.Replicas {
		override(*r.RegionName, r.ProvisionedThroughputOverride, r.OnDemandThroughputOverride)
		for _, x := range r.GlobalSecondaryIndexes {
			override(*r.RegionName+"/"+*x.IndexName, x.ProvisionedThroughputOverride, x.OnDemandThroughputOverride)
		}
	}
	return strings.Join(parts, ", ")
}

// scaling summarizes DescribeTableReplicaAutoScaling: the read/write settings of each replica and its indexes.
func (d replicaRig) scaling(region string) string {
	out, err := d.At(region).Client.DescribeTableReplicaAutoScaling(d.t.Context(), &dynamodb.DescribeTableReplicaAutoScalingInput{TableName: new(orders)})
	if e, ok := errors.AsType[smithy.APIError](err); ok {
		return e.ErrorCode()
	}
	must.Succeed(d.t, err)
	return formatScaling(out.TableAutoScalingDescription)
}

func formatScaling(table *types.TableAutoScalingDescription) string {
	var replicas []string
	for _, r := range table.Replicas {
		text := *r.RegionName + " " + formatSettings(r.ReplicaProvisionedReadCapacityAutoScalingSettings, r.ReplicaProvisionedWriteCapacityAutoScalingSettings)
		for _, x := range r.GlobalSecondaryIndexes {
			text += " " + *x.IndexName + " " + formatSettings(x.ProvisionedReadCapacityAutoScalingSettings, x.ProvisionedWriteCapacityAutoScalingSettings)
		}
		replicas = append(replicas, text)
	}
	return strings.Join(replicas, ", ")
}

func formatSettings(all ...*types.AutoScalingSettingsDescription) string {
	var parts []string
	for _, s := range all {
		var text string
		if s.MinimumUnits != nil {
			text = fmt.Sprintf("%d-%d", *s.MinimumUnits, *s.MaximumUnits)
		}
		for _, p := range s.ScalingPolicies {
			text += fmt.Sprint("@", *p.TargetTrackingScalingPolicyConfiguration.TargetValue)
		}
		if aws.ToBool(s.AutoScalingDisabled) {
			text += "off"
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, "/")
}
