package process_test

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	shopTag      = `{"Key": "team", "Value": "shop"}`
	retentionTag = `{"Key": "roundtable:stream-retention", "Value": "7d"}`
)

func ifTeam(effect, action, team string) string {
	return fmt.Sprintf(`{"Effect": %q, "Action": %q, "Resource": "*", "Condition": {"StringEquals": {"aws:ResourceTag/team": %q}}}`, effect, action, team)
}

func newTaggedFixture(t *testing.T) *iamFixture {
	f := newIAMFixture(t)
	f.must("TagResource", `{"ResourceArn": "$arn", "Tags": [`+shopTag+`]}`)
	return f
}

func TestEveryOperationSeesItsResourceTags(t *testing.T) {
	for name, c := range operationCases {
		t.Run(name, func(t *testing.T) {
			f, target := newTaggedFixture(t), name
			if strings.Contains(c.resource, "stream") {
				target = streamsAPI + name
			}
			if resource := cmp.Or(c.resource, "$arn"); resource != "$arn" && !strings.HasPrefix(resource, "$arn/index/") {
				f.expect("no identity-based policy", target, c.body, ifTeam("Allow", "*", "shop"))
				if resource != "$stream" {
					return
				}
				f.must("TagResource", `{"ResourceArn": "$stream", "Tags": [`+shopTag+`]}`)
			}
			f.expect("no identity-based policy", target, c.body, ifTeam("Allow", "*", "staff"))
			f.expect("explicit deny", target, c.body, allowAll, ifTeam("Deny", "*", "shop"))
			f.expect("", target, c.body, ifTeam("Allow", "*", "shop"), ifTeam("Deny", "*", "staff"))
		})
	}
}

func TestEachTableOfARequestHasItsOwnTags(t *testing.T) {
	f, own := newTaggedFixture(t), ifTeam("Allow", "*", "shop")
	f.must("CreateTable", `{"TableName": "other", `+newTableKeys+`}`)
	const key = `{"pk": {"S": "a"}}`
	for operation, body := range map[string]string{
		"BatchGetItem":          `{"RequestItems": {"games": {"Keys": [$key]}, "other": {"Keys": [` + key + `]}}}`,
		"BatchWriteItem":        `{"RequestItems": {"games": [{"DeleteRequest": {"Key": $key}}], "other": [{"DeleteRequest": {"Key": ` + key + `}}]}}`,
		"TransactGetItems":      `{"TransactItems": [{"Get": {$table, "Key": $key}}, {"Get": {"TableName": "other", "Key": ` + key + `}}]}`,
		"TransactWriteItems":    `{"TransactItems": [{"Delete": {$table, "Key": $key}}, {"Delete": {"TableName": "other", "Key": ` + key + `}}]}`,
		"BatchExecuteStatement": `{"Statements": [{"Statement": "DELETE FROM games $where"}, {"Statement": "DELETE FROM other WHERE pk = 'a'"}]}`,
		"ExecuteTransaction":    `{"TransactStatements": [{"Statement": "DELETE FROM games $where"}, {"Statement": "DELETE FROM other WHERE pk = 'a'"}]}`,
	} {
		f.expect("table/other because", operation, body, own)
	}
	if response := f.must("GetItem", `{$table, "Key": $key}`); !strings.Contains(response, hiddenValue) {
		t.Errorf("a refused request deleted the item: %s", response)
	}
	for operation, body := range map[string]string{
		"Scan": `{"TableName": "$arn", "IndexName": "byScore"}`, "ExecuteStatement": `{"Statement": "SELECT * FROM games.byScore"}`,
	} {
		f.expect("", operation, body, own)
		f.expect("index/byScore with an explicit deny", operation, body, allowAll, ifTeam("Deny", "*", "shop"))
	}
	f.must("UntagResource", `{"ResourceArn": "$arn", "TagKeys": ["team"]}`)
	f.expect("no identity-based policy", "Scan", `{$table}`, own)
}

func TestTagsInResourcePolicies(t *testing.T) {
	forEverybody := func(statement string) string {
		return strconv.Quote(policyOf(strings.Replace(statement, "{", `{"Principal": "*", `, 1)))
	}
	f := newTaggedFixture(t)
	f.must("PutResourcePolicy", `{"ResourceArn": "$arn", "Policy": `+forEverybody(ifTeam("Allow", "dynamodb:Scan", "shop"))+`}`)
	f.expect("", "Scan", `{$table}`)
	f.must("UntagResource", `{"ResourceArn": "$arn", "TagKeys": ["team"]}`)
	f.expect("no identity-based policy", "Scan", `{$table}`)

	// The check against a lockout uses the tags that the new table will have.
	create := `{"TableName": "other", ` + newTableKeys + `, "ResourcePolicy": ` + forEverybody(ifTeam("Deny", "dynamodb:*", "shop"))
	f.expect("will not allow you to update", "CreateTable", create+`, "Tags": [`+shopTag+`]}`, allowAll)
	f.expect("", "CreateTable", create+`}`, allowAll)
}

