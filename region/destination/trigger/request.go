package trigger

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// Parameters are what creating and updating a mapping share. A nil field is not changed.
type Parameters struct {
	FunctionName                   *string
	Enabled                        *bool
	BatchSize                      *int32
	MaximumBatchingWindowInSeconds *int32
	ParallelizationFactor          *int32
	MaximumRetryAttempts           *int32
	MaximumRecordAgeInSeconds      *int32
	BisectBatchOnFunctionError     *bool
	TumblingWindowInSeconds        *int32
	FunctionResponseTypes          []string
	FilterCriteria                 *FilterCriteria
	DestinationConfig              *DestinationConfig
	// LocalWritesOnly is not a parameter of Lambda. It sets or removes LocalWritesTag.
	LocalWritesOnly *bool
}

// ReportBatchItemFailures is the only value of FunctionResponseTypes.
const ReportBatchItemFailures = "ReportBatchItemFailures"

// FilterCriteria selects the records that match any of its filters, or all if it has none.
type FilterCriteria struct{ Filters []Filter }

// Filter is an EventBridge pattern in JSON.
type Filter struct{ Pattern string }

// DestinationConfig says where discarded batches go. OnSuccess is refused, as in Lambda.
type DestinationConfig struct{ OnFailure, OnSuccess *Destination }

// Destination is the ARN of a bucket, or empty.
type Destination struct{ Destination string }

// CreateInput is the request of CreateEventSourceMapping.
type CreateInput struct {
	Parameters
	EventSourceArn   string
	StartingPosition string
	Tags             map[string]string
}

type updateInput struct {
	Parameters
	UUID string
}

// decodeRequest refuses the parameters that in lacks, unless they are empty: Terraform sends empty values to
// remove settings.
func decodeRequest(body []byte, in any) error {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(body, &members); err != nil {
		return awsjson.Serializationf("")
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if field, ok := reflect.TypeOf(in).Elem().FieldByName(name); ok && !field.Anonymous {
			continue
		}
		var value any
		if json.Unmarshal(members[name], &value) != nil || !isEmpty(value) {
			return invalidf("The parameter %.100s is not supported", name)
		}
	}
	return awsjson.Unmarshal(body, in)
}

func isEmpty(value any) bool {
	switch value := value.(type) {
	case map[string]any:
		for _, member := range value {
			if !isEmpty(member) {
				return false
			}
		}
		return true
	case []any:
		return len(value) == 0
	}
	return value == nil || value == ""
}

// change converts settings. Package trigger checks their ranges and compiles the filters.
func (a *API) change(s *Parameters) (Change, error) {
	c := Change{
		Enabled: s.Enabled, BisectBatchOnFunctionError: s.BisectBatchOnFunctionError,
		BatchSize:                      widen(s.BatchSize),
		MaximumBatchingWindowInSeconds: widen(s.MaximumBatchingWindowInSeconds),
		ParallelizationFactor:          widen(s.ParallelizationFactor),
		MaximumRetryAttempts:           widen(s.MaximumRetryAttempts),
		MaximumRecordAgeInSeconds:      widen(s.MaximumRecordAgeInSeconds),
		TumblingWindowInSeconds:        widen(s.TumblingWindowInSeconds),
	}
	if s.FunctionName != nil {
		arn, err := a.functionARN(*s.FunctionName)
		if err != nil {
			return c, err
		}
		c.Function = &arn
	}
	if only := s.LocalWritesOnly; only != nil && *only {
		c.SetTags = map[string]string{LocalWritesTag: "true"}
	} else if only != nil {
		c.RemoveTags = []string{LocalWritesTag}
	}
	if types := s.FunctionResponseTypes; types != nil {
		if len(types) > 1 || len(types) == 1 && types[0] != ReportBatchItemFailures {
			return c, awsjson.Validationf("FunctionResponseTypes must be empty or [%s]", ReportBatchItemFailures)
		}
		c.ReportBatchItemFailures = new(len(types) == 1)
	}
	if s.FilterCriteria != nil {
		c.Filters = new([]string)
		for _, f := range s.FilterCriteria.Filters {
			*c.Filters = append(*c.Filters, f.Pattern)
		}
	}
	if d := s.DestinationConfig; d != nil {
		if d.OnSuccess != nil && d.OnSuccess.Destination != "" {
			return c, invalidf("The parameter DestinationConfig.OnSuccess is not supported")
		}
		if c.OnFailure = new(""); d.OnFailure != nil {
			c.OnFailure = &d.OnFailure.Destination
		}
	}
	return c, nil
}

func widen(n *int32) *int {
	if n == nil {
		return nil
	}
	return new(int(*n))
}

// createRequest converts the input of a new mapping.
func (a *API) createRequest(in *CreateInput) (CreateRequest, error) {
	req := CreateRequest{Member: a.member, EventSourceARN: a.resolveAlias(in.EventSourceArn), StartingPosition: StartingPosition(in.StartingPosition)}
	if in.FunctionName == nil {
		return req, awsjson.Validationf("FunctionName is required")
	}
	if _, err := a.parseStream(req.EventSourceARN); err != nil {
		return req, err
	}
	if req.StartingPosition != TrimHorizon && req.StartingPosition != Latest {
		return req, invalidf("StartingPosition must be TRIM_HORIZON or LATEST for a DynamoDB stream, not %.100q", in.StartingPosition)
	}
	if err := checkTags(in.Tags); err != nil {
		return req, err
	}
	var err error
	req.Change, err = a.change(&in.Parameters)
	if req.SetTags == nil {
		req.SetTags = map[string]string{}
	}
	maps.Copy(req.SetTags, in.Tags)
	return req, err
}
