package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	aas "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling"
	"github.com/aws/aws-sdk-go-v2/service/applicationautoscaling/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

const (
	namespace      = types.ServiceNamespaceDynamodb
	writeDimension = types.ScalableDimensionDynamoDBTableWriteCapacityUnits
)

var ordersID = new("table/orders")

func scalingClient(d *processtest.Deployment, n *processtest.Node) *aas.Client {
	return aas.New(aas.Options{
		Region: n.Region, BaseEndpoint: &n.URL, HTTPClient: d.HTTP, RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider("key", "secret", ""),
	})
}

// scaleWrites returns the ARNs of the target and the policy.
func scaleWrites(t *testing.T, c *aas.Client) (target, policy *string) {
	target = must.Get(c.RegisterScalableTarget(t.Context(), &aas.RegisterScalableTargetInput{
		ServiceNamespace: namespace, ResourceId: ordersID, ScalableDimension: writeDimension,
		MinCapacity: new(int32(2)), MaxCapacity: new(int32(100)), Tags: map[string]string{"team": "shop"},
	})).ScalableTargetARN
	return target, must.Get(c.PutScalingPolicy(t.Context(), &aas.PutScalingPolicyInput{
		ServiceNamespace: namespace, ResourceId: ordersID, ScalableDimension: writeDimension,
		PolicyName: new("p"), PolicyType: types.PolicyTypeTargetTrackingScaling,
		TargetTrackingScalingPolicyConfiguration: &types.TargetTrackingScalingPolicyConfiguration{
			TargetValue:                   new(10.0),
			PredefinedMetricSpecification: &types.PredefinedMetricSpecification{PredefinedMetricType: types.MetricTypeDynamoDBWriteCapacityUtilization},
		},
	})).PolicyARN
}

func scheduleBounds(t *testing.T, c *aas.Client, after time.Duration, minimum, maximum int32) {
	must.Get(c.PutScheduledAction(t.Context(), &aas.PutScheduledActionInput{
		ServiceNamespace: namespace, ResourceId: ordersID, ScalableDimension: writeDimension,
		ScheduledActionName: new("a"), Schedule: new("rate(1 day)"), StartTime: new(time.Now().Add(after)),
		ScalableTargetAction: &types.ScalableTargetAction{MinCapacity: &minimum, MaxCapacity: &maximum},
	}))
}

func TestSDKScalesATableAcrossAFailover(t *testing.T) {
	options := processtest.Options{Regions: map[string]int{"eu": 3}, Partitions: 1, Configure: func(c *process.Config) { c.MetricHistory = true }}
	processtest.Run(t, options, func(t *testing.T, d *processtest.Deployment) {
		ctx, n := t.Context(), d.At("eu-1")
		n.CreateTable("orders", provisioned(1))
		targetARN, policyARN := scaleWrites(t, scalingClient(d, n))
		c := scalingClient(d, d.At("eu-2"))
		target := must.Get(c.DescribeScalableTargets(ctx, &aas.DescribeScalableTargetsInput{ServiceNamespace: namespace})).ScalableTargets[0]
		policy := must.Get(c.DescribeScalingPolicies(ctx, &aas.DescribeScalingPoliciesInput{ServiceNamespace: namespace})).ScalingPolicies[0]
		tags := must.Get(c.ListTagsForResource(ctx, &aas.ListTagsForResourceInput{ResourceARN: targetARN})).Tags
		if *target.ScalableTargetARN != *targetARN || *target.MaxCapacity != 100 || *policy.PolicyARN != *policyARN || tags["team"] != "shop" {
			t.Errorf("got %+v, %+v, %v", target, policy, tags)
		}

		// 60 units in each of two minutes need 10 units a second at 10%.
		first := time.Now().Round(time.Minute).Add(30 * time.Second)
		for minute := range 2 {
			time.Sleep(time.Until(first.Add(time.Duration(minute) * time.Minute)))
			n.Put("orders", processtest.Item{"pk": processtest.S(fmt.Sprint(minute)), "v": processtest.S(strings.Repeat("x", 59<<10))})
		}
		d.Await("the scale-out", func() bool { return n.Record("orders").WriteUnits == 10 })

		scheduleBounds(t, c, 3*time.Second, 40, 50)
		var leader string
		d.Await("a leader", func() bool {
			for _, name := range d.NodesOf("eu") {
				if g, ok := d.At(name).Node().Host().Group(cluster.CatalogGroup); ok && g.IsLeader() {
					leader = name
				} else {
					n = d.At(name)
				}
			}
			return leader != ""
		})
		d.Stop(leader)
		c = scalingClient(d, n)
		d.Await("the scheduled action", func() bool {
			out, err := c.DescribeScalingActivities(ctx, &aas.DescribeScalingActivitiesInput{ServiceNamespace: namespace})
			return err == nil && *out.ScalingActivities[0].Description == "Setting write capacity units to 40." && n.Record("orders").WriteUnits == 40
		})

		d.Await("the deletion", func() bool {
			_, _ = n.Client.DeleteTable(ctx, &dynamodb.DeleteTableInput{TableName: new("orders")})
			_, err := c.ListTagsForResource(ctx, &aas.ListTagsForResourceInput{ResourceARN: targetARN})
			_, gone := errors.AsType[*types.ResourceNotFoundException](err)
			return gone
		})
	})
}

func TestSDKScalesAStrongTable(t *testing.T) {
	options := processtest.Options{
		Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Partitions: 1, Configure: func(c *process.Config) { c.MetricHistory = true },
	}
	processtest.Run(t, options, func(t *testing.T, d *processtest.Deployment) {
		eu, us := d.At("eu"), d.At("us")
		eu.CreateTable("orders", provisioned(1))
		scaleWrites(t, scalingClient(d, eu))
		eu.MakeStrong("orders", "us", "ap")
		d.Await("the target", func() bool { return len(us.Record("orders").Scaling) == 1 })
		scheduleBounds(t, scalingClient(d, us), time.Second, 30, 40)
		d.Await("the scheduled capacity", func() bool { return eu.Record("orders").WriteUnits == 30 })
		must.Get(scalingClient(d, eu).RegisterScalableTarget(t.Context(), &aas.RegisterScalableTargetInput{
			ServiceNamespace: namespace, ResourceId: ordersID, ScalableDimension: writeDimension, MinCapacity: new(int32(1)), MaxCapacity: new(int32(7)),
		}))
		d.Await("the lower maximum", func() bool { return us.Record("orders").WriteUnits == 7 })
	})
}
