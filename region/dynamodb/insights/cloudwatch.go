package insights

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/insights/hotkey"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

const maxRuleResults = 500

// metrics sets each statistic that a report may ask for. No summary of a period is empty.
var metrics = map[string]func(*types.InsightRuleMetricDatapoint, *hotkey.Summary){
	"Sum":     func(p *types.InsightRuleMetricDatapoint, s *hotkey.Summary) { p.Sum = &s.Weight },
	"Minimum": func(p *types.InsightRuleMetricDatapoint, s *hotkey.Summary) { p.Minimum = &s.Min },
	"Maximum": func(p *types.InsightRuleMetricDatapoint, s *hotkey.Summary) { p.Maximum = &s.Max },
	"SampleCount": func(p *types.InsightRuleMetricDatapoint, s *hotkey.Summary) {
		p.SampleCount = aws.Float64(float64(s.Count))
	},
	"Average": func(p *types.InsightRuleMetricDatapoint, s *hotkey.Summary) {
		p.Average = aws.Float64(s.Weight / float64(s.Count))
	},
	"UniqueContributors": func(p *types.InsightRuleMetricDatapoint, s *hotkey.Summary) {
		p.UniqueContributors = aws.Float64(float64(s.UniqueKeys()))
	},
	"MaxContributorValue": func(p *types.InsightRuleMetricDatapoint, s *hotkey.Summary) {
		for _, c := range s.Top(1) {
			p.MaxContributorValue = &c.Weight
		}
	},
}

func invalidParameter(format string, args ...any) error {
	return awsjson.NewException("InvalidParameterValueException", format, args...)
}

func validateReport(in *cloudwatch.GetInsightRuleReportInput) error {
	missing := func(name string) error {
		return awsjson.NewException("MissingRequiredParameterException", "The parameter %s is required.", name)
	}
	switch {
	case aws.ToString(in.RuleName) == "":
		return missing("RuleName")
	case in.StartTime == nil:
		return missing("StartTime")
	case in.EndTime == nil:
		return missing("EndTime")
	case in.Period == nil:
		return missing("Period")
	case !in.StartTime.Before(*in.EndTime):
		return invalidParameter("The parameter StartTime must be less than parameter EndTime.")
	case *in.Period <= 0 || *in.Period%60 != 0:
		return invalidParameter("The parameter Period must be a positive multiple of 60.")
	case in.MaxContributorCount != nil && (*in.MaxContributorCount < 1 || *in.MaxContributorCount > MaxKeys):
		return invalidParameter("The parameter MaxContributorCount must be between 1 and %d.", MaxKeys)
	case in.OrderBy != nil && *in.OrderBy != "Sum" && *in.OrderBy != "Maximum":
		return invalidParameter("The parameter OrderBy must be Sum or Maximum.")
	case slices.ContainsFunc(in.Metrics, func(name string) bool { return metrics[name] == nil }):
		return invalidParameter("The parameter Metrics may contain only UniqueContributors, MaxContributorValue, SampleCount, Sum, Minimum, Maximum and Average.")
	}
	return nil
}

func (a *API) ruleReport(ctx context.Context, in *cloudwatch.GetInsightRuleReportInput) (*cloudwatch.GetInsightRuleReportOutput, error) {
	if err := validateReport(in); err != nil {
		return nil, err
	}
	rules := rulesOf(a.service.state(), a.member)
	i := slices.IndexFunc(rules, func(r rule) bool { return r.name() == *in.RuleName })
	if i < 0 {
		return nil, awsjson.NewException("ResourceNotFoundException", "The rule %s does not exist.", *in.RuleName)
	}
	r := rules[i]
	if err := access.CheckKeys(ctx, r.table.Name, r.indexName()); err != nil {
		return nil, err
	}
	requested := span{
		From: in.StartTime.Truncate(time.Minute).Unix(), To: in.EndTime.Add(time.Second - 1).Unix(), Period: int64(*in.Period),
	}
	results, missing, err := a.service.gather(ctx, request{History: []ruleID{r.id()}, Span: requested})
	if err != nil {
		return nil, err
	}
	// The response has no member for this.
	for _, m := range missing {
		a.service.log.Warn("a Contributor Insights report omits the requests of a node", "table", r.table.Name, "peer", m.Node, "err", m.Reason)
	}
	periods := requested.group(results[r.id()].Windows)
	for i := range periods {
		periods[i].Start = time.Unix(requested.periodOf(periods[i]), 0)
	}
	return buildReport(r, periods, in), nil
}

