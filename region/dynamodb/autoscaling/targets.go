package autoscaling

import (
	"cmp"
	"context"
	"maps"
	"math"
	"time"

	aas "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling"
	"github.com/aws/aws-sdk-go-v2/service/applicationautoscaling/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
)

func (a *API) register(ctx context.Context, in *aas.RegisterScalableTargetInput) (*aas.RegisterScalableTargetOutput, error) {
	ref, err := subject{in.ServiceNamespace, in.ResourceId, in.ScalableDimension}.parse(a.member, new(validate.Set))
	if err = cmp.Or(err, checkRegistration(in)); err != nil {
		return nil, err
	}
	state, err := a.state(ctx)
	if err != nil {
		return nil, err
	}
	now := a.env.Now()
	planned, err := a.registered(state.Tables[ref.table], ref, in, now)
	if err != nil {
		return nil, err
	}
	// Tags are stored first, so that a failure cannot leave the target without them.
	if err := a.tagNewTarget(ctx, planned, in.Tags); err != nil {
		return nil, err
	}
	table, err := a.update(ctx, ref, missingTable(ref), func(table *catalog.Table) error {
		t, err := a.registered(table, ref, in, now)
		if err != nil {
			return err
		}
		if len(in.Tags) > 0 && t.Key() != planned.Key() {
			return concurrentUpdate()
		}
		table.SetScalingTarget(t.ScalingTarget)
		return nil
	})
	if err != nil {
		return nil, err
	}
	t, ok := ref.in(table)
	if !ok {
		return nil, concurrentUpdate()
	}
	// The controller would apply new bounds too, but not those that are merely set again.
	if err := a.env.ApplyBounds(ctx, t); err != nil && storage.KindOf(err) != storage.ResourceInUse {
		a.env.Logger.Warn("failed to apply the bounds of a scalable target", "table", ref.table, "error", err)
	}
	return &aas.RegisterScalableTargetOutput{ScalableTargetARN: new(a.targetARN(t))}, nil
}

func checkRegistration(in *aas.RegisterScalableTargetInput) error {
	switch {
	case in.RoleARN != nil && !tables.IsRoleARN(*in.RoleARN):
		return awsjson.Validationf("RoleARN must be the ARN of an IAM role")
	case len(in.Tags) > maxTags:
		return awsjson.Validationf(tooManyTags)
	}
	return cmp.Or(checkBounds(in.MinCapacity, in.MaxCapacity), checkTags(in.Tags))
}

func missingTable(ref targetRef) error {
	return awsjson.Validationf("DynamoDB table does not exist: table/%s", ref.table)
}

// registered returns a target as a request would leave it. table may be nil.
func (a *API) registered(table *catalog.Table, ref targetRef, in *aas.RegisterScalableTargetInput, now time.Time) (store.Target, error) {
	t, exists := ref.in(table)
	if !exists {
		if err := a.checkNewTarget(table, ref); err != nil {
			return t, err
		}
		if in.MinCapacity == nil || in.MaxCapacity == nil {
			return t, awsjson.Validationf("MinCapacity and MaxCapacity are required when registering a new scalable target")
		}
		t.Table, t.ScalingDimension, t.CreatedMillis = table, ref.ScalingDimension, now.UnixMilli()
	}
	if in.MinCapacity != nil {
		t.MinUnits = int64(*in.MinCapacity)
	}
	if in.MaxCapacity != nil {
		t.MaxUnits = int64(*in.MaxCapacity)
	}
	if t.MaxUnits < t.MinUnits {
		return t, invertedBounds()
	}
	setIfGiven(&t.RoleARN, in.RoleARN)
	if s := in.SuspendedState; s != nil {
		setIfGiven(&t.ScaleInSuspended, s.DynamicScalingInSuspended)
		setIfGiven(&t.ScaleOutSuspended, s.DynamicScalingOutSuspended)
		setIfGiven(&t.ScheduledSuspended, s.ScheduledScalingSuspended)
	}
	return t, nil
}

