package autoscaling

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	aas "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling"
	"github.com/aws/aws-sdk-go-v2/service/applicationautoscaling/types"

	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

func (a *API) describeActivities(ctx context.Context, in *aas.DescribeScalingActivitiesInput) (*aas.DescribeScalingActivitiesOutput, error) {
	p, err := newPage[types.ScalingActivity]("activities", maxPageSize, in.MaxResults, in.NextToken)
	if err != nil {
		return nil, err
	}
	targets, err := a.selectTargets(ctx, subject{in.ServiceNamespace, in.ResourceId, in.ScalableDimension}, new(validate.Set))
	if err != nil {
		return nil, err
	}
	wanted := func(activity store.Activity) bool {
		return activity.Position() > p.after && (activity.Maximum == 0 || aws.ToBool(in.IncludeNotScaledActivities))
	}
	activities := a.env.Store.Timeline(ctx, p.after)
	// One resource has two targets. The timeline also has the activities of other accounts, which must not dominate the cost.
	if len(targets) <= max(2, a.foreignTargets()) {
		activities = a.merged(ctx, targets, wanted, p.size+1)
	}
	for activity, err := range activities {
		if err != nil {
			return nil, err
		}
		t, selected := targets[activity.Target]
		if !selected || !wanted(activity) {
			continue
		}
		if !p.offer(activity.Position(), describeActivity(t, activity)) {
			break
		}
	}
	return &aas.DescribeScalingActivitiesOutput{ScalingActivities: p.results, NextToken: p.next}, nil
}

// foreignTargets counts the targets of other accounts.
func (a *API) foreignTargets() (n int) {
	for _, t := range a.env.Catalog.State().Tables {
		if t.Member() != a.member {
			n += len(t.Scaling)
		}
	}
	return n
}

// merged reads all activities of some targets, and iterates by position over the first limit that are wanted.
func (a *API) merged(ctx context.Context, targets map[string]store.Target, wanted func(store.Activity) bool, limit int) iter.Seq2[store.Activity, error] {
	return func(yield func(store.Activity, error) bool) {
		var all []store.Activity
		for key := range targets {
			for activity, err := range a.env.Store.ActivitiesOf(ctx, key) {
				if err != nil {
					yield(activity, err)
					return
				}
				if wanted(activity) {
					all = append(all, activity)
				}
			}
			slices.SortFunc(all, func(a, b store.Activity) int { return strings.Compare(a.Position(), b.Position()) })
			all = all[:min(len(all), limit)]
		}
		for _, activity := range all {
			if !yield(activity, nil) {
				return
			}
		}
	}
}

func describeActivity(t store.Target, a store.Activity) types.ScalingActivity {
	d := types.ScalingActivity{
		ServiceNamespace: namespace, ResourceId: new(t.ResourceID()), ScalableDimension: dimensionName(t.ScalingDimension),
		ActivityId: new(stableUUID(a.Position())), Description: &a.Description, Cause: &a.Cause, StartTime: &a.Time, EndTime: &a.Time,
		StatusCode: types.ScalingActivityStatusCodeSuccessful, StatusMessage: tables.Optional(a.Message),
	}
	if a.Failed {
		d.StatusCode = types.ScalingActivityStatusCodeFailed
	}
	if a.Maximum != 0 {
		d.NotScaledReasons = []types.NotScaledReason{{Code: new("AlreadyAtMaxCapacity"), MaxCapacity: capacity(a.Maximum)}}
	}
	return d
}