func TestStreamTagsInResourcePolicies(t *testing.T) {
	f, describe := newTaggedFixture(t), `{"StreamArn": "$stream"}`
	text := policyOf(strings.Replace(ifTeam("Allow", "dynamodb:DescribeStream", "shop"), "{", `{"Principal": "*", `, 1))
	f.must("PutResourcePolicy", `{"ResourceArn": "$stream", "Policy": `+strconv.Quote(text)+`}`)
	f.expect("no identity-based policy", streamsAPI+"DescribeStream", describe)
	f.must("TagResource", `{"ResourceArn": "$stream", "Tags": [`+shopTag+`]}`)
	f.expect("", streamsAPI+"DescribeStream", describe)
}

func TestInheritedTagsOnlyRestrict(t *testing.T) {
	for name, c := range operationCases {
		if c.resource != "" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			f := newIAMFixture(t)
			f.change(func(t *catalog.Table) { t.InheritedTags = schema.TagSets{"": {"team": "shop"}} })
			f.expect("has inherited", name, c.body, allowAll, ifTeam("Deny", "*", "shop"))
			f.expect("no identity-based policy", name, c.body, ifTeam("Allow", "*", "shop"))
			f.expect("", name, c.body, allowAll, ifTeam("Deny", "*", "staff"))
		})
	}
	f := newIAMFixture(t)
	f.change(func(t *catalog.Table) { t.InheritedTags = schema.TagSets{"": {"team": "shop"}} })
	f.expect("a new replica copies", "UpdateTable", `{$table, "ReplicaUpdates": [{"Create": {"RegionName": "new"}}]}`, allowAll, ifTeam("Deny", "dynamodb:Scan", "shop"))
}

func TestTagsOfOtherReplicasAreUnknown(t *testing.T) {
	const (
		unknown = "tags of a table in another region are not known"
		add     = `{$table, "ReplicaUpdates": [{"Create": {"RegionName": "new"}}]}`
		remove  = `{$table, "ReplicaUpdates": [{"Delete": {"RegionName": "far"}}]}`
	)
	strong := func(t *catalog.Table) { t.Strong = &catalog.Strong{Regions: []string{"far"}} }
	for _, replicate := range []func(*catalog.Table){withReplicas, strong} {
		f, own := newTaggedFixture(t), ifTeam("Allow", "*", "shop")
		f.change(replicate)
		f.expect(unknown, "UpdateTimeToLive", enableTTL, own)
		f.expect("", "UpdateTimeToLive", enableTTL, own, iamStatement("Allow", "*", gamesIn("far")))
		f.expect(unknown, "UpdateTable", remove, allowAll, ifTeam("Deny", "dynamodb:DeleteTable", "staff"))
		f.expect("a new replica copies", "UpdateTable", add, allowAll, ifTeam("Deny", "dynamodb:Scan", "shop"))
		f.expect("", "UpdateTable", add, allowAll, ifTeam("Deny", "*", "staff"))

		protect := `{"Effect": "Deny", "Action": "*", "Resource": "` + gamesIn("far") + `", "Condition": {"ForAnyValue:StringLike": {"aws:TagKeys": "roundtable:*"}}}`
		f.expect(gamesIn("far"), "TagResource", `{"ResourceArn": "$arn", "Tags": [{"Key": "roundtable:write-regions", "Value": "far"}]}`, allowAll, protect)
		f.expect(gamesIn("far"), "UntagResource", `{"ResourceArn": "$arn", "TagKeys": ["roundtable:write-regions"]}`, allowAll, protect)
		f.expect("", "TagResource", `{"ResourceArn": "$arn", "Tags": [`+retentionTag+`]}`, allowAll, protect)
	}
}

