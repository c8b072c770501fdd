package autoscaling

import (
	"context"
	"time"

	aas "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

// tagsTimeout bounds reading the tags of a target for a policy.
const tagsTimeout = 5 * time.Second

func (a *API) arnNeeds(in *aas.ListTagsForResourceInput) ([]access.Need, error) {
	return a.onARN(in.ResourceARN, access.Need{})
}

func (a *API) tagNeeds(in *aas.TagResourceInput) ([]access.Need, error) {
	return a.onARN(in.ResourceARN, access.Need{SetTags: in.Tags})
}

func (a *API) untagNeeds(in *aas.UntagResourceInput) ([]access.Need, error) {
	return a.onARN(in.ResourceARN, access.Need{RemoveTags: in.TagKeys})
}

// onARN applies a need to the target with an ARN.
func (a *API) onARN(arn *string, n access.Need) ([]access.Need, error) {
	if err := checkARN(arn, new(validate.Set)); err != nil {
		return nil, err
	}
	n.Service, n.ARN = awsjson.AutoScaling.Name, *arn
	n.ResourceTags = a.tagsOf(func(state *catalog.State) (store.Target, bool) { return a.targetWithARN(state, *arn) })
	return []access.Need{n}, nil
}

// authorizeTagChange repeats the authorization of a change against the record that it edits, whose
// tags may have changed since the request was first authorized.
func authorizeTagChange(ctx context.Context, arn string, r *store.Record, change access.Need) error {
	change.Service, change.ARN, change.ResourceTags = awsjson.AutoScaling.Name, arn, access.KnownTags(r.Tags)
	return access.Require(ctx, change)
}

// tagsOf returns the source of a target's tags. A missing target has none.
func (a *API) tagsOf(find func(*catalog.State) (store.Target, bool)) access.TagSource {
	return func() (map[string]string, error) {
		ctx, cancel := context.WithTimeout(context.Background(), tagsTimeout)
		defer cancel()
		state, err := a.state(ctx)
		if err != nil {
			return nil, err
		}
		t, ok := find(state)
		if !ok {
			return nil, nil
		}
		r, err := a.env.Store.Get(ctx, t)
		if err != nil {
			return nil, err
		}
		return r.Tags, nil
	}
}

func (a *API) registrationNeeds(in *aas.RegisterScalableTargetInput) ([]access.Need, error) {
	needs, err := a.targetNeeds(&subject{in.ServiceNamespace, in.ResourceId, in.ScalableDimension})
	if err != nil || len(in.Tags) == 0 {
		return needs, err
	}
	needs[0].SetTags = in.Tags
	tagging := needs[0]
	tagging.Action = "TagResource"
	return append(needs, tagging), nil
}

// targetNeeds includes UpdateTable wherever the target changes capacity, because the controller
// acts without a role of its own.
func (a *API) targetNeeds(s *subject) ([]access.Need, error) {
	ref, err := s.parse(a.member, new(validate.Set))
	if err != nil {
		return nil, err
	}
	table := a.env.Catalog.State().Tables[ref.table]
	id := "*"
	if t, ok := ref.in(table); ok {
		id = t.ID()
	}
	values := func(key string) ([]string, error) {
		if key == "application-autoscaling:scalable-dimension" {
			return []string{string(s.ScalableDimension)}, nil
		}
		return nil, nil
	}
	update := access.Need{Action: "UpdateTable", Resource: "table/" + ref.table, Related: true, Hint: " (auto scaling changes the table's capacity)"}
	tags := a.tagsOf(func(state *catalog.State) (store.Target, bool) { return ref.in(state.Tables[ref.table]) })
	needs := []access.Need{{Service: awsjson.AutoScaling.Name, Resource: targetResource + id, Values: values, ResourceTags: tags}, update}
	if table != nil && ref.Write {
		for _, region := range a.env.Tables.ReplicaRegions(table) {
			if region != a.region {
				update.Region, update.Related = region, false
				needs = append(needs, update)
			}
		}
	}
	return needs, nil
}

// auditTarget names the target for the audit log before an operation removes it.
func (a *API) auditTarget(operation awsjson.Operation) awsjson.Operation {
	return func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
		var s subject
		if awsjson.Unmarshal(r.Body, &s) == nil {
			ref, err := s.parse(a.member, new(validate.Set))
			if t, ok := ref.in(a.env.Catalog.State().Tables[ref.table]); ok && err == nil {
				r.Resource = a.targetARN(t)
			}
		}
		return operation(ctx, r, dst)
	}
}
