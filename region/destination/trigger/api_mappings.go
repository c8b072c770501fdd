package trigger

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// Configuration is Lambda's EventSourceMappingConfiguration. Numbers and flags are pointers because
// awsjson omits zero values.
type Configuration struct {
	UUID, EventSourceMappingArn, EventSourceArn, FunctionArn string
	State, StateTransitionReason, LastProcessingResult       string
	LastModified                                             time.Time
	StartingPosition                                         string

	BatchSize, MaximumBatchingWindowInSeconds, ParallelizationFactor         *int32
	MaximumRetryAttempts, MaximumRecordAgeInSeconds, TumblingWindowInSeconds *int32

	BisectBatchOnFunctionError *bool
	FunctionResponseTypes      []string
	FilterCriteria             *FilterCriteria
	DestinationConfig          *DestinationConfig
}

func (a *API) configuration(m Mapping) *Configuration {
	c := &Configuration{
		UUID: m.UUID, EventSourceMappingArn: a.mappingARN(m.UUID), EventSourceArn: m.EventSourceARN, FunctionArn: m.Function,
		State: string(m.State), StateTransitionReason: m.StateTransitionReason, LastProcessingResult: m.LastProcessingResult,
		LastModified: m.LastModified, StartingPosition: string(m.StartingPosition),

		BatchSize:                      new(int32(m.BatchSize)),
		MaximumBatchingWindowInSeconds: new(int32(m.MaximumBatchingWindowInSeconds)),
		ParallelizationFactor:          new(int32(m.ParallelizationFactor)),
		MaximumRetryAttempts:           new(int32(m.MaximumRetryAttempts)),
		MaximumRecordAgeInSeconds:      new(int32(m.MaximumRecordAgeInSeconds)),
		TumblingWindowInSeconds:        new(int32(0)),
		BisectBatchOnFunctionError:     new(m.BisectBatchOnFunctionError),
		FunctionResponseTypes:          []string{},
	}
	if m.ReportBatchItemFailures {
		c.FunctionResponseTypes = []string{ReportBatchItemFailures}
	}
	if len(m.Filters) > 0 {
		c.FilterCriteria = new(FilterCriteria)
		for _, pattern := range m.Filters {
			c.FilterCriteria.Filters = append(c.FilterCriteria.Filters, Filter{pattern})
		}
	}
	if m.OnFailure != "" {
		c.DestinationConfig = &DestinationConfig{OnFailure: &Destination{m.OnFailure}}
	}
	return c
}

func (a *API) createMapping(ctx context.Context, r *awsjson.Request, in *CreateInput) (*Configuration, error) {
	req, err := a.createRequest(in)
	if err != nil {
		return nil, err
	}
	r.Resource, r.RelatedResource = *req.Function, req.EventSourceARN
	needs := []access.Need{need(r.Operation, "*", *req.Function)}
	if len(in.Tags) > 0 {
		needs = append(needs, need("TagResource", a.mappingARN("*"), *req.Function))
	}
	for i := range needs {
		needs[i].SetTags = req.SetTags
	}
	if err := access.Require(ctx, needs...); err != nil {
		return nil, err
	}
	m, err := a.create(ctx, req)
	if err != nil {
		return nil, err
	}
	r.Resource = a.mappingARN(m.UUID)
	return a.configuration(m), nil
}

type uuidInput struct{ UUID string }

func (a *API) getMapping(ctx context.Context, r *awsjson.Request, in *uuidInput) (*Configuration, error) {
	m, err := a.authorized(ctx, r, in.UUID)
	if err != nil {
		return nil, err
	}
	return a.configuration(m), nil
}

func (a *API) updateMapping(ctx context.Context, r *awsjson.Request, in *updateInput) (*Configuration, error) {
	m, err := a.authorized(ctx, r, in.UUID)
	if err != nil {
		return nil, err
	}
	change, err := a.change(&in.Parameters)
	if err != nil {
		return nil, err
	}
	if change.Function != nil {
		changed := m
		changed.Function = *change.Function
		if err := access.Require(ctx, a.onMapping(r.Operation, changed)); err != nil {
			return nil, err
		}
	}
	if m, err = a.update(ctx, m, change); err != nil {
		return nil, err
	}
	return a.configuration(m), nil
}

func (a *API) deleteMapping(ctx context.Context, r *awsjson.Request, in *uuidInput) (*Configuration, error) {
	if _, err := a.authorized(ctx, r, in.UUID); err != nil {
		return nil, err
	}
	m, err := a.o.Triggers.Delete(ctx, in.UUID)
	if err != nil {
		return nil, err
	}
	return a.configuration(m), nil
}

type listInput struct {
	EventSourceArn, FunctionName, Marker string
	MaxItems                             *int32
}

type listOutput struct {
	EventSourceMappings []*Configuration
	NextMarker          string
}

// Lambda accepts a MaxItems of up to maxItems, but returns at most maxPage.
const maxItems, maxPage = 10_000, 100

func (a *API) listMappings(ctx context.Context, r *awsjson.Request, in *listInput) (_ *listOutput, err error) {
	if err := access.Require(ctx, need(r.Operation, "*", "")); err != nil {
		return nil, err
	}
	req := ListRequest{Member: &a.member, EventSourceARN: a.resolveAlias(in.EventSourceArn), After: in.Marker, Limit: maxPage}
	if n := in.MaxItems; n != nil {
		if *n < 1 || *n > maxItems {
			return nil, awsjson.Validationf("MaxItems must be between 1 and %d, not %d", maxItems, *n)
		}
		req.Limit = min(int(*n), maxPage)
	}
	if in.Marker != "" && uuid.Validate(in.Marker) != nil {
		return nil, invalidf("Marker is not the NextMarker of an earlier response")
	}
	if in.FunctionName != "" {
		if req.Function, err = a.functionARN(in.FunctionName); err != nil {
			return nil, err
		}
	}
	page, next, err := a.o.Triggers.List(ctx, req)
	if err != nil {
		return nil, err
	}
	out := &listOutput{EventSourceMappings: make([]*Configuration, len(page)), NextMarker: next}
	for i, m := range page {
		out.EventSourceMappings[i] = a.configuration(m)
	}
	return out, nil
}