func TestDenyByTagsBlocksNewReplicas(t *testing.T) {
	const why, ifShop = "a new replica copies", `"StringEquals": {"aws:ResourceTag/team": "shop"}`
	deny := func(action, resource, condition string) string {
		return fmt.Sprintf(`{"Effect": "Deny", "Action": "dynamodb:%s", "Resource": %q, "Condition": {%s}}`, action, resource, condition)
	}
	for _, add := range []string{
		`{$table, "ReplicaUpdates": [{"Create": {"RegionName": "new"}}]}`,
		`{$table, "MultiRegionConsistency": "STRONG", "ReplicaUpdates": [{"Create": {"RegionName": "far"}}],
			"GlobalTableWitnessUpdates": [{"Create": {"RegionName": "new"}}]}`,
	} {
		f := newTaggedFixture(t)
		for _, statement := range []string{
			deny("Scan", gamesARN, ifShop),
			deny("Scan", gamesIn("new"), ifShop),
			deny("Scan", "*", ifShop+`, "StringLike": {"aws:RequestedRegion": "`+apitest.Region+`"}`),
			deny("Query", "*", ifShop+`, "ForAnyValue:StringEquals": {"dynamodb:Attributes": "secret"}`),
			deny("Query", "*", ifShop+`, "ForAnyValue:StringEquals": {"dynamodb:LeadingKeys": "anna"}`),
			deny("Query", "*", ifShop+`, "StringLike": {"dynamodb:Select": "ALL_*"}`),
			deny("BatchGetItem", "*", ifShop),
			deny("PartiQLSelect", "*", ifShop),
		} {
			f.expect(why, "UpdateTable", add, allowAll, statement)
		}
		f.expect("", "UpdateTable", add, allowAll, iamStatement("Deny", "Scan", gamesARN), ifTeam("Deny", "*", "staff"))

		f.must("PutResourcePolicy", `{"ResourceArn": "$arn", "Policy": `+resourcePolicy("Deny", "Scan")+`}`)
		f.expect("", "UpdateTable", add, allowAll)
		byTags := strings.Replace(deny("Scan", gamesARN, ifShop), "{", `{"Principal": "*", `, 1)
		f.must("PutResourcePolicy", `{"ResourceArn": "$arn", "Policy": `+strconv.Quote(policyOf(byTags))+`}`)
		f.expect(why, "UpdateTable", add, allowAll)
	}
}

func TestNewTableIsNotJudgedByItsPredecessor(t *testing.T) {
	f, create := newTaggedFixture(t), `{$table, `+newTableKeys+`, "Tags": [`+shopTag+`], "ResourcePolicy": `+resourcePolicy("Allow", "Scan")+`}`
	f.expect("allows the dynamodb:CreateTable", "CreateTable", create, ifTeam("Allow", "*", "shop"))
	// With the tag, the Deny would lock the caller out of the new table's policy.
	f.expect("", "CreateTable", strings.Replace(create, shopTag, `{"Key": "team", "Value": "staff"}`, 1), allowAll, ifTeam("Deny", "*", "shop"))
}

// lateTags gives the table and its stream their tag only as an update begins, after the request was authorized.
type lateTags struct{ *apitest.Store }

func (s lateTags) UpdateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	return s.Store.UpdateTable(ctx, name, func(t *catalog.Table) error {
		t.Tags = map[string]string{"team": "shop"}
		t.StreamTags = schema.TagSets{t.LatestStream().Label(): t.Tags}
		return change(t)
	})
}

func TestTagChangeIsAuthorizedAgainstTheEditedRecord(t *testing.T) {
	f := newIAMFixture(t)
	operations := tables.New(tables.Options{Region: apitest.Region, Tables: lateTags{f.store}}).Operations()
	guard := &access.Guard{Region: apitest.Region, Account: "000000000000", Needs: operations.Needs(), Tables: f.store}
	targets, err := guard.Operations(operations.Targets())
	if err != nil {
		t.Fatal(err)
	}
	for _, statements := range [][]string{
		{allowAll, ifTeam("Deny", "*", "shop")},
		{`{"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"Null": {"aws:ResourceTag/team": true}}}`},
	} {
		d, err := policy.Parse([]byte(policyOf(statements...)))
		if err != nil {
			t.Fatal(err)
		}
		for operation, change := range map[string]string{"TagResource": `"Tags": [{"Key": "team", "Value": "staff"}]`, "UntagResource": `"TagKeys": ["team"]`} {
			for _, arn := range []string{gamesARN, strings.NewReplacer(f.variables...).Replace("$stream")} {
				r := &awsjson.Request{
					Target: awsjson.TargetPrefix + operation, Operation: operation, Caller: &policy.Principal{Policies: []*policy.Document{d}},
					Body: []byte(`{"ResourceArn": "` + arn + `", ` + change + `}`),
				}
				if _, err := targets[r.Target](t.Context(), r, nil); !strings.Contains(fmt.Sprint(err), "not authorized to perform: dynamodb:"+operation) {
					t.Errorf("%s of %s under %s: %v", operation, arn, statements, err)
				}
			}
		}
	}
}

