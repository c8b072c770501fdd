package process_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
)

// users are people with different rights. The secret of each key is "secret".
const users = `{"Users": {
	"admin": {"AccessKeys": [{"AccessKeyId": "admin", "SecretAccessKey": "secret"}], "Policies": [{"Version": "2012-10-17", "Statement": [
		{"Effect": "Allow", "Action": "*", "Resource": "*"},
		{"Effect": "Deny", "Action": "dynamodb:DeleteTable", "Resource": "arn:aws:dynamodb:*:*:table/games"}]}]},
	"nobody": {"AccessKeys": [{"AccessKeyId": "nobody", "SecretAccessKey": "secret"}]},
	"reader": {"AccessKeys": [{"AccessKeyId": "reader", "SecretAccessKey": "secret"}], "Policies": [{"Version": "2012-10-17", "Statement": {
		"Effect": "Allow", "Resource": ["arn:aws:dynamodb:*:*:table/games", "arn:aws:dynamodb:*:*:table/games/index/byScore"],
		"Action": ["dynamodb:Get*", "dynamodb:Query", "dynamodb:BatchGetItem", "dynamodb:PartiQLSelect", "dynamodb:DescribeTable", "dynamodb:ConditionCheckItem"]}}]},
	"anna": {"AccessKeys": [{"AccessKeyId": "anna", "SecretAccessKey": "secret"}], "Policies": [{"Version": "2012-10-17", "Statement": [{
		"Effect": "Allow", "Action": "dynamodb:*Item*", "Resource": "arn:aws:dynamodb:*:*:table/games",
		"Condition": {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": "${aws:username}"}}}, {
		"Effect": "Allow", "Action": ["dynamodb:Query", "dynamodb:PartiQL*"], "Resource": "arn:aws:dynamodb:*:*:table/games*",
		"Condition": {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": "${aws:username}"}}}, {
		"Effect": "Deny", "Action": "dynamodb:PartiQLSelect", "Resource": "*", "Condition": {"Bool": {"dynamodb:FullTableScan": true}}}]}]},
	"scores": {"AccessKeys": [{"AccessKeyId": "scores", "SecretAccessKey": "secret"}], "Policies": [{"Version": "2012-10-17", "Statement": {
		"Effect": "Allow", "Action": "dynamodb:*", "Resource": "arn:aws:dynamodb:*:*:table/games*",
		"Condition": {"ForAllValues:StringEquals": {"dynamodb:Attributes": ["pk", "sk", "score"]},
			"StringEqualsIfExists": {"dynamodb:Select": "SPECIFIC_ATTRIBUTES", "dynamodb:ReturnValues": ["NONE", "UPDATED_NEW"]}}}}]}
}}`

// userClient is a client of the AWS SDK with the key of a user.
func userClient(t *testing.T, url, user string) *dynamodb.Client {
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	return dynamodb.New(dynamodb.Options{
		Region: apitest.Region, BaseEndpoint: aws.String(url), RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider(user, "secret", ""),
		HTTPClient:  &http.Client{Transport: plainBodies{transport}},
	})
}

// callAs sends a request of a user, and returns the name and the text of its exception.
func callAs(t *testing.T, url, user, target, body string) (exception, text, answer string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header = http.Header{"X-Amz-Target": {target}, "Content-Type": {"application/x-amz-json-1.0"}}
	sum := sha256.Sum256([]byte(body))
	key := aws.Credentials{AccessKeyID: user, SecretAccessKey: "secret"}
	if err := v4.NewSigner().SignHTTP(t.Context(), key, r, hex.EncodeToString(sum[:]), "dynamodb", apitest.Region, time.Now()); err != nil {
		t.Fatal(err)
	}
	_, answer = send(t, r)
	var x struct {
		Type    string `json:"__type"`
		Message string
	}
	if answer != "" && json.Unmarshal([]byte(answer), &x) != nil {
		t.Fatal(answer)
	}
	_, exception, _ = strings.Cut(x.Type, "#")
	return exception, x.Message, answer
}

