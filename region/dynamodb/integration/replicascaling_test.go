package integration

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	aas "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling"
	aastypes "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/process"
)

type (
	tableUpdate   = dynamodb.UpdateTableInput
	scalingUpdate = dynamodb.UpdateTableReplicaAutoScalingInput
)

var disabled = &types.AutoScalingSettingsUpdate{AutoScalingDisabled: new(true)}

func createReplicas(regions ...string) (updates []types.ReplicationGroupUpdate) {
	for _, region := range regions {
		updates = append(updates, types.ReplicationGroupUpdate{Create: &types.CreateReplicationGroupMemberAction{RegionName: &region}})
	}
	return updates
}

func deleteReplica(region string) types.ReplicationGroupUpdate {
	return types.ReplicationGroupUpdate{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: &region}}
}

func newIndex(name string) tableUpdate {
	return tableUpdate{AttributeDefinitions: []types.AttributeDefinition{age}, GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{{
		Create: &types.CreateGlobalSecondaryIndexAction{IndexName: &name, KeySchema: byAge, Projection: keysOnly, ProvisionedThroughput: throughput(2, 2)},
	}}}
}

// replicate requires write scaling for the request, which gives "us" a replica with its own index capacity.
func replicate(d replicaRig, in tableUpdate) {
	in.ReplicaUpdates[0].Create.GlobalSecondaryIndexes = []types.ReplicaGlobalSecondaryIndex{{
		IndexName: new("ages"), ProvisionedThroughputOverride: &types.ProvisionedThroughputOverride{ReadCapacityUnits: new(int64(8))},
	}}
	d.refused(d.updateTable("eu", in), "Table write capacity should either be Pay-Per-Request or AutoScaled.")
	d.scaleWrites("")
	d.refused(d.updateTable("eu", in), "GSI write capacity should either be Pay-Per-Request or AutoScaled.")
	d.scaleWrites("ages")
	d.refused(d.updateScaling("eu", scalingUpdate{ProvisionedWriteCapacityAutoScalingUpdate: scalingSettings(1, 5)}),
		"ResourceNotFoundException: Global table with name: 'orders' does not exist.")
	must.Succeed(d.t, d.updateTable("eu", in))
	d.At("us").AwaitActive(orders)
	d.At("eu").AwaitActive(orders)
	d.await(d.capacity, "10/10, ages 5/5, us/ages 8", "eu")
	d.await(d.capacity, "10/10, ages 8/5, eu/ages 5", "us")
	d.await(d.scaling, "eu off/1-100@70 ages off/1-100@70, us off/1-100@70 ages off/1-100@70", "eu", "us")
}

func changeCapacity(d replicaRig) {
	out, err := d.At("us").Client.UpdateTableReplicaAutoScaling(d.t.Context(), &scalingUpdate{
		TableName: new(orders), ProvisionedWriteCapacityAutoScalingUpdate: scalingSettings(20, 200), ReplicaUpdates: readsOf("eu", scalingSettings(30, 60)),
	})
	must.Succeed(d.t, err)
	if got := formatScaling(out.TableAutoScalingDescription); got != "eu off/1-100@70 ages off/1-100@70, us off/1-100@70 ages off/1-100@70" {
		d.t.Errorf("the response shows %s, want the earlier settings", got)
	}
	d.await(d.scaling, "eu 30-60@50/20-200@50 ages off/1-100@70, us off/20-200@50 ages off/1-100@70", "eu", "us")
	d.await(d.capacity, "30/20, ages 5/5, us 10, us/ages 8", "eu")
	d.await(d.capacity, "10/20, ages 8/5, eu 30, eu/ages 5", "us")
	if target, _ := d.At("eu").Record(orders).ScalingTarget(catalog.ScalingDimension{}); target.Policy.Name != "DynamoDBReadCapacityUtilization:table/orders" {
		d.t.Errorf("the policy is named %q", target.Policy.Name)
	}

	must.Succeed(d.t, d.updateScaling("eu", scalingUpdate{ReplicaUpdates: readsOf("eu", disabled)}))
	d.await(d.scaling, "eu off/20-200@50 ages off/1-100@70, us off/20-200@50 ages off/1-100@70", "us")
	must.Succeed(d.t, d.updateTable("us", tableUpdate{ProvisionedThroughput: throughput(40, 45)}))
	d.await(d.capacity, "40/45, ages 5/5, us/ages 8", "eu")
	must.Succeed(d.t, d.updateTable("eu", tableUpdate{ReplicaUpdates: []types.ReplicationGroupUpdate{{Update: &types.UpdateReplicationGroupMemberAction{
		RegionName: new("us"), ProvisionedThroughputOverride: &types.ProvisionedThroughputOverride{ReadCapacityUnits: new(int64(7))},
		GlobalSecondaryIndexes: []types.ReplicaGlobalSecondaryIndex{{
			IndexName: new("ages"), ProvisionedThroughputOverride: &types.ProvisionedThroughputOverride{ReadCapacityUnits: new(int64(5))},
		}},
	}}}}))
	d.await(d.capacity, "7/45, ages 5/5, eu 40", "us")
}

