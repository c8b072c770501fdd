package autoscaling

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/aws/aws-sdk-go-v2/aws"
	aas "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling"
	"github.com/aws/aws-sdk-go-v2/service/applicationautoscaling/types"

	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/schedule"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	maxActions = 200
	// maxActionBytes leaves room for the largest tags in a target's record.
	maxActionBytes = 256 << 10
	// atGrace is how far in the past an at expression may be and still run, since a script that
	// means "now" always is.
	atGrace = time.Minute
)

func (a *API) putAction(ctx context.Context, in *aas.PutScheduledActionInput) (*empty, error) {
	var c validate.Set
	c.Present(in.ScheduledActionName != nil, "scheduledActionName")
	c.Length(tables.Text(in.ScheduledActionName), "scheduledActionName", 1, maxNameLength)
	c.Length(tables.Text(in.Schedule), "schedule", 1, maxTextLength)
	c.Length(tables.Text(in.Timezone), "timezone", 1, maxTextLength)
	ref, err := subject{in.ServiceNamespace, in.ResourceId, in.ScalableDimension}.parse(a.member, &c)
	if err != nil {
		return nil, err
	}
	if err := checkAction(in); err != nil {
		return nil, err
	}
	t, err := a.find(ctx, ref)
	if err != nil {
		return nil, err
	}
	now := a.env.Now().Truncate(time.Millisecond)
	return &empty{}, a.env.Store.Update(ctx, t, func(r *store.Record) error {
		i, exists := r.FindAction(*in.ScheduledActionName)
		if !exists {
			if in.Schedule == nil || in.ScalableTargetAction == nil {
				return awsjson.Validationf("Schedule and ScalableTargetAction are required when creating a scheduled action")
			}
			r.Actions = slices.Insert(r.Actions, i, store.Action{Name: *in.ScheduledActionName, Created: now})
		}
		if err := editAction(&r.Actions[i], in, now); err != nil {
			return err
		}
		return checkActionLimits(r.Actions)
	})
}

func checkAction(in *aas.PutScheduledActionInput) error {
	name := *in.ScheduledActionName
	if strings.Trim(name, " ") != name || strings.ContainsAny(name, ":/|") || strings.ContainsFunc(name, unicode.IsControl) {
		return awsjson.Validationf("ScheduledActionName cannot contain control characters, ':', '/' or '|', or begin or end with a space")
	}
	for _, t := range []*time.Time{in.StartTime, in.EndTime} {
		if t != nil && (t.Unix() < 0 || t.UTC().Year() > schedule.LastYear) {
			return awsjson.Validationf("StartTime and EndTime must be in the years 1970 to %d", schedule.LastYear)
		}
	}
	if in.StartTime != nil && in.EndTime != nil && in.EndTime.Before(*in.StartTime) {
		return awsjson.Validationf("EndTime cannot be before StartTime")
	}
	bounds := in.ScalableTargetAction
	if bounds == nil {
		return nil
	}
	if bounds.MinCapacity == nil && bounds.MaxCapacity == nil {
		return awsjson.Validationf("ScalableTargetAction requires MinCapacity, MaxCapacity or both")
	}
	return checkBounds(bounds.MinCapacity, bounds.MaxCapacity)
}

// editAction keeps what the request omits, except for the start and end times, as AWS does.
func editAction(action *store.Action, in *aas.PutScheduledActionInput, now time.Time) error {
	if bounds := in.ScalableTargetAction; bounds != nil {
		action.Min, action.Max = int64(aws.ToInt32(bounds.MinCapacity)), int64(aws.ToInt32(bounds.MaxCapacity))
	}
	timing := action.Timing
	setIfGiven(&timing.Schedule, in.Schedule)
	setIfGiven(&timing.Timezone, in.Timezone)
	timing.Start, timing.End = aws.ToTime(in.StartTime), aws.ToTime(in.EndTime)
	if timing.Equal(action.Timing) {
		return nil // a retry must neither repeat a run nor drop one that is due
	}
	action.Timing, action.Since = timing, now
	runs, err := action.Runs()
	if err != nil {
		return awsjson.Validationf("Invalid schedule %s: %v", timing.Schedule, err)
	}
	after := now.Add(-time.Millisecond)
	if strings.HasPrefix(timing.Schedule, "at(") {
		after = now.Add(-atGrace)
	}
	action.Next = runs.Next(after)
	return nil
}