// createGames makes a table of games with an index and a stream, and two items in it.
func createGames(t *testing.T, c *dynamodb.Client) (stream string) {
	t.Helper()
	key := func(name string, as types.KeyType) types.KeySchemaElement {
		return types.KeySchemaElement{AttributeName: aws.String(name), KeyType: as}
	}
	table, err := c.CreateTable(t.Context(), &dynamodb.CreateTableInput{
		TableName: aws.String("games"), BillingMode: types.BillingModePayPerRequest,
		AttributeDefinitions: []types.AttributeDefinition{
			{AttributeName: aws.String("pk"), AttributeType: types.ScalarAttributeTypeS},
			{AttributeName: aws.String("sk"), AttributeType: types.ScalarAttributeTypeN},
			{AttributeName: aws.String("score"), AttributeType: types.ScalarAttributeTypeS},
		},
		KeySchema: []types.KeySchemaElement{key("pk", types.KeyTypeHash), key("sk", types.KeyTypeRange)},
		GlobalSecondaryIndexes: []types.GlobalSecondaryIndex{{
			IndexName: aws.String("byScore"), KeySchema: []types.KeySchemaElement{key("score", types.KeyTypeHash)},
			Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
		}},
		StreamSpecification: &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeNewImage},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, player := range []string{"anna", "otto"} {
		if _, err := c.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: aws.String("games"), Item: attrs{"pk": strValue(player), "sk": num("1"), "score": strValue("a"), "secret": strValue("x")}}); err != nil {
			t.Fatal(err)
		}
	}
	return aws.ToString(table.TableDescription.LatestStreamArn)
}