func switchBilling(d replicaRig) {
	must.Succeed(d.t, d.updateTable("us", tableUpdate{BillingMode: types.BillingModePayPerRequest}))
	d.await(d.capacity, "0/0, ages 0/0", "eu", "us")
	d.await(d.scaling, "eu off/20-200off ages off/1-100off, us off/20-200off ages off/1-100off", "eu")
	d.refused(d.updateScaling("eu", scalingUpdate{ReplicaUpdates: readsOf("us", scalingSettings(1, 5))}), "PAY_PER_REQUEST")
	most := &types.OnDemandThroughputOverride{MaxReadRequestUnits: new(int64(90))}
	must.Succeed(d.t, d.updateTable("eu", tableUpdate{ReplicaUpdates: []types.ReplicationGroupUpdate{{Update: &types.UpdateReplicationGroupMemberAction{
		RegionName: new("us"), OnDemandThroughputOverride: most,
		GlobalSecondaryIndexes: []types.ReplicaGlobalSecondaryIndex{{IndexName: new("ages"), OnDemandThroughputOverride: most}},
	}}}}))
	d.await(d.capacity, "max 90, ages max 90, eu max -1, eu/ages max -1", "us")

	provision := tableUpdate{BillingMode: types.BillingModeProvisioned, ProvisionedThroughput: throughput(25, 25)}
	d.refused(d.updateTable("eu", provision), "ProvisionedThroughput must be specified for index: ages")
	provision.GlobalSecondaryIndexUpdates = []types.GlobalSecondaryIndexUpdate{{
		Update: &types.UpdateGlobalSecondaryIndexAction{IndexName: new("ages"), ProvisionedThroughput: throughput(3, 4)},
	}}
	must.Succeed(d.t, d.updateTable("eu", provision))
	d.await(d.capacity, "25/25, ages 3/4", "eu", "us")
}

func addIndex(d replicaRig) {
	ages := func(s *types.AutoScalingSettingsUpdate) scalingUpdate {
		return scalingUpdate{GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexAutoScalingUpdate{{IndexName: new("ages"), ProvisionedWriteCapacityAutoScalingUpdate: s}}}
	}
	must.Succeed(d.t, d.updateScaling("us", ages(disabled)))
	d.await(d.scaling, "eu off/20-200@50 ages off/off, us off/20-200@50 ages off/off", "us")
	d.refused(d.updateTable("us", newIndex("more")), "GSI write capacity should either be Pay-Per-Request or AutoScaled.")
	must.Succeed(d.t, d.updateScaling("us", ages(scalingSettings(1, 9))))
	must.Succeed(d.t, d.updateTable("us", newIndex("more")))
	d.await(d.scaling, "eu off/20-200@50 ages off/1-9@50 more off/2-200@50, us off/20-200@50 ages off/1-9@50 more off/2-200@50", "eu")
}

