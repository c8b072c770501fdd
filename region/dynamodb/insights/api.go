package insights

import (
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service"
)

// API serves DynamoDB's and CloudWatch's operations on Contributor Insights.
type API struct {
	service *Service
	tables  *tables.Control
	// member is the account of tables, or empty for the management account.
	member string
}

// Feature is Contributor Insights. It exports the *Service.
func Feature(env *service.Env) (service.Service, error) {
	s := New(env.Node(), env.Logger)
	api := &API{service: s, tables: service.Use[*tables.Control](env)}
	return service.Service{Operations: api.Operations(), Observer: s.Observer(), Run: s.Run, Exports: []any{s}}, nil
}

// Operations returns the operations with their permissions. GetInsightRuleReport also calls
// access.CheckKeys once it has found the rule's table.
func (a *API) Operations() access.Operations {
	return access.PerAccount(func(member string) access.Operations {
		return (&API{service: a.service, tables: a.tables.In(member), member: member}).operations()
	})
}

func (a *API) operations() access.Operations {
	const prefix = awsjson.CloudWatchPrefix
	allRules := access.Always(access.Need{Service: "cloudwatch", Resource: "insight-rule/*"})
	return access.Operations{
		access.DynamoDB("UpdateContributorInsights", access.Decoded(a.onSubject), awsjson.Shaped(a.update)),
		access.DynamoDB("DescribeContributorInsights", access.Decoded(a.onSubject), awsjson.Shaped(a.describe)),
		access.DynamoDB("ListContributorInsights", access.Decoded(a.onTables), awsjson.Shaped(a.list)),
		access.Declare(prefix+"GetInsightRuleReport", access.Decoded(onRule), awsjson.Shaped(a.ruleReport)),
		access.Declare(prefix+"DescribeInsightRules", allRules, awsjson.Shaped(a.describeRules)),
	}
}

func (a *API) onSubject(in *dynamodb.DescribeContributorInsightsInput) ([]access.Need, error) {
	table, err := a.tables.TableName(in.TableName)
	resource := "table/" + table
	if in.IndexName != nil {
		resource += "/index/" + *in.IndexName
	}
	return []access.Need{{Resource: resource}}, err
}

func (a *API) onTables(in *dynamodb.ListContributorInsightsInput) ([]access.Need, error) {
	if in.TableName == nil {
		return []access.Need{{Resource: "table/*"}}, nil
	}
	table, err := a.tables.TableName(in.TableName)
	return []access.Need{{Resource: "table/" + table}}, err
}

func onRule(in *cloudwatch.GetInsightRuleReportInput) ([]access.Need, error) {
	return []access.Need{{Service: "cloudwatch", Resource: "insight-rule/" + aws.ToString(in.RuleName)}}, nil
}