// TestPolicies: who may do what, by each operation.
func TestPolicies(t *testing.T) {
	url := lockedDoor(t, users)
	stream := createGames(t, userClient(t, url, "admin"))
	const games = "table/games"
	item := func(player string) string { return `{"pk": {"S": "` + player + `"}, "sk": {"N": "1"}}` }
	get := func(player, more string) string { return `{"TableName": "games", "Key": ` + item(player) + more + `}` }
	put := func(player, more string) string {
		return `{"TableName": "games", "Item": {"pk": {"S": "` + player + `"}, "sk": {"N": "1"}` + more + `}}`
	}
	for _, tc := range []struct {
		user, operation, body string
		action, resource      string // what is refused, if anything
	}{
		{user: "nobody", operation: "ListTables", body: `{}`, action: "ListTables", resource: "table/*"},
		{user: "nobody", operation: "GetItem", body: get("anna", ""), action: "GetItem", resource: games},
		{user: "nobody", operation: "GetItem", body: `{"TableName": "none", "Key": {}}`, action: "GetItem", resource: "table/none"},
		{user: "nobody", operation: "CreateTable", body: `{"TableName": "mine"}`, action: "CreateTable", resource: "table/mine"},
		{user: "nobody", operation: "TagResource", body: `{"ResourceArn": "arn:aws:dynamodb:` + apitest.Region + `:000000000000:table/games", "Tags": []}`, action: "TagResource", resource: games},
		{user: "admin", operation: "DeleteTable", body: `{"TableName": "games"}`, action: "!DeleteTable", resource: games},
		{user: "admin", operation: "DeleteTable", body: `{"TableName": "arn:aws:dynamodb:` + apitest.Region + `:000000000000:table/games"}`, action: "!DeleteTable", resource: games},
		{user: "admin", operation: "ListTables", body: `{}`},

		{user: "reader", operation: "GetItem", body: get("anna", "")},
		{user: "reader", operation: "DescribeTable", body: `{"TableName": "games"}`},
		{user: "reader", operation: "PutItem", body: put("anna", ""), action: "PutItem", resource: games},
		{user: "reader", operation: "DeleteItem", body: get("anna", ""), action: "DeleteItem", resource: games},
		{user: "reader", operation: "UpdateItem", body: get("anna", ""), action: "UpdateItem", resource: games},
		{user: "reader", operation: "Scan", body: `{"TableName": "games"}`, action: "Scan", resource: games},
		{user: "reader", operation: "Scan", body: `{"TableName": "games", "IndexName": "byScore"}`, action: "Scan", resource: games + "/index/byScore"},
		{user: "reader", operation: "Query", body: `{"TableName": "games", "IndexName": "byScore", "KeyConditionExpression": "score = :s", "ExpressionAttributeValues": {":s": {"S": "a"}}}`},
		{user: "reader", operation: "BatchGetItem", body: `{"RequestItems": {"games": {"Keys": [` + item("anna") + `]}}}`},
		{user: "reader", operation: "BatchGetItem", body: `{"RequestItems": {"games": {"Keys": [` + item("anna") + `]}, "other": {"Keys": [` + item("anna") + `]}}}`, action: "BatchGetItem", resource: "table/other"},
		{user: "reader", operation: "BatchWriteItem", body: `{"RequestItems": {"games": [{"DeleteRequest": {"Key": ` + item("anna") + `}}]}}`, action: "BatchWriteItem", resource: games},
		{user: "reader", operation: "TransactGetItems", body: `{"TransactItems": [{"Get": ` + get("anna", "") + `}]}`},
		{user: "reader", operation: "TransactWriteItems", body: `{"TransactItems": [{"ConditionCheck": ` + get("anna", `, "ConditionExpression": "attribute_exists(pk)"`) + `}]}`},
		{user: "reader", operation: "TransactWriteItems", body: `{"TransactItems": [{"ConditionCheck": ` + get("anna", `, "ConditionExpression": "attribute_exists(pk)"`) + `}, {"Put": ` + put("otto", "") + `}]}`, action: "PutItem", resource: games},
		{user: "reader", operation: "ExecuteStatement", body: `{"Statement": "SELECT * FROM games"}`},
		{user: "reader", operation: "ExecuteStatement", body: `{"Statement": "SELECT * FROM games.byScore"}`},
		{user: "reader", operation: "ExecuteStatement", body: `{"Statement": "INSERT INTO games VALUE {'pk': 'x', 'sk': 1}"}`, action: "PartiQLInsert", resource: games},
		{user: "reader", operation: "ExecuteStatement", body: `{"Statement": "UPDATE games SET a = 1 WHERE pk = 'anna' AND sk = 1"}`, action: "PartiQLUpdate", resource: games},
		{user: "reader", operation: "BatchExecuteStatement", body: `{"Statements": [{"Statement": "DELETE FROM games WHERE pk = 'anna' AND sk = 1"}]}`, action: "PartiQLDelete", resource: games},
		{user: "reader", operation: "ExecuteTransaction", body: `{"TransactStatements": [{"Statement": "DELETE FROM games WHERE pk = 'anna' AND sk = 1"}]}`, action: "PartiQLDelete", resource: games},

		{user: "anna", operation: "GetItem", body: get("anna", "")},
		{user: "anna", operation: "GetItem", body: get("otto", ""), action: "GetItem", resource: games},
		{user: "anna", operation: "GetItem", body: `{"TableName": "games", "Key": ` + item("anna") + `, "Key": ` + item("otto") + `}`, action: "GetItem", resource: games},
		{user: "anna", operation: "PutItem", body: put("anna", "")},
		{user: "anna", operation: "PutItem", body: put("otto", ""), action: "PutItem", resource: games},
		{user: "anna", operation: "UpdateItem", body: get("otto", ""), action: "UpdateItem", resource: games},
		{user: "anna", operation: "BatchWriteItem", body: `{"RequestItems": {"games": [{"PutRequest": {"Item": ` + item("anna") + `}}]}}`},
		{user: "anna", operation: "BatchWriteItem", body: `{"RequestItems": {"games": [{"PutRequest": {"Item": ` + item("anna") + `}}, {"DeleteRequest": {"Key": ` + item("otto") + `}}]}}`, action: "BatchWriteItem", resource: games},
		{user: "anna", operation: "BatchGetItem", body: `{"RequestItems": {"games": {"Keys": [` + item("anna") + `, ` + item("otto") + `]}}}`, action: "BatchGetItem", resource: games},
		{user: "anna", operation: "TransactWriteItems", body: `{"TransactItems": [{"Put": ` + put("anna", "") + `}]}`},
		{user: "anna", operation: "TransactWriteItems", body: `{"TransactItems": [{"Put": ` + put("otto", "") + `}]}`, action: "PutItem", resource: games},
		{user: "anna", operation: "Query", body: `{"TableName": "games", "KeyConditionExpression": "pk = :p", "ExpressionAttributeValues": {":p": {"S": "anna"}}}`},
		{user: "anna", operation: "Query", body: `{"TableName": "games", "KeyConditionExpression": "pk = :p", "ExpressionAttributeValues": {":p": {"S": "otto"}}}`, action: "Query", resource: games},
		{user: "anna", operation: "Query", body: `{"TableName": "games", "KeyConditions": {"pk": {"ComparisonOperator": "EQ", "AttributeValueList": [{"S": "otto"}]}}}`, action: "Query", resource: games},
		{user: "anna", operation: "Query", body: `{"TableName": "games", "IndexName": "byScore", "KeyConditionExpression": "score = :s", "ExpressionAttributeValues": {":s": {"S": "a"}}}`, action: "Query", resource: games + "/index/byScore"},
		{user: "anna", operation: "ExecuteStatement", body: `{"Statement": "SELECT * FROM games WHERE pk = ?", "Parameters": [{"S": "anna"}]}`},
		{user: "anna", operation: "ExecuteStatement", body: `{"Statement": "SELECT * FROM games WHERE pk IN ['anna', 'otto']"}`, action: "PartiQLSelect", resource: games},
		{user: "anna", operation: "BatchExecuteStatement", body: `{"Statements": [{"Statement": "SELECT * FROM games WHERE pk = 'anna' AND sk = 'wrong type'"}]}`},
		{user: "anna", operation: "BatchExecuteStatement", body: `{"Statements": [{"Statement": "SELECT * FROM games WHERE pk IN [true, 'otto'] AND sk = 1"}]}`, action: "PartiQLSelect", resource: games},
		{user: "anna", operation: "ExecuteStatement", body: `{"Statement": "SELECT * FROM games"}`, action: "!PartiQLSelect", resource: games},
		{user: "anna", operation: "ExecuteStatement", body: `{"Statement": "INSERT INTO games VALUE {'pk': 'otto', 'sk': 2}"}`, action: "PartiQLInsert", resource: games},

		{user: "scores", operation: "GetItem", body: get("anna", `, "ProjectionExpression": "score"`)},
		{user: "scores", operation: "GetItem", body: get("anna", `, "AttributesToGet": ["score"]`)},
		{user: "scores", operation: "GetItem", body: get("anna", ""), action: "GetItem", resource: games},
		{user: "scores", operation: "GetItem", body: get("anna", `, "ProjectionExpression": "score, #s.a", "ExpressionAttributeNames": {"#s": "secret"}`), action: "GetItem", resource: games},
		{user: "scores", operation: "PutItem", body: put("anna", `, "score": {"S": "b"}`)},
		{user: "scores", operation: "PutItem", body: put("anna", `, "secret": {"S": "b"}`), action: "PutItem", resource: games},
		{user: "scores", operation: "UpdateItem", body: get("anna", `, "UpdateExpression": "SET score = :a", "ExpressionAttributeValues": {":a": {"S": "a"}}, "ReturnValues": "UPDATED_NEW"`)},
		{user: "scores", operation: "UpdateItem", body: get("anna", `, "UpdateExpression": "SET score = :a", "ExpressionAttributeValues": {":a": {"S": "a"}}, "ReturnValues": "ALL_OLD"`), action: "UpdateItem", resource: games},
		{user: "scores", operation: "UpdateItem", body: get("anna", `, "UpdateExpression": "SET score = secret"`), action: "UpdateItem", resource: games},
		{user: "scores", operation: "UpdateItem", body: get("anna", `, "AttributeUpdates": {"secret": {"Value": {"S": "a"}}}`), action: "UpdateItem", resource: games},
		{user: "scores", operation: "DeleteItem", body: get("anna", `, "ConditionExpression": "secret = pk"`), action: "DeleteItem", resource: games},
		{user: "scores", operation: "Scan", body: `{"TableName": "games", "ProjectionExpression": "score"}`},
		{user: "scores", operation: "Scan", body: `{"TableName": "games", "IndexName": "byScore"}`, action: "Scan", resource: games + "/index/byScore"},
		{user: "scores", operation: "Scan", body: `{"TableName": "games", "Select": "COUNT"}`, action: "Scan", resource: games},
		{user: "scores", operation: "Scan", body: `{"TableName": "games", "ProjectionExpression": "score", "FilterExpression": "attribute_exists(secret)"}`, action: "Scan", resource: games},
		{user: "scores", operation: "ExecuteStatement", body: `{"Statement": "SELECT score FROM games WHERE pk = 'anna'"}`},
		{user: "scores", operation: "ExecuteStatement", body: `{"Statement": "SELECT score FROM games WHERE secret = 'x'"}`, action: "PartiQLSelect", resource: games},
		{user: "scores", operation: "ExecuteStatement", body: `{"Statement": "SELECT score['secret'] FROM games WHERE pk = 'anna'"}`},
		{user: "scores", operation: "ExecuteStatement", body: `{"Statement": "SELECT secret['score'] FROM games WHERE pk = 'anna'"}`, action: "PartiQLSelect", resource: games},
		{user: "scores", operation: "ExecuteStatement", body: `{"Statement": "SELECT score FROM games WHERE secret['score'] IS TUPLE"}`, action: "PartiQLSelect", resource: games},
		{user: "scores", operation: "ExecuteStatement", body: `{"Statement": "SELECT * FROM games"}`, action: "PartiQLSelect", resource: games},

		{user: "reader", operation: "ListStreams", body: `{"TableName": "games"}`, action: "ListStreams", resource: games + "/stream/*"},
		{user: "reader", operation: "DescribeStream", body: `{"StreamArn": "` + stream + `"}`, action: "DescribeStream", resource: games + stream[strings.Index(stream, "/stream/"):]},
		{user: "admin", operation: "DescribeStream", body: `{"StreamArn": "` + stream + `"}`},
	} {
		target := "DynamoDB_20120810." + tc.operation
		if strings.Contains(tc.operation, "Stream") {
			target = "DynamoDBStreams_20120810." + tc.operation
		}
		exception, text, answer := callAs(t, url, tc.user, target, tc.body)
		if tc.action == "" {
			if exception != "" {
				t.Errorf("%s, %s %s: %s", tc.user, tc.operation, tc.body, answer)
			}
			continue
		}
		action, denied := strings.CutPrefix(tc.action, "!")
		want := "User: arn:aws:iam::000000000000:user/" + tc.user + " is not authorized to perform: dynamodb:" + action +
			" on resource: arn:aws:dynamodb:" + apitest.Region + ":000000000000:" + tc.resource
		if denied {
			want += " with an explicit deny in an identity-based policy"
		} else {
			want += " because no identity-based policy allows the dynamodb:" + action + " action"
		}
		if exception != "AccessDeniedException" || text != want {
			t.Errorf("%s, %s %s: %s\nwant %s", tc.user, tc.operation, tc.body, answer, want)
		}
	}
}