func setIfGiven[T any](setting, given *T) {
	if given != nil {
		*setting = *given
	}
}

func (a *API) checkNewTarget(table *catalog.Table, ref targetRef) error {
	if table == nil || table.Status == catalog.Deleting {
		return missingTable(ref)
	}
	if index := table.Index(ref.Index); ref.Index != "" && (index == nil || index.Local) {
		return awsjson.Validationf("DynamoDB global secondary index does not exist: %s", ref.resourceID)
	}
	if _, scalable := a.env.Tables.ScaledUnits(table, ref.ScalingDimension); !scalable {
		return awsjson.Validationf("Validation failed for scalable target. Reason: PAY_PER_REQUEST table mode is not scalable.")
	}
	if len(table.Scaling) >= tables.MaxScalingTargets {
		return storage.Errorf(storage.LimitExceeded, "A table can have at most %d scalable targets. Deregister those of deleted indexes.", tables.MaxScalingTargets)
	}
	return nil
}

func (a *API) tagNewTarget(ctx context.Context, t store.Target, tags map[string]string) error {
	if len(tags) == 0 {
		return nil
	}
	_, exists := t.In(t.Table)
	return a.env.Store.Update(ctx, t, func(r *store.Record) error {
		if exists && !maps.Equal(r.Tags, tags) { // equal tags may be a retry
			return awsjson.Validationf("The scalable target already exists. Use TagResource to change its tags.")
		}
		r.Tags = tags
		return nil
	})
}

func (a *API) deregister(ctx context.Context, in *subject) (*empty, error) {
	ref, err := in.parse(a.member, new(validate.Set))
	if err != nil {
		return nil, err
	}
	var removed store.Target
	err = a.updateTarget(ctx, ref, func(t store.Target) error {
		removed = t
		t.Table.RemoveScalingTarget(t.ScalingDimension)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if r, err := a.env.Store.Get(ctx, removed); err == nil {
		_ = a.env.Store.Delete(ctx, r) // the controller deletes what remains
	}
	return &empty{}, nil
}

func (a *API) describeTargets(ctx context.Context, in *aas.DescribeScalableTargetsInput) (*aas.DescribeScalableTargetsOutput, error) {
	p, err := newPage[types.ScalableTarget]("targets", maxPageSize, in.MaxResults, in.NextToken)
	if err != nil {
		return nil, err
	}
	var c validate.Set
	ids := nameFilter(in.ResourceIds)
	ids.check(&c, "resourceIds")
	targets, err := a.selectTargets(ctx, subject{in.ServiceNamespace, nil, in.ScalableDimension}, &c)
	if err != nil {
		return nil, err
	}
	for _, t := range sorted(targets) {
		if ids.matches(t.ResourceID()) && !p.offer(position(t), a.describeTarget(t)) {
			break
		}
	}
	return &aas.DescribeScalableTargetsOutput{ScalableTargets: p.results, NextToken: p.next}, nil
}

func (a *API) describeTarget(t store.Target) types.ScalableTarget {
	return types.ScalableTarget{
		ServiceNamespace: namespace, ResourceId: new(t.ResourceID()), ScalableDimension: dimensionName(t.ScalingDimension),
		MinCapacity: capacity(t.MinUnits), MaxCapacity: capacity(t.MaxUnits),
		ScalableTargetARN: new(a.targetARN(t)),
		RoleARN:           new(tables.ScalingRoleARN(t.ScalingTarget, a.account)),
		CreationTime:      new(time.UnixMilli(t.CreatedMillis)),
		SuspendedState: &types.SuspendedState{
			DynamicScalingInSuspended: &t.ScaleInSuspended, DynamicScalingOutSuspended: &t.ScaleOutSuspended, ScheduledScalingSuspended: &t.ScheduledSuspended,
		},
	}
}

// capacity converts a bound, where 0 is none. UpdateTableReplicaAutoScaling accepts larger numbers than this API.
func capacity(units int64) *int32 {
	if units == 0 {
		return nil
	}
	return new(int32(min(units, math.MaxInt32)))
}
