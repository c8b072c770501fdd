package migrate

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

func TestOnlyValidSettingTagsAreCopied(t *testing.T) {
	for _, tt := range []struct {
		key, value string
		copied     bool
	}{
		{catalog.ConflictResolutionTag, "attribute", true},
		{catalog.ConflictResolutionTag, "newest", false},
		{catalog.CountersTag, "likes views", true},
		{catalog.CountersTag, "likes sk", false},
		{catalog.ThrottlingTag, "yes", false},
		{"roundtable:write-region", "eu", false},
		{"team", "", true},
	} {
		definition := &dynamodb.CreateTableInput{
			KeySchema: []types.KeySchemaElement{{AttributeName: new("pk"), KeyType: types.KeyTypeHash}, {AttributeName: new("sk"), KeyType: types.KeyTypeRange}},
			Tags:      []types.Tag{{Key: &tt.key, Value: &tt.value}},
		}
		var out strings.Builder
		Copy{Console: Console{out: &out}}.dropInvalidSettingTags(definition)
		if copied, warned := len(definition.Tags) == 1, strings.Contains(out.String(), tt.key); copied != tt.copied || warned == copied {
			t.Errorf("%s=%s: copied %t, with the output %q", tt.key, tt.value, copied, &out)
		}
	}
}

func TestMalformedVectorsAreRejected(t *testing.T) {
	table, err := parseDescription([]byte(`{"Table":{"KeySchema":[{"AttributeName":"k","KeyType":"HASH"}],
		"AttributeDefinitions":[{"AttributeName":"k","AttributeType":"S"},{"AttributeName":"h","AttributeType":"S"}],
		"VectorIndexes":[{"IndexName":"near","VectorAttribute":{"AttributeName":"v"},"Dimensions":1,"DistanceFunction":"COSINE",
		"SearchSchema":[{"AttributeName":"h","SearchSchemaElementType":"HASH"}]}]}}`))
	if err != nil {
		t.Fatal(err)
	}
	rules, err := rulesOf(table.definition)
	if err != nil {
		t.Fatal(err)
	}
	for attributes, valid := range map[string]bool{
		`"v":{"L":[{"N":"1"}]},"h":{"S":"a"}`: true,
		`"v":{"L":[]},"h":{"S":"a"}`:          false,
		`"v":{"L":[{"N":"1"}]},"h":{"N":"1"}`: false,
	} {
		it, err := awsjson.EncodeItem([]byte(`{"k":{"S":"a"},` + attributes + `}`))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := rules.check(it); (err == nil) != valid {
			t.Errorf("%s: got %v", attributes, err)
		}
	}
}