// TestRecordsOfOthers checks that a shard iterator gives no access to a caller who may not read its stream.
func TestRecordsOfOthers(t *testing.T) {
	url := lockedDoor(t, users)
	stream := createGames(t, userClient(t, url, "admin"))
	const api = "DynamoDBStreams_20120810."
	_, _, answer := callAs(t, url, "admin", api+"DescribeStream", `{"StreamArn": "`+stream+`"}`)
	var described struct {
		StreamDescription struct{ Shards []struct{ ShardId string } }
	}
	if err := json.Unmarshal([]byte(answer), &described); err != nil {
		t.Fatal(err)
	}
	_, _, answer = callAs(t, url, "admin", api+"GetShardIterator", `{"StreamArn": "`+stream+`", "ShardIteratorType": "TRIM_HORIZON", "ShardId": "`+described.StreamDescription.Shards[0].ShardId+`"}`)
	if exception, _, answer := callAs(t, url, "admin", api+"GetRecords", answer); exception != "" {
		t.Error(answer)
	}
	exception, text, answer := callAs(t, url, "reader", api+"GetRecords", answer)
	if exception != "AccessDeniedException" || !strings.Contains(text, "dynamodb:GetRecords on resource: "+stream+" because") {
		t.Error(answer)
	}
}

// The SDK knows a refusal.
func TestRefusedBySDK(t *testing.T) {
	url := lockedDoor(t, users)
	_, err := userClient(t, url, "nobody").ListTables(t.Context(), &dynamodb.ListTablesInput{})
	var refused smithy.APIError
	if !errors.As(err, &refused) || refused.ErrorCode() != "AccessDeniedException" || !strings.HasPrefix(refused.ErrorMessage(), "User: arn:") {
		t.Error(err)
	}
}

