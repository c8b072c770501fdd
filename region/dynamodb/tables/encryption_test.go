package tables_test

import (
	"bytes"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const rest = `"BillingMode":"PAY_PER_REQUEST","AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"}],"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}]}`

const (
	keyPrefix    = "arn:aws:kms:" + apitest.Region + ":000000000000:"
	defaultKeyID = "7965ce68-d722-58d4-b801-85b35e9fea79"
	defaultKey   = keyPrefix + "key/" + defaultKeyID
	defaultAlias = keyPrefix + "alias/aws/dynamodb"
)

// TestKeysInEachRegion: the default key is stored as earlier releases store it, and each region
// describes it as its own.
func TestKeysInEachRegion(t *testing.T) {
	for _, region := range []string{apitest.Region, "us-test-1"} {
		c := tables.New(tables.Options{Region: region, PretendKeys: true})
		for _, s := range []*types.SSESpecification{nil, {Enabled: aws.Bool(true), KMSMasterKeyId: aws.String(c.Keys().Resolve(tables.DefaultKMSAlias))}} {
			table, err := c.DefineRestore("copy", &schema.Table{
				Partition: schema.KeyAttribute{Name: "pk", Kind: item.S}, BillingMode: schema.PayPerRequest, PretendedKey: defaultAlias,
				Attributes: []schema.KeyAttribute{{Name: "pk", Kind: item.S}},
			}, &tables.RestoreOverrides{Encryption: s})
			if err != nil {
				t.Fatal(err)
			}
			got := *c.DescribeSchema(table).SSEDescription.KMSMasterKeyArn
			if !strings.HasSuffix(table.PretendedKey, ":alias/aws/dynamodb") || got != c.Keys().Resolve(tables.DefaultKMSAlias) || (got == defaultKey) != (region == apitest.Region) {
				t.Errorf("%s stores %s and describes %s", region, table.PretendedKey, got)
			}
		}
	}
}

// TestEncryptedTables checks that on an encrypted disk, tables may ask for the AWS managed key. They report it
// until the disk is no longer encrypted.
func TestEncryptedTables(t *testing.T) {
	store := apitest.New(t)
	call := func(encrypted bool, operation, body string) string {
		t.Helper()
		_, response := apitest.Call(t, awsjson.NewHandler(awsjson.Options{Region: apitest.Region, Targets: tables.New(tables.Options{
			Region: apitest.Region, Tables: store, Encrypted: encrypted,
		}).Operations().Targets()}), operation, body)
		return response
	}
	const enabled = `"SSEDescription":{"KMSMasterKeyArn":"` + defaultKey + `","SSEType":"KMS","Status":"ENABLED"}`
	for name, tt := range map[string]struct {
		encrypted  bool
		ask, shown string
	}{
		"not-asked":       {true, ``, `"TableStatus"`},
		"asked":           {true, `"SSESpecification":{"Enabled":true},`, enabled},
		"by-its-name":     {true, `"SSESpecification":{"Enabled":true,"SSEType":"KMS","KMSMasterKeyId":"alias/aws/dynamodb"},`, enabled},
		"type-only":       {true, `"SSESpecification":{"SSEType":"KMS"},`, enabled},
		"by-id":           {true, `"SSESpecification":{"SSEType":"KMS","KMSMasterKeyId":"` + defaultKeyID + `"},`, enabled},
		"by-arn":          {true, `"SSESpecification":{"Enabled":true,"KMSMasterKeyId":"` + defaultKey + `"},`, enabled},
		"by-alias-arn":    {true, `"SSESpecification":{"Enabled":true,"KMSMasterKeyId":"` + defaultAlias + `"},`, `"KMSMasterKeyArn":"` + defaultAlias + `"`},
		"type-only-plain": {false, `"SSESpecification":{"SSEType":"KMS"},`, "does not support SSESpecification.Enabled yet"},
		"another-key":     {true, `"SSESpecification":{"Enabled":true,"KMSMasterKeyId":"1234"},`, "does not support SSESpecification.KMSMasterKeyId yet"},
		"not-encrypted":   {false, `"SSESpecification":{"Enabled":true},`, "does not support SSESpecification.Enabled yet"},
	} {
		got := call(tt.encrypted, "CreateTable", `{"TableName":"`+name+`",`+tt.ask+rest)
		if !strings.Contains(got, tt.shown) || tt.ask == "" && strings.Contains(got, "SSEDescription") {
			t.Errorf("%s is answered %s", name, got)
		}
	}
	if got := call(false, "DescribeTable", `{"TableName":"asked"}`); strings.Contains(got, "SSEDescription") {
		t.Errorf("a node that does not encrypt says %s", got)
	}
}

// TestPretendedKeys: where a key is pretended, it is shown until it is taken away, and
// the log has a line for each table that asked for one.
func TestPretendedKeys(t *testing.T) {
	var log bytes.Buffer
	store := apitest.New(t)
	handler := awsjson.NewHandler(awsjson.Options{Region: apitest.Region, Targets: tables.New(tables.Options{
		Region: apitest.Region, Tables: store, PretendKeys: true, Logger: slog.New(slog.NewTextHandler(&log, nil)),
	}).Operations().Targets()})
	call := func(operation, body string) string {
		t.Helper()
		status, response := apitest.Call(t, handler, operation, body)
		if status != http.StatusOK {
			t.Fatalf("%s %s is answered %d %s", operation, body, status, response)
		}
		return response
	}
	for name, tt := range map[string]struct{ key, arn string }{
		"own":      {``, defaultKey},
		"id":       {`,"KMSMasterKeyId":"1234"`, keyPrefix + "key/1234"},
		"alias":    {`,"KMSMasterKeyId":"alias/mine","SSEType":"KMS"`, keyPrefix + "key/99269d99-e6b2-5a4c-9934-85ac66577595"},
		"verbatim": {`,"KMSMasterKeyId":"` + keyPrefix + `alias/mine"`, keyPrefix + "alias/mine"},
		"arn":      {`,"KMSMasterKeyId":"arn:aws:kms:eu-1:1:key/2"`, "arn:aws:kms:eu-1:1:key/2"},
	} {
		table := `{"TableName":"keys-` + name + `"`
		shown := `"SSEDescription":{"KMSMasterKeyArn":"` + tt.arn + `","SSEType":"KMS","Status":"ENABLED"}`
		call("CreateTable", table+`,"SSESpecification":{"Enabled":true`+tt.key+`},`+rest)
		if got := call("DescribeTable", table+`}`); !strings.Contains(got, shown) {
			t.Errorf("%s is described as %s, want %s", name, got, shown)
		}
		if said := strings.Count(log.String(), "table=keys-"+name); said != 1 {
			t.Errorf("the log speaks of %s %d times: %s", name, said, &log)
		}
		call("UpdateTable", table+`,"SSESpecification":{"Enabled":false}}`)
		if got := call("DescribeTable", table+`}`); strings.Contains(got, "SSEDescription") {
			t.Errorf("without its key %s is described as %s", name, got)
		}
		call("UpdateTable", table+`,"SSESpecification":{"Enabled":true`+tt.key+`}}`)
		// DynamoDB refuses the current key's ARN, but earlier releases accepted it.
		call("UpdateTable", table+`,"SSESpecification":{"Enabled":true,"SSEType":"KMS","KMSMasterKeyId":"`+tt.arn+`"}}`)
		if got := call("DescribeTable", table+`}`); !strings.Contains(got, shown) {
			t.Errorf("with its key again %s is described as %s", name, got)
		}
	}
}
