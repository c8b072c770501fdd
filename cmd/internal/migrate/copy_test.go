package migrate

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

func TestOnlyValidMergeTagsAreCopied(t *testing.T) {
	for _, tt := range []struct {
		key, value string
		copied     bool
	}{
		{catalog.ConflictResolutionTag, "attribute", true},
		{catalog.ConflictResolutionTag, "newest", false},
		{catalog.CountersTag, "likes views", true},
		{catalog.CountersTag, "likes sk", false},
		{"team", "", true},
	} {
		definition := &dynamodb.CreateTableInput{
			KeySchema: []types.KeySchemaElement{{AttributeName: new("pk"), KeyType: types.KeyTypeHash}, {AttributeName: new("sk"), KeyType: types.KeyTypeRange}},
			Tags:      []types.Tag{{Key: &tt.key, Value: &tt.value}},
		}
		var out strings.Builder
		Copy{Console: Console{out: &out}}.dropInvalidMergeTags(definition)
		if copied, warned := len(definition.Tags) == 1, strings.Contains(out.String(), tt.key); copied != tt.copied || warned == copied {
			t.Errorf("%s=%s: copied %t, with the output %q", tt.key, tt.value, copied, &out)
		}
	}
}