// TestResourcePolicies checks that a table's policy can allow a caller without an identity policy, and deny a
// caller with one.
func TestResourcePolicies(t *testing.T) {
	url := lockedDoor(t, users)
	admin := userClient(t, url, "admin")
	stream := createGames(t, admin)
	const (
		api = "DynamoDB_20120810."
		arn = "arn:aws:dynamodb:" + apitest.Region + ":000000000000:table/games"
		get = `{"TableName": "games", "Key": {"pk": {"S": "anna"}, "sk": {"N": "1"}}}`
	)
	put := func(resource, statements string) {
		t.Helper()
		_, err := admin.PutResourcePolicy(t.Context(), &dynamodb.PutResourcePolicyInput{
			ResourceArn: aws.String(resource), Policy: aws.String(`{"Version": "2012-10-17", "Statement": [` + statements + `]}`),
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	expect := func(user, target, body, why string) {
		t.Helper()
		exception, text, answer := callAs(t, url, user, target, body)
		if (exception == "AccessDeniedException") != (why != "") || !strings.Contains(text, why) {
			t.Errorf("%s: %s; want %q", user, answer, why)
		}
	}
	const unmentioned, denied = "because no identity-based policy allows", "with an explicit deny in a resource-based policy"
	expect("nobody", api+"GetItem", get, unmentioned)
	put(arn, `{"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::000000000000:user/nobody"}, "Action": "dynamodb:*", "Resource": "`+arn+`*",
		"Condition": {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": "anna"}}},
		{"Effect": "Deny", "Principal": "*", "Action": "dynamodb:Query", "Resource": "`+arn+`/index/byScore"}`)
	expect("nobody", api+"GetItem", get, "")
	expect("nobody", api+"GetItem", strings.Replace(get, "anna", "otto", 1), unmentioned)
	expect("reader", api+"GetItem", get, "")
	expect("reader", api+"Query", `{"TableName": "games", "IndexName": "byScore"}`, denied)
	expect("nobody", "DynamoDBStreams_20120810.DescribeStream", `{"StreamArn": "`+stream+`"}`, unmentioned)
	put(stream, `{"Effect": "Allow", "Principal": "*", "Action": "dynamodb:DescribeStream", "Resource": "`+stream+`"}`)
	expect("nobody", "DynamoDBStreams_20120810.DescribeStream", `{"StreamArn": "`+stream+`"}`, "")
	put(arn, `{"Effect": "Deny", "Principal": {"AWS": "000000000000"}, "Action": "dynamodb:GetItem", "Resource": "*"}`)
	expect("reader", api+"GetItem", get, denied)
	if _, err := admin.DeleteResourcePolicy(t.Context(), &dynamodb.DeleteResourcePolicyInput{ResourceArn: aws.String(arn)}); err != nil {
		t.Fatal(err)
	}
	expect("reader", api+"GetItem", get, "")
}

func TestKeyConditionsOnAMultiAttributeIndex(t *testing.T) {
	url := lockedDoor(t, users)
	call := func(user, operation, body, want string) {
		t.Helper()
		if got, text, _ := callAs(t, url, user, "DynamoDB_20120810."+operation, body); got != want {
			t.Errorf("%s: got %q (%s), want %q", body, got, text, want)
		}
	}
	deny := `{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "dynamodb:Query", "Resource": "*",
		"Condition": {"ForAnyValue:StringEquals": {"dynamodb:SecondPartitionKeyValues": "poker"}}}}`
	call("admin", "CreateTable", `{"TableName": "games", "BillingMode": "PAY_PER_REQUEST", "ResourcePolicy": `+strconv.Quote(deny)+`,
		"AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}, {"AttributeName": "game", "AttributeType": "S"}],
		"KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}],
		"GlobalSecondaryIndexes": [{"IndexName": "both", "Projection": {"ProjectionType": "ALL"},
			"KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": "game", "KeyType": "HASH"}]}]}`, "")
	for key, want := range map[[2]string]string{{"anna", "chess"}: "", {"otto", "anna"}: "AccessDeniedException", {"anna", "poker"}: "AccessDeniedException"} {
		call("anna", "Query", `{"TableName": "games", "IndexName": "both", "KeyConditionExpression": "game = :g AND pk = :p",
			"ExpressionAttributeValues": {":p": {"S": "`+key[0]+`"}, ":g": {"S": "`+key[1]+`"}}}`, want)
	}
}
