package throttle

import (
	"net/http"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service/usage"
)

// DynamoDB's texts.
const (
	textProvisioned = "The level of configured provisioned throughput for the table was exceeded. " +
		"Consider increasing your provisioning level with the UpdateTable API."
	textProvisionedIndex = "The level of configured provisioned throughput for one or more global secondary indexes of the table was exceeded. " +
		"Consider increasing your provisioning level for the under-provisioned global secondary indexes with the UpdateTable API"
	textMaxOnDemand = "Throughput exceeds the maximum OnDemandThroughput configured on table or index"
	textHotKey      = "Throughput exceeds the current capacity of your table or index. DynamoDB is automatically scaling your table or index " +
		"so please try again shortly. If exceptions persist, check if you have a hot key: " +
		"https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/bp-partition-key-design.html"
	textHotIndexKey = "Throughput exceeds the current capacity for one or more global secondary indexes. " +
		"DynamoDB is automatically scaling your index so please try again shortly."
)

// textAccount begins as DynamoDB's does.
const textAccount = "Throughput exceeds the current throughput limit for your account. An operator can raise the quota with roundtable account quota."

var limitNames = [...]string{
	usage.Provisioned: "ProvisionedThroughputExceeded",
	usage.MaxOnDemand: "MaxOnDemandThroughputExceeded",
	usage.KeyRange:    "KeyRangeThroughputExceeded",
	usage.Account:     "AccountLimitExceeded",
}

// Exception is the error of an access that was rejected. arnPrefix and a table's name make its ARN.
func (a *Access) Exception(arnPrefix string) *awsjson.Exception {
	x := &awsjson.Exception{Status: http.StatusBadRequest, Name: "ProvisionedThroughputExceededException", Message: a.message()}
	if onDemand(a.Table) || a.exceedsAccount() {
		x.Name = "ThrottlingException"
	}
	operation := "Read"
	if a.Command != nil {
		operation = "Write"
	}
	table := arnPrefix + a.Table.Name
	if home, ok := arn.Parse(arnPrefix); ok {
		table = arn.Table(home.Region, home.Account, a.Table.Name)
	}
	for _, v := range a.Violations {
		kind, resource := "Table", table
		if v.Index != nil {
			kind, resource = "Index", resource+"/index/"+v.Index.Name
		}
		x.Throttling = append(x.Throttling, awsjson.ThrottlingReason{Reason: kind + operation + limitNames[v.Limit], Resource: resource})
	}
	return x
}

// CancellationReason is what a transaction that was not admitted says of one of its accesses.
func (a *Access) CancellationReason() awsjson.Reason {
	switch {
	case !a.Rejected:
		return awsjson.Reason{Code: "None"}
	case onDemand(a.Table) || a.exceedsAccount():
		return awsjson.Reason{Code: "ThrottlingError", Message: a.message()}
	default:
		return awsjson.Reason{Code: "ProvisionedThroughputExceeded", Message: a.message()}
	}
}

// message describes the first violation. Only writes name indexes, as on DynamoDB.
func (a *Access) message() string {
	v := a.Violations[0]
	indexWrite := v.Index != nil && a.Command != nil
	switch {
	case v.Limit == usage.Account:
		return textAccount
	case v.Limit == usage.MaxOnDemand:
		return textMaxOnDemand
	case onDemand(a.Table) && indexWrite:
		return textHotIndexKey
	case onDemand(a.Table):
		return textHotKey
	case indexWrite:
		return textProvisionedIndex
	default:
		return textProvisioned
	}
}
