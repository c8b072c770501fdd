package tables

import (
	"cmp"
	"context"
	"math"
	"regexp"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The limits of Application Auto Scaling and UpdateTableReplicaAutoScaling.
const (
	// MaxScalingTargets leaves room for the targets of deleted indexes. A table with 20 indexes has 42 dimensions.
	MaxScalingTargets = 64
	// MinTargetPercent and MaxTargetPercent bound a policy's target utilization.
	MinTargetPercent, MaxTargetPercent = 10, 90
)

const scalingRole = "role/aws-service-role/dynamodb.application-autoscaling.amazonaws.com/AWSServiceRoleForApplicationAutoScaling_DynamoDBTable"

var rolePattern = regexp.MustCompile(`^arn:[a-z-]{1,20}:iam::[0-9]{12}:role/[\w+=,.@/-]{1,576}$`)

// IsRoleARN reports whether text is the ARN of an IAM role.
func IsRoleARN(text string) bool { return rolePattern.MatchString(text) }

// ScalingRoleARN returns the role to show for a target: its own, or else the service-linked role.
func ScalingRoleARN(target catalog.ScalingTarget, account string) string {
	return cmp.Or(target.RoleARN, arn.IAM(account, scalingRole))
}

// ReplicaCapacity reads and edits the capacity settings in which the replicas of a table differ.
// The methods that edit a record must be called within Tables.UpdateTable.
type ReplicaCapacity interface {
	// Elsewhere returns a table with the settings that it has in another region.
	Elsewhere(t *catalog.Table, region string) *schema.Table
	// Override sets the overrides of any region.
	Override(t *catalog.Table, region string, o schema.Overrides)
	// ReadScaling and SetReadScaling are about the read targets of another region.
	ReadScaling(t *catalog.Table, region string) []catalog.ScalingTarget
	SetReadScaling(t *catalog.Table, region string, targets []catalog.ScalingTarget)
	// RequestedWrites is the write capacity that this region requests for the table or a GSI. The
	// highest request of all replicas is in effect.
	RequestedWrites(t *catalog.Table, index string) int64
	// RequestWrites changes this region's request, and lowers those of the others to limit.
	RequestWrites(t *catalog.Table, index string, units, limit int64)
}

// replicaCapacity returns nil for a table whose record alone decides its capacity.
func (a *Control) replicaCapacity(t *catalog.Table) ReplicaCapacity {
	switch {
	case t.Strong != nil && t.Moving() == nil && a.unions != nil:
		return a.unions
	case t.Global != nil && a.replicas != nil:
		return a.replicas
	}
	return nil
}

// UpdateScaling changes the scalable targets of a table. change edits t.Scaling, perhaps more than
// once. Write targets reach all replicas, and read targets stay in this region.
func (a *Control) UpdateScaling(ctx context.Context, table string, change func(*catalog.Table) error) (*catalog.Table, error) {
	a.CatchUp(ctx) // a strong table's change is first tried on this node's copy of the record
	return a.tables.UpdateTable(ctx, table, func(t *catalog.Table) error {
		if err := alive(t); err != nil {
			return err
		}
		if a.becomingStrong(t) {
			return idle(t)
		}
		return change(t)
	})
}

// ScaledUnits returns the capacity that auto scaling controls in this region, and false if the
// dimension is not provisioned. For the writes of a table with replicas it is this region's request,
// which may be below the capacity in effect.
func (a *Control) ScaledUnits(t *catalog.Table, d catalog.ScalingDimension) (int64, bool) {
	units, ok := t.ProvisionedUnits(d)
	if !ok || t.BillingMode != schema.Provisioned {
		return 0, false
	}
	if replicas := a.replicaCapacity(t); replicas != nil && d.Write {
		return replicas.RequestedWrites(t, d.Index), true
	}
	return units, true
}

// ScaleCapacity changes ScaledUnits, and never the request of another region. It fails with
// ResourceInUse if they are no longer those of decided, the record on which the caller based its decision.
func (a *Control) ScaleCapacity(ctx context.Context, decided *catalog.Table, d catalog.ScalingDimension, units int64) (*catalog.Table, error) {
	if units < 1 || units > maxThroughput {
		return nil, awsjson.Validationf("Given value %d for capacity units is out of bounds", units)
	}
	return a.changeCapacity(ctx, decided, d, func(t *catalog.Table) { a.setScaledUnits(t, d, units, math.MaxInt64) })
}

// ClampCapacity brings a dimension within the bounds of its target, and lowers the write requests of
// other regions to the maximum. It fails as ScaleCapacity does.
func (a *Control) ClampCapacity(ctx context.Context, decided *catalog.Table, d catalog.ScalingDimension) error {
	_, err := a.changeCapacity(ctx, decided, d, func(t *catalog.Table) {
		if target, ok := t.ScalingTarget(d); ok {
			a.SetScalingIn(t, a.region, d, &target)
		}
	})
	return err
}

func (a *Control) changeCapacity(ctx context.Context, decided *catalog.Table, d catalog.ScalingDimension, change func(*catalog.Table)) (*catalog.Table, error) {
	from, _ := a.ScaledUnits(decided, d)
	return a.tables.UpdateTable(ctx, decided.Name, func(t *catalog.Table) error {
		if t.Status == catalog.Creating || t.Status == catalog.Deleting || a.becomingStrong(t) {
			return idle(t)
		}
		if current, ok := a.ScaledUnits(t, d); !ok || current != from || t.ID != decided.ID {
			return storage.Errorf(storage.ResourceInUse, "The capacity of table %s has changed in the meantime", t.Name)
		}
		change(t)
		return nil
	})
}

// becomingStrong reports whether this region cannot change the shared settings of a strong table yet.
func (a *Control) becomingStrong(t *catalog.Table) bool {
	return t.Strong != nil && t.Status != catalog.Active && t.Moving() == nil && !t.Strong.Serves(a.region)
}

// setScaledUnits sets the ScaledUnits of a provisioned dimension, and lowers the write requests of
// other regions to limit. It keeps the billing history and the warm throughput as UpdateTable does.
func (a *Control) setScaledUnits(t *catalog.Table, d catalog.ScalingDimension, units, limit int64) {
	before := t.Table
	switch replicas := a.replicaCapacity(t); {
	case replicas == nil:
		t.SetProvisionedUnits(d, units)
	case d.Write:
		replicas.RequestWrites(t, d.Index, units, limit)
	default:
		replicas.Override(t, a.region, readOverride(d.Index, units))
	}
	t.Billing = catalog.BillingAfter(&before, t.ReadUnits, t.WriteUnits, a.now())
	t.WarmReadUnits, t.WarmWriteUnits = warm(&before)
	catalog.RecordIndexHistory(&before, &t.Table, a.now())
}

func readOverride(index string, units int64) schema.Overrides {
	if index == "" {
		return schema.Overrides{ReadUnits: &units}
	}
	return schema.Overrides{IndexReadUnits: map[string]int64{index: units}}
}

// ReplicaRegions lists the regions in which a table has a replica, in order, including this one.
func (a *Control) ReplicaRegions(t *catalog.Table) []string {
	regions := append(t.Global.Others(a.region), a.region)
	if t.Strong != nil {
		regions = append(regions, t.Strong.Regions...)
	}
	slices.Sort(regions)
	return slices.Compact(regions)
}

// ScalingIn returns the scalable targets of a region's replica.
func (a *Control) ScalingIn(t *catalog.Table, region string) []catalog.ScalingTarget {
	replicas := a.replicaCapacity(t)
	if replicas == nil || region == a.region {
		return t.Scaling
	}
	writes := slices.DeleteFunc(slices.Clone(t.Scaling), func(s catalog.ScalingTarget) bool { return !s.Write })
	return append(writes, replicas.ReadScaling(t, region)...)
}

// SetScalingIn replaces the target of a dimension in a region's replica, or removes it if target is
// nil. It brings the capacity within the new bounds. Call it within UpdateScaling.
func (a *Control) SetScalingIn(t *catalog.Table, region string, d catalog.ScalingDimension, target *catalog.ScalingTarget) {
	replicas := a.replicaCapacity(t)
	local := replicas == nil || d.Write || region == a.region
	edited := t
	if !local {
		edited = &catalog.Table{Table: *replicas.Elsewhere(t, region), Scaling: replicas.ReadScaling(t, region)}
	}
	if target == nil {
		edited.RemoveScalingTarget(d)
	} else {
		addTarget(edited, *target)
	}
	if !local {
		replicas.SetReadScaling(t, region, edited.Scaling)
	}
	requested, provisioned := a.ScaledUnits(edited, d)
	if target == nil || !provisioned {
		return
	}
	inEffect, _ := edited.ProvisionedUnits(d)
	switch units := min(max(requested, target.MinUnits), target.MaxUnits); {
	case units == requested && inEffect <= target.MaxUnits:
	case local:
		a.setScaledUnits(t, d, units, target.MaxUnits)
	default:
		replicas.Override(t, region, readOverride(d.Index, units))
	}
}

// addTarget sets a target. If the table then has too many, it drops one of a deleted index.
func addTarget(t *catalog.Table, target catalog.ScalingTarget) {
	t.SetScalingTarget(target)
	orphan := slices.IndexFunc(t.Scaling, func(s catalog.ScalingTarget) bool { return s.Index != "" && t.Index(s.Index) == nil })
	if len(t.Scaling) > MaxScalingTargets && orphan >= 0 {
		t.RemoveScalingTarget(t.Scaling[orphan].ScalingDimension)
	}
}

// DefaultPolicyName is the name that DynamoDB gives a scaling policy.
func DefaultPolicyName(table string, d catalog.ScalingDimension) string {
	_, table = schema.SplitName(table)
	name := "DynamoDBReadCapacityUtilization:table/" + table
	if d.Write {
		name = "DynamoDBWriteCapacityUtilization:table/" + table
	}
	if d.Index != "" {
		name += "/index/" + d.Index
	}
	return name
}

func writesScaled(t *catalog.Table, index string) bool {
	target, ok := t.ScalingTarget(catalog.ScalingDimension{Index: index, Write: true})
	return ok && target.HasPolicy()
}

// requireWriteScaling refuses replicas of a provisioned table unless it and its GSIs scale their writes.
func requireWriteScaling(t *catalog.Table) error {
	if t.BillingMode == schema.PayPerRequest {
		return nil
	}
	if !writesScaled(t, "") {
		return awsjson.Validationf("Table write capacity should either be Pay-Per-Request or AutoScaled.")
	}
	for _, x := range t.Indexes {
		if !x.Local && !writesScaled(t, x.Name) {
			return awsjson.Validationf("GSI write capacity should either be Pay-Per-Request or AutoScaled.")
		}
	}
	return nil
}

// checkWriteScaling is requireWriteScaling for a record that may lag behind a policy that a client
// has just put through another node.
func (a *Control) checkWriteScaling(ctx context.Context, t *catalog.Table) error {
	if requireWriteScaling(t) == nil {
		return nil
	}
	a.CatchUp(ctx)
	t, err := a.lookup(t.Name, tableNotFound(t.Name))
	if err != nil {
		return err
	}
	return requireWriteScaling(t)
}

// scaleNewIndex gives a new GSI of a table with replicas the write scaling of its table.
func (a *Control) scaleNewIndex(t *catalog.Table, index string) error {
	if t.BillingMode != schema.Provisioned || len(a.ReplicaRegions(t)) == 1 || !writesScaled(t, "") {
		return nil
	}
	// The target of an earlier index of this name outlives it.
	if !writesScaled(t, index) {
		target, _ := t.ScalingTarget(catalog.ScalingDimension{Write: true})
		units, now := t.Index(index).WriteUnits, a.now().UnixMilli()
		target.Index, target.CreatedMillis = index, now
		target.MinUnits, target.MaxUnits = min(target.MinUnits, units), max(target.MaxUnits, units)
		target.Policy.Name, target.Policy.CreatedMillis = DefaultPolicyName(t.Name, target.ScalingDimension), now
		addTarget(t, target)
	}
	return requireWriteScaling(t)
}