func checkActionLimits(actions []store.Action) error {
	text, err := json.Marshal(actions)
	if len(actions) > maxActions || len(text) > maxActionBytes {
		return storage.Errorf(storage.LimitExceeded, "A scalable target can have at most %d scheduled actions, of %d bytes in total", maxActions, maxActionBytes)
	}
	return err
}

func (a *API) deleteAction(ctx context.Context, in *aas.DeleteScheduledActionInput) (*empty, error) {
	var c validate.Set
	c.Present(in.ScheduledActionName != nil, "scheduledActionName")
	c.Length(tables.Text(in.ScheduledActionName), "scheduledActionName", 1, maxTextLength)
	ref, err := subject{in.ServiceNamespace, in.ResourceId, in.ScalableDimension}.parse(a.member, &c)
	if err != nil {
		return nil, err
	}
	t, err := a.find(ctx, ref)
	if err != nil {
		return nil, err
	}
	return &empty{}, a.env.Store.Update(ctx, t, func(r *store.Record) error {
		i, exists := r.FindAction(*in.ScheduledActionName)
		if !exists {
			return notFound("No scheduled action found for %v, scheduled action name: %s", ref, *in.ScheduledActionName)
		}
		r.Actions = slices.Delete(r.Actions, i, i+1)
		return nil
	})
}

func (a *API) describeActions(ctx context.Context, in *aas.DescribeScheduledActionsInput) (*aas.DescribeScheduledActionsOutput, error) {
	p, err := newPage[types.ScheduledAction]("actions", maxPageSize, in.MaxResults, in.NextToken)
	if err != nil {
		return nil, err
	}
	var c validate.Set
	names := nameFilter(in.ScheduledActionNames)
	names.check(&c, "scheduledActionNames")
	targets, err := a.selectTargets(ctx, subject{in.ServiceNamespace, in.ResourceId, in.ScalableDimension}, &c)
	if err == nil && len(targets) > 0 {
		var prefix string
		if in.ResourceId != nil {
			prefix = sorted(targets)[0].Table.ID
		}
		err = a.collectActions(ctx, p, prefix, targets, names)
	}
	return &aas.DescribeScheduledActionsOutput{ScheduledActions: p.results, NextToken: p.next}, err
}

func (a *API) collectActions(ctx context.Context, p *page[types.ScheduledAction], prefix string, targets map[string]store.Target, names nameFilter) error {
	from, _, _ := strings.Cut(p.after, " ")
	for r, err := range a.env.Store.Records(ctx, prefix, from) {
		if err != nil {
			return err
		}
		t, selected := targets[r.Key]
		for _, action := range r.Actions {
			if selected && names.matches(action.Name) && !p.offer(r.Key+" "+action.Name, a.describeAction(t, action)) {
				return nil
			}
		}
	}
	return nil
}

func (a *API) describeAction(t store.Target, action store.Action) types.ScheduledAction {
	return types.ScheduledAction{
		ServiceNamespace: namespace, ResourceId: new(t.ResourceID()), ScalableDimension: dimensionName(t.ScalingDimension),
		ScheduledActionName: &action.Name,
		ScheduledActionARN:  new(a.childARN(t, "scheduledAction", "scheduledActionName/"+action.Name)),
		Schedule:            &action.Schedule, Timezone: tables.Optional(action.Timezone),
		StartTime: optionalTime(action.Start), EndTime: optionalTime(action.End), CreationTime: &action.Created,
		ScalableTargetAction: &types.ScalableTargetAction{MinCapacity: capacity(action.Min), MaxCapacity: capacity(action.Max)},
	}
}

func optionalTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}