// testLifeCycle takes a provisioned table from one region to "eu" and "us", and back to "us".
func testLifeCycle(t *testing.T, regions []string, add, weaken tableUpdate) {
	runReplicaScaling(t, regions, nil, func(d replicaRig) {
		replicate(d, add)
		_, err := d.At("us").Node().UpdateTable(d.t.Context(), orders, func(t *catalog.Table) error {
			t.Throttling, t.Insights = catalog.ThrottlingObserve, []catalog.Insights{{Enabled: true}}
			return nil
		})
		must.Succeed(d.t, err)
		changeCapacity(d)
		switchBilling(d)
		addIndex(d)
		must.Succeed(d.t, d.updateScaling("eu", scalingUpdate{ReplicaUpdates: readsOf("us", scalingSettings(33, 44))}))
		d.await(d.capacity, "33/25, ages 3/4, more 2/2, eu 25", "us")
		if eu := d.At("eu").Record(orders); eu.Throttling != "" || len(eu.Insights) != 0 {
			d.t.Errorf("eu has the throttling mode or the insights of us: %+v", eu)
		}

		d.At("eu").AwaitActive(orders)
		must.Succeed(d.t, d.updateTable("us", weaken))
		d.Await("the table to be regional", func() bool { return d.At("eu").Record(orders) == nil && d.At("us").Record(orders).Strong == nil })
		d.await(d.capacity, "33/25, ages 3/4, more 2/2", "us")
		d.await(d.scaling, "ResourceNotFoundException", "us")
		if us := d.At("us").Record(orders); len(us.Scaling) != 4 || us.Throttling != catalog.ThrottlingObserve || len(us.Insights) != 1 {
			d.t.Errorf("the remaining table lost settings: %+v", us)
		}
	})
}

func TestReplicaScalingOfAGlobalTable(t *testing.T) {
	testLifeCycle(t, []string{"eu", "us"}, tableUpdate{ReplicaUpdates: createReplicas("us")}, tableUpdate{ReplicaUpdates: []types.ReplicationGroupUpdate{deleteReplica("eu")}})
}

func strongWithWitness() tableUpdate {
	return tableUpdate{
		MultiRegionConsistency: types.MultiRegionConsistencyStrong, ReplicaUpdates: createReplicas("us"),
		GlobalTableWitnessUpdates: []types.GlobalTableWitnessGroupUpdate{{Create: &types.CreateGlobalTableWitnessGroupMemberAction{RegionName: new("ap")}}},
	}
}

func TestReplicaScalingOfAStrongTable(t *testing.T) {
	testLifeCycle(t, []string{"ap", "eu", "us"}, strongWithWitness(), tableUpdate{
		ReplicaUpdates:            []types.ReplicationGroupUpdate{deleteReplica("eu")},
		GlobalTableWitnessUpdates: []types.GlobalTableWitnessGroupUpdate{{Delete: &types.DeleteGlobalTableWitnessGroupMemberAction{RegionName: new("ap")}}},
	})
}

func TestTargetsCannotChangeDuringConversion(t *testing.T) {
	runReplicaScaling(t, []string{"ap", "eu", "us"}, nil, func(d replicaRig) {
		d.scaleWrites("")
		d.scaleWrites("ages")
		must.Succeed(d.t, d.updateTable("eu", strongWithWitness()))
		d.Net.Cut("eu-1", "us-1")
		d.Net.Cut("eu-1", "ap-1")
		_, err := d.autoScaling("eu").DeregisterScalableTarget(d.t.Context(), &aas.DeregisterScalableTargetInput{
			ServiceNamespace: aastypes.ServiceNamespaceDynamodb, ResourceId: new("table/" + orders),
			ScalableDimension: aastypes.ScalableDimensionDynamoDBTableWriteCapacityUnits,
		})
		d.refused(err, "ConcurrentUpdateException")
	})
}

