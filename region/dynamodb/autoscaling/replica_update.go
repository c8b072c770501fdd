package autoscaling

import (
	"cmp"
	"context"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// update applies all changes of a request or none. As in DynamoDB, it returns the earlier settings.
func (a *replicaAPI) update(ctx context.Context, in *dynamodb.UpdateTableReplicaAutoScalingInput) (*dynamodb.UpdateTableReplicaAutoScalingOutput, error) {
	name, err := a.tables.TableName(in.TableName)
	if err != nil {
		return nil, err
	}
	changes, err := parseChanges(name, in)
	if err != nil {
		return nil, err
	}
	found, err := a.lookup(ctx, name)
	if err != nil {
		return nil, err
	}
	var before *catalog.Table
	_, err = a.tables.UpdateScaling(ctx, name, func(t *catalog.Table) error {
		switch {
		case t.ID != found.ID || len(a.tables.ReplicaRegions(t)) == 1:
			return noGlobalTable(name)
		case t.Status == catalog.Creating:
			return storage.Errorf(storage.ResourceInUse, "The resource which you are attempting to change is in use.")
		}
		before = t.Clone()
		for _, c := range changes {
			if err := a.apply(t, c); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &dynamodb.UpdateTableReplicaAutoScalingOutput{TableAutoScalingDescription: a.describeTable(before)}, nil
}

func (a *replicaAPI) apply(t *catalog.Table, c replicaChange) error {
	region := cmp.Or(c.region, a.tables.Region())
	if !slices.Contains(a.tables.ReplicaRegions(t), region) {
		return tables.NoReplica(region)
	}
	if x := t.Index(c.Index); c.Index != "" && (x == nil || x.Local || x.Building) {
		return storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Index: %s not found for table: %s", c.Index, t.Name)
	}
	switch {
	case c.disables():
		a.tables.SetScalingIn(t, region, c.ScalingDimension, nil)
	case t.BillingMode == schema.PayPerRequest:
		return invalidReplicaUpdate(t.Name, "Auto scaling cannot be enabled when BillingMode is PAY_PER_REQUEST.")
	case a.noHistory && region == a.tables.Region():
		return invalidReplicaUpdate(t.Name, "Target tracking needs the metric history, which is turned off in region %s.", region)
	default:
		a.tables.SetScalingIn(t, region, c.ScalingDimension, a.updatedTarget(t, region, c))
	}
	return nil
}

// updatedTarget keeps what only Application Auto Scaling sets, and the creation times, which are
// part of the ARNs.
func (a *replicaAPI) updatedTarget(t *catalog.Table, region string, c replicaChange) *catalog.ScalingTarget {
	s, now := c.settings, a.now().UnixMilli()
	replica := catalog.Table{Scaling: a.tables.ScalingIn(t, region)}
	target, registered := replica.ScalingTarget(c.ScalingDimension)
	if !registered {
		target = catalog.ScalingTarget{ScalingDimension: c.ScalingDimension, CreatedMillis: now}
	}
	target.MinUnits, target.MaxUnits = *s.MinimumUnits, *s.MaximumUnits
	target.RoleARN = cmp.Or(aws.ToString(s.AutoScalingRoleArn), target.RoleARN)

	tracking := s.ScalingPolicyUpdate.TargetTrackingScalingPolicyConfiguration
	policy := catalog.ScalingPolicy{
		Name:             cmp.Or(aws.ToString(s.ScalingPolicyUpdate.PolicyName), tables.DefaultPolicyName(t.Name, c.ScalingDimension)),
		CreatedMillis:    now,
		TargetPercent:    *tracking.TargetValue,
		DisableScaleIn:   aws.ToBool(tracking.DisableScaleIn),
		ScaleInCooldown:  aws.ToInt32(tracking.ScaleInCooldown),
		ScaleOutCooldown: aws.ToInt32(tracking.ScaleOutCooldown),
	}
	if policy.Name == target.Policy.Name {
		policy.CreatedMillis = target.Policy.CreatedMillis
	}
	target.Policy = policy
	return &target
}
