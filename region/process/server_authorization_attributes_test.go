package process_test

import "testing"

// Like AWS's examples of fine-grained access control, these policies leave out a key of the table.
func TestAttributeListsWithoutAllKeys(t *testing.T) {
	const allow = `{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*", "Condition": {
		"ForAllValues:StringEquals": {"dynamodb:Attributes": ["pk", "score"]},
		"StringEqualsIfExists": {"dynamodb:Select": "SPECIFIC_ATTRIBUTES", "dynamodb:ReturnValues": ["NONE", "UPDATED_OLD", "UPDATED_NEW"]}}}`
	const byScore = `"IndexName": "byScore", "KeyConditionExpression": "score = :s", "ExpressionAttributeValues": {":s": {"S": "a"}}`
	f := newIAMFixture(t)
	for _, c := range []struct{ operation, members, cursor string }{
		{"Query", `$table, $query, "ProjectionExpression": "score"`, `"ExclusiveStartKey": $key`},
		{"Query", `$table, "ProjectionExpression": "score", ` + byScore, `"ExclusiveStartKey": $key`},
		{"Scan", `$table, "ProjectionExpression": "score"`, `"ExclusiveStartKey": $key`},
		{"ExecuteStatement", `"Statement": "SELECT score FROM games"`, `"NextToken": "x"`},
	} {
		if exception, _, response := f.call(c.operation, "{"+c.members+"}", allow); exception != "" {
			t.Errorf("%s: %s", c.members, response)
		}
		f.expect("pagination", c.operation, "{"+c.members+`, "Limit": 1}`, allow)
		f.expect("pagination", c.operation, "{"+c.members+", "+c.cursor+"}", allow)
	}
}

func TestPaginationKeysGrantNothing(t *testing.T) {
	const scan = `{$table, "ProjectionExpression": "secret"}`
	f := newIAMFixture(t)
	f.expect("explicit deny", "Scan", scan, allowAll,
		`{"Effect": "Deny", "Action": "*", "Resource": "*", "Condition": {"ForAllValues:StringEquals": {"dynamodb:Attributes": "secret"}}}`)
	f.expect("no identity-based policy", "Scan", scan,
		`{"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"ForAnyValue:StringEquals": {"dynamodb:Attributes": "pk"}}}`)
}

func TestUpdatesUnderAttributeDenyList(t *testing.T) {
	const allow = `{"Effect": "Allow", "Action": "dynamodb:UpdateItem", "Resource": "$arn", "Condition": {
		"ForAllValues:StringNotLike": {"dynamodb:Attributes": "secret"},
		"StringEquals": {"dynamodb:ReturnValues": ["NONE", "UPDATED_OLD", "UPDATED_NEW"]}}}`
	f := newIAMFixture(t)
	for update, denial := range map[string]string{
		`"REMOVE lives"`: "",
		`"REMOVE lives", "ReturnValues": "UPDATED_OLD"`: "",
		`"REMOVE lives", "ReturnValues": "ALL_NEW"`:     "UpdateItem",
		`"REMOVE secret"`: "UpdateItem",
	} {
		f.expect(denial, "UpdateItem", `{$table, "Key": $key, "UpdateExpression": `+update+"}", allow)
	}
}
