package autoscaling

import (
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// describeTable lists all replicas. Unlike DescribeTable, it includes this region's.
func (a *replicaAPI) describeTable(t *catalog.Table) *types.TableAutoScalingDescription {
	table := a.tables.Describe(t)
	d := &types.TableAutoScalingDescription{TableName: table.TableName, TableStatus: table.TableStatus}
	for _, region := range a.tables.ReplicaRegions(t) {
		replica := &catalog.Table{Table: t.Table, Scaling: a.tables.ScalingIn(t, region)}
		r := types.ReplicaAutoScalingDescription{
			RegionName:    &region,
			ReplicaStatus: replicaStatus(table, region),

			ReplicaProvisionedReadCapacityAutoScalingSettings:  a.describeSettings(replica, catalog.ScalingDimension{}),
			ReplicaProvisionedWriteCapacityAutoScalingSettings: a.describeSettings(replica, catalog.ScalingDimension{Write: true}),
		}
		for _, x := range table.GlobalSecondaryIndexes {
			r.GlobalSecondaryIndexes = append(r.GlobalSecondaryIndexes, types.ReplicaGlobalSecondaryIndexAutoScalingDescription{
				IndexName:   x.IndexName,
				IndexStatus: x.IndexStatus,

				ProvisionedReadCapacityAutoScalingSettings:  a.describeSettings(replica, catalog.ScalingDimension{Index: *x.IndexName}),
				ProvisionedWriteCapacityAutoScalingSettings: a.describeSettings(replica, catalog.ScalingDimension{Index: *x.IndexName, Write: true}),
			})
		}
		d.Replicas = append(d.Replicas, r)
	}
	return d
}

func replicaStatus(table *types.TableDescription, region string) types.ReplicaStatus {
	for _, r := range table.Replicas {
		if *r.RegionName == region {
			return r.ReplicaStatus
		}
	}
	return types.ReplicaStatus(table.TableStatus)
}

func (a *replicaAPI) describeSettings(replica *catalog.Table, d catalog.ScalingDimension) *types.AutoScalingSettingsDescription {
	settings := &types.AutoScalingSettingsDescription{ScalingPolicies: []types.AutoScalingPolicyDescription{}}
	target, registered := replica.ScalingTarget(d)
	if registered {
		table, _ := arn.Parse(a.tables.TableARN(replica.Name))
		settings.MinimumUnits, settings.MaximumUnits = &target.MinUnits, &target.MaxUnits
		settings.AutoScalingRoleArn = new(tables.ScalingRoleARN(target, table.Account))
	}
	if !target.HasPolicy() || replica.BillingMode == schema.PayPerRequest {
		settings.AutoScalingDisabled = new(true)
		return settings
	}
	p := target.Policy
	settings.ScalingPolicies = append(settings.ScalingPolicies, types.AutoScalingPolicyDescription{
		PolicyName: &p.Name,
		TargetTrackingScalingPolicyConfiguration: &types.AutoScalingTargetTrackingScalingPolicyConfigurationDescription{
			TargetValue:      &p.TargetPercent,
			DisableScaleIn:   ifSet(p.DisableScaleIn),
			ScaleInCooldown:  ifSet(p.ScaleInCooldown),
			ScaleOutCooldown: ifSet(p.ScaleOutCooldown),
		},
	})
	return settings
}

// ifSet returns nil for the zero value, which responses omit.
func ifSet[T comparable](value T) *T {
	var zero T
	if value == zero {
		return nil
	}
	return &value
}
