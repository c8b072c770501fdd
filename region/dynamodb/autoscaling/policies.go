package autoscaling

import (
	"context"
	"errors"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	aas "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling"
	"github.com/aws/aws-sdk-go-v2/service/applicationautoscaling/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

func metricType(d catalog.ScalingDimension) types.MetricType {
	if d.Write {
		return types.MetricTypeDynamoDBWriteCapacityUtilization
	}
	return types.MetricTypeDynamoDBReadCapacityUtilization
}

func (a *API) policyARN(t store.Target) *string {
	return new(a.childARN(t, "scalingPolicy", "policyName/"+t.Policy.Name))
}

func (a *API) putPolicy(ctx context.Context, in *aas.PutScalingPolicyInput) (*aas.PutScalingPolicyOutput, error) {
	var c validate.Set
	c.Present(in.PolicyName != nil, "policyName")
	c.Length(tables.Text(in.PolicyName), "policyName", 1, maxNameLength)
	c.Match(tables.Text(in.PolicyName), "policyName", `[ -~]+`)
	enum(&c, in.PolicyType, "policyType")
	ref, err := subject{in.ServiceNamespace, in.ResourceId, in.ScalableDimension}.parse(a.member, &c)
	if err != nil {
		return nil, err
	}
	policy, err := parsePolicy(in, ref)
	if err != nil {
		return nil, err
	}
	now := a.env.Now()
	minute := now.Truncate(time.Minute)
	if _, err := a.env.History.Complete(ctx, minute.Add(-time.Minute), minute); errors.Is(err, history.ErrDisabled) {
		return nil, awsjson.Validationf("Target tracking is unavailable: %v", err)
	}
	out := &aas.PutScalingPolicyOutput{Alarms: []types.Alarm{}}
	return out, a.updateTarget(ctx, ref, func(t store.Target) error {
		switch {
		case t.Policy.Name == policy.Name:
			policy.CreatedMillis = t.Policy.CreatedMillis
		case t.HasPolicy():
			return awsjson.Validationf("Only one TargetTrackingScaling policy for a given metric specification is allowed.")
		case in.PolicyType == "":
			return awsjson.Validationf("PolicyType is required when creating a scaling policy")
		default:
			policy.CreatedMillis = now.UnixMilli()
		}
		t.Policy = policy
		t.Table.SetScalingTarget(t.ScalingTarget)
		out.PolicyARN = a.policyARN(t)
		return nil
	})
}

func parsePolicy(in *aas.PutScalingPolicyInput, ref targetRef) (catalog.ScalingPolicy, error) {
	var err error
	c := in.TargetTrackingScalingPolicyConfiguration
	switch {
	case in.PolicyType != "" && in.PolicyType != types.PolicyTypeTargetTrackingScaling:
		err = unsupported("PolicyType " + string(in.PolicyType))
	case in.StepScalingPolicyConfiguration != nil:
		err = unsupported("StepScalingPolicyConfiguration")
	case in.PredictiveScalingPolicyConfiguration != nil:
		err = unsupported("PredictiveScalingPolicyConfiguration")
	case c == nil:
		err = awsjson.Validationf("TargetTrackingScalingPolicyConfiguration is required")
	case c.CustomizedMetricSpecification != nil:
		err = unsupported("CustomizedMetricSpecification")
	case c.PredefinedMetricSpecification == nil || c.PredefinedMetricSpecification.PredefinedMetricType != metricType(ref.ScalingDimension):
		err = awsjson.Validationf("Scalable dimension %s only supports the following predefined metric types: %s", in.ScalableDimension, metricType(ref.ScalingDimension))
	case c.PredefinedMetricSpecification.ResourceLabel != nil:
		err = unsupported("ResourceLabel")
	case c.TargetValue == nil || *c.TargetValue < tables.MinTargetPercent || *c.TargetValue > tables.MaxTargetPercent:
		err = awsjson.Validationf("TargetValue must be between %d and %d", tables.MinTargetPercent, tables.MaxTargetPercent)
	case aws.ToInt32(c.ScaleInCooldown) < 0 || aws.ToInt32(c.ScaleOutCooldown) < 0:
		err = awsjson.Validationf("ScaleInCooldown and ScaleOutCooldown cannot be negative")
	}
	if err != nil {
		return catalog.ScalingPolicy{}, err
	}
	return catalog.ScalingPolicy{
		Name: *in.PolicyName, TargetPercent: *c.TargetValue, DisableScaleIn: aws.ToBool(c.DisableScaleIn),
		ScaleInCooldown: aws.ToInt32(c.ScaleInCooldown), ScaleOutCooldown: aws.ToInt32(c.ScaleOutCooldown),
	}, nil
}

func (a *API) deletePolicy(ctx context.Context, in *aas.DeleteScalingPolicyInput) (*empty, error) {
	var c validate.Set
	c.Present(in.PolicyName != nil, "policyName")
	c.Length(tables.Text(in.PolicyName), "policyName", 1, maxTextLength)
	ref, err := subject{in.ServiceNamespace, in.ResourceId, in.ScalableDimension}.parse(a.member, &c)
	if err != nil {
		return nil, err
	}
	return &empty{}, a.updateTarget(ctx, ref, func(t store.Target) error {
		if t.Policy.Name != *in.PolicyName {
			return notFound("No scaling policy found for %v, policy name: %s", ref, *in.PolicyName)
		}
		t.Policy = catalog.ScalingPolicy{}
		t.Table.SetScalingTarget(t.ScalingTarget)
		return nil
	})
}

func (a *API) describePolicies(ctx context.Context, in *aas.DescribeScalingPoliciesInput) (*aas.DescribeScalingPoliciesOutput, error) {
	p, err := newPage[types.ScalingPolicy]("policies", policyPageSize, in.MaxResults, in.NextToken)
	if err != nil {
		return nil, err
	}
	var c validate.Set
	names := nameFilter(in.PolicyNames)
	names.check(&c, "policyNames")
	targets, err := a.selectTargets(ctx, subject{in.ServiceNamespace, in.ResourceId, in.ScalableDimension}, &c)
	if err != nil {
		return nil, err
	}
	for _, t := range sorted(targets) {
		if t.HasPolicy() && names.matches(t.Policy.Name) && !p.offer(position(t), a.describePolicy(t)) {
			break
		}
	}
	return &aas.DescribeScalingPoliciesOutput{ScalingPolicies: p.results, NextToken: p.next}, nil
}

func (a *API) describePolicy(t store.Target) types.ScalingPolicy {
	return types.ScalingPolicy{
		ServiceNamespace: namespace, ResourceId: new(t.ResourceID()), ScalableDimension: dimensionName(t.ScalingDimension),
		PolicyName: &t.Policy.Name, PolicyARN: a.policyARN(t), PolicyType: types.PolicyTypeTargetTrackingScaling,
		CreationTime: new(time.UnixMilli(t.Policy.CreatedMillis)), Alarms: []types.Alarm{},
		TargetTrackingScalingPolicyConfiguration: &types.TargetTrackingScalingPolicyConfiguration{
			PredefinedMetricSpecification: &types.PredefinedMetricSpecification{PredefinedMetricType: metricType(t.ScalingDimension)},

			TargetValue: &t.Policy.TargetPercent, DisableScaleIn: &t.Policy.DisableScaleIn,
			ScaleInCooldown: &t.Policy.ScaleInCooldown, ScaleOutCooldown: &t.Policy.ScaleOutCooldown,
		},
	}
}
