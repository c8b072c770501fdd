package cloudwatch

import (
	"context"
	"encoding/base64"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"

	"github.com/roundtabledb/roundtable/region/monitoring/history"
)

// The limits of ListMetrics.
const (
	listPageSize = 500
	maxFilters   = 10
	// recently is the meaning of RecentlyActive's only value.
	recently = 3 * time.Hour
)

// listToken begins the NextToken of ListMetrics. The sort key of the page's last series follows,
// so series that appear or expire between pages do not shift the others.
const listToken = "after "

func (a *API) listMetrics(ctx context.Context, in *cloudwatch.ListMetricsInput) (*cloudwatch.ListMetricsOutput, error) {
	filter, after, err := parseList(in)
	if err != nil {
		return nil, err
	}
	age := history.Retention
	if in.RecentlyActive != "" {
		age = recently
	}
	all, err := a.o.History.List(ctx, dimension(filter, history.TableName), a.o.Now().Add(-age))
	if err != nil {
		return nil, err
	}
	if in.OwningAccount != nil && *in.OwningAccount != a.o.Account {
		all = nil
	}
	byKey := map[string]history.Series{}
	for _, s := range all {
		if !matches(s, filter) {
			continue
		}
		if key := sortKey(s); key > after {
			byKey[key] = s
		}
	}
	out := &cloudwatch.ListMetricsOutput{Metrics: []types.Metric{}}
	keys := slices.Sorted(maps.Keys(byKey))
	if len(keys) > listPageSize {
		keys = keys[:listPageSize]
		out.NextToken = aws.String(base64.RawURLEncoding.EncodeToString([]byte(listToken + keys[listPageSize-1])))
	}
	for _, key := range keys {
		out.Metrics = append(out.Metrics, metricOf(byKey[key]))
	}
	if aws.ToBool(in.IncludeLinkedAccounts) {
		out.OwningAccounts = slices.Repeat([]string{a.o.Account}, len(keys))
	}
	return out, nil
}

// parseList returns a filter, whose empty strings match anything, and the key to continue after.
func parseList(in *cloudwatch.ListMetricsInput) (filter history.Series, after string, err error) {
	var c checker
	filter.Namespace = c.optionalText(in.Namespace, "Namespace", maxName)
	filter.Name = c.optionalText(in.MetricName, "MetricName", maxName)
	if c.size(len(in.Dimensions), "Dimensions", maxFilters) {
		for i, d := range in.Dimensions {
			filter.Dimensions = append(filter.Dimensions, history.Dimension{
				Name:  c.text(d.Name, member("Dimensions", i)+".Name", maxName),
				Value: c.optionalText(d.Value, member("Dimensions", i)+".Value", maxDimensionValue),
			})
		}
	}
	checkEnum(&c, in.RecentlyActive, "RecentlyActive")
	if in.OwningAccount != nil && !aws.ToBool(in.IncludeLinkedAccounts) {
		c.fail(invalidValue("The parameter OwningAccount requires IncludeLinkedAccounts to be true."))
	}
	if token := aws.ToString(in.NextToken); token != "" {
		decoded, err := base64.RawURLEncoding.DecodeString(token)
		key, ok := strings.CutPrefix(string(decoded), listToken)
		if err != nil || !ok {
			c.fail(invalidValue("The parameter NextToken is not a token of ListMetrics."))
		}
		after = key
	}
	return filter, after, c.err
}

func matches(s, filter history.Series) bool {
	if filter.Namespace != "" && filter.Namespace != s.Namespace || filter.Name != "" && filter.Name != s.Name {
		return false
	}
	for _, d := range filter.Dimensions {
		if value := dimension(s, d.Name); value == "" || d.Value != "" && d.Value != value {
			return false
		}
	}
	return true
}

func sortKey(s history.Series) string {
	parts := []string{s.Namespace, s.Name}
	for _, d := range s.Dimensions {
		parts = append(parts, d.Name, d.Value)
	}
	return strings.Join(parts, "\x00")
}

func metricOf(s history.Series) types.Metric {
	m := types.Metric{Namespace: &s.Namespace, MetricName: &s.Name, Dimensions: []types.Dimension{}}
	for _, d := range s.Dimensions {
		m.Dimensions = append(m.Dimensions, types.Dimension{Name: &d.Name, Value: &d.Value})
	}
	return m
}