func TestChangesDuringPartitionConverge(t *testing.T) {
	runReplicaScaling(t, []string{"eu", "us"}, nil, func(d replicaRig) {
		replicate(d, tableUpdate{ReplicaUpdates: createReplicas("us")})
		d.Net.Cut("eu-1", "us-1")
		must.Succeed(d.t, d.updateScaling("eu", scalingUpdate{ProvisionedWriteCapacityAutoScalingUpdate: scalingSettings(70, 100)}))
		must.Succeed(d.t, d.updateScaling("us", scalingUpdate{ReplicaUpdates: readsOf("us", scalingSettings(1, 2))}))
		d.await(d.capacity, "2/10, ages 8/5, eu 10, eu/ages 5", "us")
		d.Net.HealAll()
		d.await(d.scaling, "eu off/70-100@50 ages off/1-100@70, us 1-2@50/70-100@50 ages off/1-100@70", "eu", "us")
		d.await(d.capacity, "10/70, ages 5/5, us 2, us/ages 8", "eu")
		d.await(d.capacity, "2/70, ages 8/5, eu 10, eu/ages 5", "us")
	})
}

const replicaScalingUsers = `{"Users": {
	"admin": {"AccessKeys": [{"AccessKeyId": "key", "SecretAccessKey": "secret"}], "Policies": [{"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]}]},
	"local": {"AccessKeys": [{"AccessKeyId": "local", "SecretAccessKey": "secret"}], "Policies": [{"Statement": [
		{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "arn:aws:dynamodb:eu:*:table/orders"}]}]}}}`

func TestRefusedUpdatesChangeNothing(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(file, []byte(replicaScalingUsers), 0o600); err != nil {
		t.Fatal(err)
	}
	runReplicaScaling(t, []string{"eu", "us"}, func(c *process.Config) { c.Credentials = file }, func(d replicaRig) {
		replicate(d, tableUpdate{ReplicaUpdates: createReplicas("us")})
		for want, in := range invalidUpdates() {
			d.refused(d.updateScaling("eu", in), want)
		}
		asLocal := func(in scalingUpdate) error {
			in.TableName = new(orders)
			_, err := d.At("eu").ClientAs("local", "secret").UpdateTableReplicaAutoScaling(d.t.Context(), &in)
			return err
		}
		for _, in := range []scalingUpdate{
			{ProvisionedWriteCapacityAutoScalingUpdate: disabled},
			{GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexAutoScalingUpdate{{IndexName: new("ages"), ProvisionedWriteCapacityAutoScalingUpdate: disabled}}},
			{ReplicaUpdates: readsOf("us", scalingSettings(1, 20))},
		} {
			d.refused(asLocal(in), "arn:aws:dynamodb:us:000000000000:table/orders")
		}
		must.Succeed(d.t, asLocal(scalingUpdate{ReplicaUpdates: readsOf("eu", scalingSettings(1, 20))}))
		d.await(d.scaling, "eu 1-20@50/1-100@70 ages off/1-100@70, us off/1-100@70 ages off/1-100@70", "eu", "us")
	})
}

