package process_test

import (
	"cmp"
	"maps"
	"runtime"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

// operationCase describes how an operation is authorized.
type operationCase struct {
	// body is a valid request that asks for no hidden attribute.
	body string
	// action defaults to the operation's name, resource to the table's ARN.
	action, resource string
	// exception is what an authorized caller gets.
	exception string
	// revealing are requests that return a hidden attribute to an unrestricted caller.
	revealing []string
	// malformed are requests that only appear to have a projection.
	malformed []string
	// allItems marks an operation that a caller who is limited to certain attributes cannot use.
	allItems bool
}

const newTableKeys = `"BillingMode": "PAY_PER_REQUEST", "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}], "AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}]`

var operationCases = map[string]operationCase{
	"GetItem": {body: `{$table, "Key": $key, "ProjectionExpression": "lives"}`, revealing: []string{
		`{$table, "Key": $key}`, `{$table, "Key": $key, "AttributesToGet": ["secret"]}`,
	}, malformed: []string{`{$table, "Key": $key, "AttributesToGet": []}`, `{$table, "Key": $key, "ProjectionExpression": ""}`}},
	"PutItem": {body: `{$table, "Item": $key}`, revealing: []string{
		`{$table, "Item": $key, "ReturnValues": "ALL_OLD"}`, `{$table, "Item": $key, $fails, $old}`,
	}},
	"DeleteItem": {body: `{$table, "Key": $key}`, revealing: []string{
		`{$table, "Key": $key, "ReturnValues": "ALL_OLD"}`, `{$table, "Key": $key, $fails, $old}`,
	}},
	"UpdateItem": {body: `{$table, "Key": $key, "ReturnValues": "UPDATED_NEW"}`, revealing: []string{
		`{$table, "Key": $key, "ReturnValues": "ALL_NEW"}`, `{$table, "Key": $key, $fails, $old}`,
		`{$table, "Key": $key, "ReturnValues": "UPDATED_NEW", $fails, $old}`,
		`{$table, "Key": $key, "ReturnValues": "UPDATED_NEW", "UpdateExpression": "SET lives = if_not_exists(secret, pk)"}`,
	}},
	"Query": {body: `{$table, $query, "ProjectionExpression": "lives"}`, revealing: []string{`{$table, $query}`},
		malformed: []string{`{$table, $query, "Select": "SPECIFIC_ATTRIBUTES"}`}},
	"Scan": {body: `{$table, "ProjectionExpression": "lives"}`, revealing: []string{
		`{$table}`, `{$table, "IndexName": "byScore", "ProjectionExpression": "pk", "Limit": 1}`,
	}, malformed: []string{`{$table, "AttributesToGet": []}`}},
	"BatchGetItem": {body: `{"RequestItems": {"games": {"Keys": [$key], "ProjectionExpression": "lives"}}}`, revealing: []string{
		`{"RequestItems": {"games": {"Keys": [$key]}}}`, `{"RequestItems": {"games": {"Keys": [$key], "ProjectionExpression": "secret"}}}`,
	}, malformed: []string{`{"RequestItems": {"games": {"Keys": [$key], "AttributesToGet": []}}}`}},
	// The fixture has no vector index. region/dynamodb/integration authorizes searches that succeed.
	"SearchVectors": {body: `{$table, "IndexName": "near", "SearchVector": [{"N": "1"}], "TopK": 1, "ProjectionExpression": "lives"}`,
		resource: "$arn/index/near", exception: "ValidationException", allItems: true},
	"BatchWriteItem": {body: `{"RequestItems": {"games": [{"DeleteRequest": {"Key": $key}}]}}`},
	"TransactGetItems": {action: "GetItem", body: `{"TransactItems": [{"Get": {$table, "Key": $key, "ProjectionExpression": "lives"}}]}`, revealing: []string{
		`{"TransactItems": [{"Get": {$table, "Key": $key}}]}`,
	}, malformed: []string{
		`{"TransactItems": [{"Get": {$table, "Key": $key, "AttributesToGet": []}}]}`,
		`{"TransactItems": [{"Get": {$table, "Key": $key, "AttributesToGet": ["pk"]}}]}`,
	}},
	"TransactWriteItems": {action: "ConditionCheckItem", exception: "TransactionCanceledException", body: `{"TransactItems": [{"ConditionCheck": {$table, "Key": $key, $fails}}]}`, revealing: []string{
		`{"TransactItems": [{"ConditionCheck": {$table, "Key": $key, $fails, $old}}]}`,
		`{"TransactItems": [{"Put": {$table, "Item": $key, $fails, $old}}]}`,
		`{"TransactItems": [{"Delete": {$table, "Key": $key, $fails, $old}}]}`,
		`{"TransactItems": [{"Update": {$table, "Key": $key, "UpdateExpression": "REMOVE lives", $fails, $old}}]}`,
	}},
	"ExecuteStatement": {action: "PartiQLUpdate", body: `{"Statement": "UPDATE games SET lives = 1 $where RETURNING MODIFIED NEW *"}`, revealing: []string{
		`{"Statement": "SELECT * FROM games"}`, `{"Statement": "SELECT pk FROM games.byScore", "Limit": 1}`,
		`{"Statement": "UPDATE games SET lives = 1 $where RETURNING ALL OLD *"}`,
		`{"Statement": "UPDATE games SET lives = 1 $where returning all new *"}`,
		`{"Statement": "DELETE FROM games $where RETURNING ALL OLD *"}`,
		`{"Statement": "UPDATE games SET lives = 1 $where AND lives = 9", $old}`,
	}},
	"BatchExecuteStatement": {action: "PartiQLSelect", body: `{"Statements": [{"Statement": "SELECT lives FROM games $where AND lives = 9", $old}]}`, revealing: []string{
		`{"Statements": [{"Statement": "SELECT * FROM games $where"}]}`,
		`{"Statements": [{"Statement": "DELETE FROM games $where RETURNING ALL OLD *"}]}`,
		`{"Statements": [{"Statement": "DELETE FROM games $where AND lives = 9", $old}]}`,
	}},
	"ExecuteTransaction": {action: "PartiQLDelete", body: `{"TransactStatements": [{"Statement": "DELETE FROM games $where"}]}`, revealing: []string{
		`{"TransactStatements": [{"Statement": "SELECT * FROM games $where"}]}`,
		`{"TransactStatements": [{"Statement": "DELETE FROM games $where AND lives = 9", $old}]}`, failingExists,
	}},

	"CreateTable":               {body: `{"TableName": "games2", ` + newTableKeys + `}`, resource: "$arn2"},
	"DescribeTable":             {body: `{$table}`},
	"UpdateTable":               {body: `{$table, "DeletionProtectionEnabled": true}`},
	"DeleteTable":               {body: `{$table}`},
	"ListTables":                {body: `{}`, resource: "*"},
	"TagResource":               {body: `{"ResourceArn": "$arn", "Tags": [{"Key": "a", "Value": "b"}]}`},
	"UntagResource":             {body: `{"ResourceArn": "$arn", "TagKeys": ["a"]}`},
	"ListTagsOfResource":        {body: `{"ResourceArn": "$arn"}`},
	"PutResourcePolicy":         {body: `{"ResourceArn": "$arn", "Policy": ` + resourcePolicy("Deny", "Scan") + `}`},
	"GetResourcePolicy":         {body: `{"ResourceArn": "$arn"}`, exception: "PolicyNotFoundException"},
	"DeleteResourcePolicy":      {body: `{"ResourceArn": "$arn"}`},
	"DescribeEndpoints":         {body: `{}`, resource: "*"},
	"DescribeLimits":            {body: `{}`, resource: "*"},
	"DescribeTimeToLive":        {body: `{$table}`},
	"UpdateTimeToLive":          {body: enableTTL},
	"DescribeContinuousBackups": {body: `{$table}`},

	"CreateGlobalTable":           {body: `{"GlobalTableName": "games"}`, resource: "*", exception: "ValidationException"},
	"UpdateGlobalTable":           {body: `{"GlobalTableName": "games"}`, resource: "*", exception: "ValidationException"},
	"DescribeGlobalTable":         {body: `{"GlobalTableName": "games"}`, resource: "*", exception: "GlobalTableNotFoundException"},
	"DescribeGlobalTableSettings": {body: `{"GlobalTableName": "games"}`, resource: "*", exception: "GlobalTableNotFoundException"},
	"UpdateGlobalTableSettings":   {body: `{"GlobalTableName": "games"}`, resource: "*", exception: "GlobalTableNotFoundException"},
	"ListGlobalTables":            {body: `{}`, resource: "*"},

	"ListStreams":      {body: `{$table}`, resource: "$arn/stream/*"},
	"DescribeStream":   {body: `{"StreamArn": "$stream"}`, resource: "$stream"},
	"GetShardIterator": {body: `{"StreamArn": "$stream", "ShardId": "$ShardId", "ShardIteratorType": "LATEST"}`, resource: "$stream"},
	"GetRecords":       {body: `{"ShardIterator": "$ShardIterator"}`, resource: "$stream", revealing: []string{`{"ShardIterator": "$ShardIterator"}`}},
}

const (
	enableTTL     = `{$table, "TimeToLiveSpecification": {"AttributeName": "ttl", "Enabled": true}}`
	failingExists = `{"TransactStatements": [{"Statement": "EXISTS(SELECT * FROM games $where AND lives = 9)", $old}]}`
	visibleOnly   = `{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*", "Condition": {
		"ForAllValues:StringEquals": {"dynamodb:Attributes": ["pk", "sk", "lives"]},
		"StringEqualsIfExists": {"dynamodb:Select": "SPECIFIC_ATTRIBUTES", "dynamodb:ReturnValues": ["NONE", "UPDATED_OLD", "UPDATED_NEW"]}}}`
)

func TestEveryOperationIsAuthorized(t *testing.T) {
	targets := items.New(nil, validate.Home{}).Operations().Targets()
	maps.Copy(targets, tables.New(tables.Options{}).Operations().Targets())
	maps.Copy(targets, streams.New(streams.Options{}).Operations().Targets())
	if len(targets) != len(operationCases) {
		t.Errorf("%d operations are registered, and operationCases has %d", len(targets), len(operationCases))
	}
	for target := range targets {
		_, name, _ := strings.Cut(target, ".")
		t.Run(name, func(t *testing.T) {
			c, ok := operationCases[name]
			if !ok {
				t.Fatal("the operation has no entry in operationCases")
			}
			f, action, resource := newIAMFixture(t), cmp.Or(c.action, name), cmp.Or(c.resource, "$arn")
			f.expect("allows the dynamodb:"+action+" action", target, c.body, `{"Effect": "Allow", "NotAction": "dynamodb:`+action+`", "Resource": "*"}`)
			f.expect("allows the dynamodb:"+action+" action", target, c.body, iamStatement("Allow", action, "$arn-other"))
			f.expect("explicit deny", target, c.body, allowAll, iamStatement("Deny", action, resource))
			if exception, _, response := f.call(target, c.body, iamStatement("Allow", action, resource)); exception != c.exception {
				t.Errorf("with %s: %s, want exception %q", action, response, c.exception)
			}
			c.checkHidden(newIAMFixture(t), target)
		})
	}
}

func (c operationCase) checkHidden(f *iamFixture, target string) {
	reveals := func(body, statement string) (exception string, revealed bool) {
		f.resetItem()
		exception, _, response := f.call(target, body, statement)
		return exception, strings.Contains(response, hiddenValue) || strings.Contains(response, hiddenKey)
	}
	f.must("DeleteItem", `{$table, "Key": {"pk": {"S": "otto"}, "sk": {"N": "1"}}}`) // so that every page ends at the hidden key
	for _, body := range c.revealing {
		if exception, revealed := reveals(body, allowAll); !revealed {
			f.t.Errorf("%s reveals nothing to an unrestricted caller (%s)", body, exception)
		}
		if exception, revealed := reveals(body, visibleOnly); revealed || exception != "AccessDeniedException" {
			f.t.Errorf("%s: exception %q, hidden attribute revealed: %v", body, exception, revealed)
		}
	}
	for _, body := range c.malformed {
		if _, revealed := reveals(body, visibleOnly); revealed {
			f.t.Errorf("%s reveals a hidden attribute", body)
		}
	}
	if target == streamsAPI+"GetRecords" {
		return // it has no projection
	}
	if c.allItems {
		c.exception = "AccessDeniedException"
	}
	if exception, revealed := reveals(c.body, visibleOnly); revealed || exception != c.exception {
		f.t.Errorf("%s: exception %q, hidden attribute revealed: %v", c.body, exception, revealed)
	}
}

func TestReturnValuesConditionKey(t *testing.T) {
	f := newIAMFixture(t)
	only := func(operator, key, value string) string {
		return `{"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"` + operator + `": {"dynamodb:` + key + `": "` + value + `"}}}`
	}
	for _, name := range []string{"PutItem", "DeleteItem", "BatchWriteItem", "TransactWriteItems", "ExecuteTransaction"} {
		f.expect("", name, operationCases[name].body, only("StringEquals", "ReturnValues", "NONE"))
	}
	for _, value := range []string{"UPDATED_NEW", "ALL_OLD"} {
		f.expect("UpdateItem", "UpdateItem", `{$table, "Key": $key, "ReturnValues": "UPDATED_NEW", $old}`, only("ForAnyValue:StringEquals", "ReturnValues", value))
	}
	f.expect("PartiQLSelect", "ExecuteTransaction", failingExists, only("StringEqualsIfExists", "Select", "SPECIFIC_ATTRIBUTES"))
}

func TestResourcePolicyLockout(t *testing.T) {
	const lockout = "will not allow you to update the resource policy"
	f := newIAMFixture(t)
	for _, arn := range []string{"$arn", "$stream"} {
		put := func(effect, action string) string {
			return `{"ResourceArn": "` + arn + `", "Policy": ` + resourcePolicy(effect, action) + `}`
		}
		f.expect(lockout, "PutResourcePolicy", put("Deny", "*"), allowAll)
		f.must("PutResourcePolicy", put("Deny", "DeleteResourcePolicy"))
		f.must("PutResourcePolicy", put("Allow", "*"))
		// Without an identity policy, dropping the Allow is a lockout too.
		f.expect(lockout, "PutResourcePolicy", put("Allow", "GetResourcePolicy"))
		f.expect("", "PutResourcePolicy", put("Allow", "PutResourcePolicy"))
	}
	f.expect(lockout, "CreateTable", `{"TableName": "locked", `+newTableKeys+`, "ResourcePolicy": `+resourcePolicy("Deny", "*")+`}`, allowAll)
	_, err := userClient(t, f.url, "tester").PutResourcePolicy(t.Context(), &dynamodb.PutResourcePolicyInput{
		ResourceArn: aws.String(gamesARN), ConfirmRemoveSelfResourceAccess: true,
		Policy: aws.String(policyOf(`{"Effect": "Deny", "Principal": "*", "Action": "dynamodb:*", "Resource": "*"}`)),
	})
	if err != nil {
		t.Fatal(err)
	}
	f.expect("explicit deny in a resource-based policy", "DeleteResourcePolicy", `{"ResourceArn": "$arn"}`, allowAll)
}

// Parsing takes many times the size of a statement, so limits must be checked first.
func TestOversizedStatementsAreNotParsed(t *testing.T) {
	const size = 15 << 20
	needs := items.New(nil, validate.Home{}).Operations().Needs()
	statements := func(n int) string {
		one := `{"Statement": "SELECT * FROM games WHERE a IN [` + strings.Repeat("1,", size/n/2) + `1]"}`
		return strings.Repeat(one+",", n-1) + one
	}
	for _, c := range []struct {
		operation, before, after string
		count                    int
	}{
		{"ExecuteStatement", "", "", 1},
		{"BatchExecuteStatement", `{"Statements": [`, "]}", 25},
		{"BatchExecuteStatement", `{"Statements": [`, "]}", 2000},
		{"ExecuteTransaction", `{"TransactStatements": [`, "]}", 100},
		{"ExecuteTransaction", `{"TransactStatements": [`, "]}", 2000},
	} {
		body := []byte(c.before + statements(c.count) + c.after)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := needs["DynamoDB_20120810."+c.operation](body)
		runtime.ReadMemStats(&after)
		allocated := after.TotalAlloc - before.TotalAlloc
		t.Logf("%s of %d statements allocated %d MiB", c.operation, c.count, allocated>>20)
		if err == nil || !strings.Contains(err.Error(), "validation error") || allocated > 10*size {
			t.Errorf("%s of %d statements: %.200v", c.operation, c.count, err)
		}
	}
}
