package insights

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const maxListResults = 100

func (a *API) update(ctx context.Context, in *dynamodb.UpdateContributorInsightsInput) (*dynamodb.UpdateContributorInsightsOutput, error) {
	var c validate.Set
	c.Present(in.ContributorInsightsAction != "", "contributorInsightsAction")
	c.Enum(tables.EnumText(in.ContributorInsightsAction), "contributorInsightsAction", []string{"ENABLE", "DISABLE"})
	c.Enum(tables.EnumText(in.ContributorInsightsMode), "contributorInsightsMode", []string{"ACCESSED_AND_THROTTLED_KEYS", "THROTTLED_KEYS"})
	c.Name(tables.Text(in.IndexName), "indexName")
	table, err := a.tables.TableName(in.TableName)
	if err := cmp.Or(err, c.Err()); err != nil {
		return nil, err
	}
	enable := in.ContributorInsightsAction == types.ContributorInsightsActionEnable
	before, after, err := a.service.configure(ctx, change{
		table: table, index: aws.ToString(in.IndexName),
		enable: enable, throttledOnly: in.ContributorInsightsMode == types.ContributorInsightsModeThrottledKeys,
	})
	if err != nil {
		return nil, err
	}
	// Clients expect a transitional status here, although the change is already complete.
	status := statusOf(after)
	switch {
	case after != before && enable:
		status = types.ContributorInsightsStatusEnabling
	case after != before:
		status = types.ContributorInsightsStatusDisabling
	}
	_, short := schema.SplitName(table)
	return &dynamodb.UpdateContributorInsightsOutput{
		TableName: &short, IndexName: in.IndexName, ContributorInsightsStatus: status, ContributorInsightsMode: modeOf(after),
	}, nil
}

func (a *API) describe(_ context.Context, in *dynamodb.DescribeContributorInsightsInput) (*dynamodb.DescribeContributorInsightsOutput, error) {
	var c validate.Set
	c.Name(tables.Text(in.IndexName), "indexName")
	table, err := a.tables.TableName(in.TableName)
	if err := cmp.Or(err, c.Err()); err != nil {
		return nil, err
	}
	s, err := lookup(a.service.state(), table, aws.ToString(in.IndexName))
	if err != nil {
		return nil, err
	}
	setting := s.setting()
	out := &dynamodb.DescribeContributorInsightsOutput{
		TableName: new(s.table.ShortName()), IndexName: in.IndexName, ContributorInsightsStatus: statusOf(setting), ContributorInsightsMode: modeOf(setting),
	}
	if setting.UpdatedMillis != 0 {
		out.LastUpdateDateTime = aws.Time(time.UnixMilli(setting.UpdatedMillis))
	}
	for _, r := range s.rules() {
		out.ContributorInsightsRuleList = append(out.ContributorInsightsRuleList, r.name())
	}
	if setting.Failed {
		out.FailureException = &types.FailureException{
			ExceptionName: aws.String("LimitExceededException"),
			ExceptionDescription: aws.String(fmt.Sprintf(
				"The region's %s is reached. Disable Contributor Insights for another table or index, and retry.", describeQuota(table))),
		}
	}
	return out, nil
}

func (a *API) list(_ context.Context, in *dynamodb.ListContributorInsightsInput) (*dynamodb.ListContributorInsightsOutput, error) {
	var c validate.Set
	c.AtLeast(tables.Int(&in.MaxResults), "maxResults", 0)
	c.AtMost(tables.Int(&in.MaxResults), "maxResults", maxListResults)
	if err := c.Err(); err != nil {
		return nil, err
	}
	subjects, err := a.listed(in.TableName)
	if err != nil {
		return nil, err
	}
	// The space sorts before all characters of a name, so a table is followed by its own indexes.
	position := func(s subject) string { return s.table.ShortName() + " " + s.indexName() }
	page, next, ok := paginate(subjects, position, in.NextToken, int(cmp.Or(in.MaxResults, maxListResults)))
	if !ok {
		return nil, awsjson.Validationf("Invalid NextToken")
	}
	out := &dynamodb.ListContributorInsightsOutput{ContributorInsightsSummaries: []types.ContributorInsightsSummary{}, NextToken: next}
	for _, s := range page {
		out.ContributorInsightsSummaries = append(out.ContributorInsightsSummaries, types.ContributorInsightsSummary{
			TableName: new(s.table.ShortName()), IndexName: tables.Optional(s.indexName()),
			ContributorInsightsStatus: statusOf(s.setting()), ContributorInsightsMode: modeOf(s.setting()),
		})
	}
	return out, nil
}

// listed returns the subjects that are not DISABLED, of one table or of all in the account.
func (a *API) listed(tableName *string) (subjects []subject, err error) {
	state := a.service.state()
	tables := slices.DeleteFunc(slices.Collect(maps.Values(state.Tables)), func(t *catalog.Table) bool { return t.Member() != a.member })
	if tableName != nil {
		name, err := a.tables.TableName(tableName)
		if err != nil {
			return nil, err
		}
		if state.Tables[name] == nil {
			return nil, tableNotFound(name)
		}
		tables = []*catalog.Table{state.Tables[name]}
	}
	for _, t := range tables {
		for _, s := range subjectsOf(t) {
			if statusOf(s.setting()) != types.ContributorInsightsStatusDisabled {
				subjects = append(subjects, s)
			}
		}
	}
	return subjects, nil
}

// paginate sorts all by position, and returns the page that follows a token, with the next token.
func paginate[T any](all []T, position func(T) string, token *string, size int) (page []T, next *string, ok bool) {
	const prefix = "after:"
	slices.SortFunc(all, func(a, b T) int { return strings.Compare(position(a), position(b)) })
	if token != nil {
		decoded, err := base64.RawURLEncoding.DecodeString(*token)
		last, found := strings.CutPrefix(string(decoded), prefix)
		if err != nil || !found {
			return nil, nil, false
		}
		all = slices.DeleteFunc(all, func(element T) bool { return position(element) <= last })
	}
	if len(all) <= size {
		return all, nil, true
	}
	return all[:size], aws.String(base64.RawURLEncoding.EncodeToString([]byte(prefix + position(all[size-1])))), true
}

func statusOf(setting catalog.Insights) types.ContributorInsightsStatus {
	switch {
	case setting.Enabled:
		return types.ContributorInsightsStatusEnabled
	case setting.Failed:
		return types.ContributorInsightsStatusFailed
	}
	return types.ContributorInsightsStatusDisabled
}

// modeOf is empty if Contributor Insights was never enabled.
func modeOf(setting catalog.Insights) types.ContributorInsightsMode {
	switch {
	case setting.EnabledMillis == 0:
		return ""
	case setting.ThrottledOnly:
		return types.ContributorInsightsModeThrottledKeys
	}
	return types.ContributorInsightsModeAccessedAndThrottledKeys
}
