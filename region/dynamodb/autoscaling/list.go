package autoscaling

import (
	"context"
	"encoding/base64"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

const (
	maxPageSize = 50
	// policyPageSize is the default of DescribeScalingPolicies.
	policyPageSize = 10
	maxFilterNames = 50
)

// page collects one page of results, which are offered in ascending order of their positions.
type page[T any] struct {
	// kind keeps one operation from accepting the tokens of another.
	kind string
	size int
	// after is the position of the last result so far, on this page or the previous one.
	after string

	results []T
	next    *string
}

func newPage[T any](kind string, size int32, maxResults *int32, token *string) (*page[T], error) {
	if maxResults != nil {
		size = *maxResults
	}
	if size < 1 || size > maxPageSize {
		return nil, awsjson.Validationf("MaxResults must be between 1 and %d", maxPageSize)
	}
	p := &page[T]{kind: kind + ":", size: int(size), results: []T{}}
	if token == nil || *token == "" {
		return p, nil
	}
	text, err := base64.RawURLEncoding.DecodeString(*token)
	after, ok := strings.CutPrefix(string(text), p.kind)
	if err != nil || !ok {
		return nil, awsjson.NewException("InvalidNextTokenException", "The NextToken is not valid")
	}
	p.after = after
	return p, nil
}

// offer returns false once the page is known not to be the last.
func (p *page[T]) offer(position string, result T) bool {
	if position <= p.after {
		return true
	}
	if len(p.results) == p.size {
		p.next = new(base64.RawURLEncoding.EncodeToString([]byte(p.kind + p.after)))
		return false
	}
	p.results, p.after = append(p.results, result), position
	return true
}

// nameFilter is a list of names in a request. An empty one matches all.
type nameFilter []string

func (f nameFilter) check(c *validate.Set, member string) {
	c.RequireUnshown(len(f) <= maxFilterNames, member, "Member must have length less than or equal to 50")
	for _, name := range f[:min(len(f), maxFilterNames)] {
		c.Length(tables.Text(&name), member, 1, maxTextLength)
	}
}

func (f nameFilter) matches(name string) bool { return len(f) == 0 || slices.Contains(f, name) }

// selectTargets validates the filter of a Describe request, and returns its targets by key.
func (a *API) selectTargets(ctx context.Context, s subject, c *validate.Set) (map[string]store.Target, error) {
	if err := s.check(c); err != nil {
		return nil, err
	}
	state, err := a.state(ctx)
	if err != nil {
		return nil, err
	}
	targets := a.targets(state)
	maps.DeleteFunc(targets, func(_ string, t store.Target) bool {
		return s.ResourceId != nil && *s.ResourceId != t.ResourceID() ||
			s.ScalableDimension != "" && s.ScalableDimension != dimensionName(t.ScalingDimension)
	})
	return targets, nil
}

func position(t store.Target) string {
	return t.ResourceID() + " " + string(dimensionName(t.ScalingDimension))
}

// sorted orders targets by position.
func sorted(targets map[string]store.Target) []store.Target {
	return slices.SortedFunc(maps.Values(targets), func(a, b store.Target) int { return strings.Compare(position(a), position(b)) })
}