func buildReport(r rule, periods []window, in *cloudwatch.GetInsightRuleReportInput) *cloudwatch.GetInsightRuleReportOutput {
	total := mergeSummaries(periods)
	out := &cloudwatch.GetInsightRuleReportOutput{
		KeyLabels: r.keyLabels(), AggregationStatistic: aws.String(r.aggregation()),
		AggregateValue: &total.Weight, ApproximateUniqueCount: aws.Int64(total.UniqueKeys()),
		Contributors: []types.InsightRuleContributor{}, MetricDatapoints: []types.InsightRuleMetricDatapoint{},
	}
	datapoints, peaks := map[uint64][]types.InsightRuleContributorDatapoint{}, map[uint64]float64{}
	for _, period := range periods {
		for _, c := range period.Summary.Counters {
			datapoints[c.Hash] = append(datapoints[c.Hash], types.InsightRuleContributorDatapoint{Timestamp: &period.Start, ApproximateValue: aws.Float64(c.Weight)})
			peaks[c.Hash] = max(peaks[c.Hash], c.Weight)
		}
		if len(in.Metrics) == 0 {
			continue
		}
		point := types.InsightRuleMetricDatapoint{Timestamp: &period.Start}
		for _, name := range in.Metrics {
			metrics[name](&point, period.Summary)
		}
		out.MetricDatapoints = append(out.MetricDatapoints, point)
	}
	ranked := slices.Clone(total.Counters)
	if aws.ToString(in.OrderBy) == "Maximum" {
		slices.SortStableFunc(ranked, func(a, b hotkey.Counter) int { return cmp.Compare(peaks[b.Hash], peaks[a.Hash]) })
	}
	limit := cmp.Or(int(aws.ToInt32(in.MaxContributorCount)), defaultKeys)
	for _, c := range ranked[:min(limit, len(ranked))] {
		contributor := types.InsightRuleContributor{ApproximateAggregateValue: &c.Weight, Datapoints: datapoints[c.Hash]}
		for _, value := range r.decodeKey(c.Key) {
			if value.truncated {
				value.text += ellipsis
			}
			contributor.Keys = append(contributor.Keys, value.text)
		}
		out.Contributors = append(out.Contributors, contributor)
	}
	return out
}

func (a *API) describeRules(_ context.Context, in *cloudwatch.DescribeInsightRulesInput) (*cloudwatch.DescribeInsightRulesOutput, error) {
	if in.MaxResults != nil && (*in.MaxResults < 1 || *in.MaxResults > maxRuleResults) {
		return nil, invalidParameter("The parameter MaxResults must be between 1 and %d.", maxRuleResults)
	}
	page, next, ok := paginate(rulesOf(a.service.state(), a.member), rule.name, in.NextToken, cmp.Or(int(aws.ToInt32(in.MaxResults)), maxRuleResults))
	if !ok {
		return nil, awsjson.NewException("InvalidNextToken", "The parameter NextToken is invalid.")
	}
	out := &cloudwatch.DescribeInsightRulesOutput{InsightRules: []types.InsightRule{}, NextToken: next}
	for _, r := range page {
		definition, err := json.Marshal(map[string]any{
			"Schema":       map[string]any{"Name": "ServiceLogRule", "Version": 1},
			"Contribution": map[string]any{"Keys": r.keyLabels()},
			"AggregateOn":  r.aggregation(),
		})
		if err != nil {
			return nil, err
		}
		out.InsightRules = append(out.InsightRules, types.InsightRule{
			Name: aws.String(r.name()), State: aws.String("ENABLED"), Schema: aws.String("ServiceLogRule/1"),
			Definition: aws.String(string(definition)), ManagedRule: aws.Bool(true),
		})
	}
	return out, nil
}

// keyLabels is the names of the attributes of the rule's keys.
func (r rule) keyLabels() (names []string) {
	for _, attribute := range slices.Concat(r.keySchema(r.kind)) {
		names = append(names, attribute.Name)
	}
	return names
}

func (r rule) aggregation() string {
	if r.kind.throttled() {
		return "COUNT"
	}
	return "SUM"
}