// invalidUpdates returns requests by a part of their error.
func invalidUpdates() map[string]scalingUpdate {
	edited := func(edit func(*types.AutoScalingSettingsUpdate)) scalingUpdate {
		s := scalingSettings(1, 5)
		edit(s)
		return scalingUpdate{ProvisionedWriteCapacityAutoScalingUpdate: s}
	}
	type settings = types.AutoScalingSettingsUpdate
	return map[string]scalingUpdate{
		"At least one": {},
		"Failed to update settings for global table with name: ‘orders’: Parameters 'MaximumUnits', 'MinimumUnits' are required unless auto scaling is being disabled.": edited(
			func(s *settings) { s.MinimumUnits, s.MaximumUnits = nil, nil }),
		"Parameters 'ScalingPolicyUpdate' are required": edited(func(s *settings) { s.ScalingPolicyUpdate = nil }),
		"must be left blank":                            edited(func(s *settings) { s.AutoScalingDisabled = new(true) }),
		"Maximum capacity cannot be less than minimum":  edited(func(s *settings) { s.MinimumUnits = new(int64(6)) }),
		"greater than or equal to 1":                    edited(func(s *settings) { s.MinimumUnits = new(int64(0)) }),
		"ARN of an IAM role":                            edited(func(s *settings) { s.AutoScalingRoleArn = new("role") }),
		"between 10 and 90": edited(func(s *settings) {
			s.ScalingPolicyUpdate.TargetTrackingScalingPolicyConfiguration.TargetValue = new(91.0)
		}),
		"only once":                    {ReplicaUpdates: append(readsOf("us", disabled), readsOf("us", scalingSettings(1, 5))...)},
		"without these replicas: [ap]": {ProvisionedWriteCapacityAutoScalingUpdate: disabled, ReplicaUpdates: readsOf("ap", disabled)},
		"ResourceNotFoundException: Requested resource not found: Index: none": {
			ProvisionedWriteCapacityAutoScalingUpdate: disabled,
			GlobalSecondaryIndexUpdates:               []types.GlobalSecondaryIndexAutoScalingUpdate{{IndexName: new("none"), ProvisionedWriteCapacityAutoScalingUpdate: disabled}},
		},
	}
}

// raiseIndexAboveMaximum sets 300 write units, once both regions have applied the maximum of 100.
func raiseIndexAboveMaximum(d replicaRig) {
	d.Await("both controllers to apply the index's bounds", func() bool {
		for _, region := range []string{"eu", "us"} {
			n := d.At(region)
			for _, target := range store.TargetsOf(n.Record(orders)) {
				r, err := store.New(systable.New(n.Node())).Get(d.t.Context(), target)
				if err != nil || r.Applied != target.Bounds() {
					return false
				}
			}
		}
		return true
	})
	must.Succeed(d.t, d.updateTable("eu", tableUpdate{GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{{
		Update: &types.UpdateGlobalSecondaryIndexAction{IndexName: new("ages"), ProvisionedThroughput: throughput(5, 300)},
	}}}))
	d.await(d.capacity, "10/10, ages 8/300, eu/ages 5", "us")
}

// The controller of a region that is cut off sees no traffic, and scales in.
func TestIdleRegionDoesNotScaleInTheBusyOne(t *testing.T) {
	runReplicaScaling(t, []string{"eu", "us"}, nil, func(d replicaRig) {
		replicate(d, tableUpdate{ReplicaUpdates: createReplicas("us")})
		eu, us := d.At("eu"), d.At("us")
		raiseIndexAboveMaximum(d)
		d.Net.Cut("eu-1", "us-1")
		large := processtest.Item{"pk": processtest.S("key"), "text": processtest.S(strings.Repeat("x", 200<<10))}
		for start := time.Now(); us.Replicator().Tables().RequestedWrites(us.Record(orders), "") >= 10; time.Sleep(15 * time.Second) {
			if time.Since(start) > time.Hour {
				d.t.Fatal("us never lowered its request")
			}
			eu.Put(orders, large) // 13 units a second
		}
		scaledOut := eu.Record(orders).WriteUnits
		if idle := us.Record(orders).WriteUnits; scaledOut <= 13 || idle != 10 {
			d.t.Fatalf("during the partition, eu has %d write units and us %d", scaledOut, idle)
		}
		d.Await("us to lower its request for the index", func() bool { return us.Replicator().Tables().RequestedWrites(us.Record(orders), "ages") == 1 })
		if units := us.Record(orders).Index("ages").WriteUnits; units != 300 {
			d.t.Errorf("us alone scaled the index in to %d write units", units)
		}
		d.Net.HealAll()
		d.Await("both regions to have the capacity of eu", func() bool {
			settled := maps.EqualFunc(eu.Record(orders).Global.Each, us.Record(orders).Global.Each, func(a, b catalog.Setting) bool { return a.Version == b.Version })
			return settled && us.Record(orders).WriteUnits > 13 && eu.Record(orders).WriteUnits == us.Record(orders).WriteUnits
		})
	})
}