func TestTagExampleOfTheManual(t *testing.T) {
	page, err := os.ReadFile("../../docs/operate/access-control.md")
	example := regexp.MustCompile("(?s)### Tags\n.*?```json\n(.*?)```").FindSubmatch(page)
	if example == nil {
		t.Fatalf("the example is missing: %v", err)
	}
	url := lockedDoor(t, strings.Replace(string(example[1]), "something-long-and-random", "secret", 1))
	create, games := `{"TableName": "games", `+newTableKeys, `{"ResourceArn": "`+gamesARN+`", `
	for _, step := range []struct{ operation, body, denial string }{
		{"CreateTable", create + `}`, "allows the dynamodb:CreateTable"},
		{"CreateTable", create + `, "Tags": [{"Key": "team", "Value": "staff"}]}`, "allows the dynamodb:CreateTable"},
		{"CreateTable", create + `, "Tags": [` + shopTag + `,` + retentionTag + `]}`, "explicit deny"},
		{"CreateTable", create + `, "Tags": [` + shopTag + `]}`, ""},
		{"Scan", `{"TableName": "games"}`, ""},
		{"TagResource", games + `"Tags": [{"Key": "a", "Value": "b"}]}`, ""},
		{"TagResource", games + `"Tags": [` + shopTag + `,` + retentionTag + `]}`, "explicit deny"},
		{"UntagResource", games + `"TagKeys": ["a", "roundtable:throttling"]}`, "explicit deny"},
		{"UntagResource", games + `"TagKeys": ["team"]}`, ""},
		{"Scan", `{"TableName": "games"}`, "allows the dynamodb:Scan"},
		{"TagResource", games + `"Tags": [` + shopTag + `]}`, "allows the dynamodb:TagResource"},
	} {
		exception, text, response := callAs(t, url, "SHOP", awsjson.TargetPrefix+step.operation, step.body)
		if (exception == "") != (step.denial == "") || !strings.Contains(text, step.denial) {
			t.Errorf("%s %s: got %s, want denial %q", step.operation, step.body, response, step.denial)
		}
	}
}

func TestTagsOfRolesAndInSessionPolicies(t *testing.T) {
	const trust = `"AssumeRolePolicyDocument": {"Statement": {"Effect": "Allow", "Principal": {"AWS": "000000000000"}, "Action": "sts:AssumeRole"}}`
	url := lockedDoor(t, `{
		"Users": {"anna": {"AccessKeys": [{"AccessKeyId": "anna", "SecretAccessKey": "secret"}], "Policies": [`+policyOf(allowAll, ifTeam("Allow", "sts:*", "shop"),
		`{"Effect": "Deny", "Action": "sts:*", "Resource": "*", "Condition": {"Null": {"aws:ResourceTag/locked": false}}}`)+`]}},
		"Roles": {
			"shop": {`+trust+`, "Tags": {"Team": "shop"}, "Policies": [`+policyOf(allowAll)+`]},
			"staff": {`+trust+`, "Tags": {"Team": "staff"}},
			"locked": {`+trust+`, "Tags": {"Team": "shop", "locked": ""}}
		},
		"SessionKeys": ["01234567890123456789012345678901"]}`)
	const roles = "arn:aws:iam::000000000000:role/"
	for _, role := range []string{"staff", "locked"} {
		_, err := stsClient(t, url, "anna").AssumeRole(t.Context(), &sts.AssumeRoleInput{RoleArn: aws.String(roles + role), RoleSessionName: aws.String("s1")})
		refusedWith(t, err, "AccessDenied", "role/"+role)
	}

	client := userClient(t, url, "anna")
	createGames(t, client)
	session := stscreds.NewAssumeRoleProvider(stsClient(t, url, "anna"), roles+"shop", func(o *stscreds.AssumeRoleOptions) {
		o.Policy = aws.String(policyOf(ifTeam("Allow", "*", "shop")))
	})
	scan := func() error {
		_, err := client.Scan(t.Context(), &dynamodb.ScanInput{TableName: aws.String("games")}, func(o *dynamodb.Options) { o.Credentials = session })
		return err
	}
	refusedWith(t, scan(), "AccessDeniedException", "no session policy allows")
	callAs(t, url, "anna", awsjson.TargetPrefix+"TagResource", `{"ResourceArn": "`+gamesARN+`", "Tags": [`+shopTag+`]}`)
	if err := scan(); err != nil {
		t.Error(err)
	}
}
