package autoscaling

import (
	"context"

	aas "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling"

	"github.com/roundtabledb/roundtable/region/access"
	"github.com/roundtabledb/roundtable/region/awsjson"
	"github.com/roundtabledb/roundtable/region/constraint"
)

func arnNeeds(in *aas.ListTagsForResourceInput) ([]access.Need, error) {
	if err := checkARN(in.ResourceARN, new(constraint.Set)); err != nil {
		return nil, err
	}
	return []access.Need{{Service: awsjson.AutoScaling.Name, ARN: *in.ResourceARN}}, nil
}

func (a *API) registrationNeeds(in *aas.RegisterScalableTargetInput) ([]access.Need, error) {
	needs, err := a.targetNeeds(&subject{in.ServiceNamespace, in.ResourceId, in.ScalableDimension})
	if err != nil || len(in.Tags) == 0 {
		return needs, err
	}
	tagging := needs[0]
	tagging.Action = "TagResource"
	return append(needs, tagging), nil
}

// targetNeeds includes UpdateTable wherever the target changes capacity, because the controller
// acts without a role of its own.
func (a *API) targetNeeds(s *subject) ([]access.Need, error) {
	ref, err := s.parse(new(constraint.Set))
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
	needs := []access.Need{{Service: awsjson.AutoScaling.Name, Resource: targetResource + id, Values: values}, update}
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
			ref, err := s.parse(new(constraint.Set))
			if t, ok := ref.in(a.env.Catalog.State().Tables[ref.table]); ok && err == nil {
				r.Resource = a.targetARN(t)
			}
		}
		return operation(ctx, r, dst)
	}
}
