package access_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/access"
	"github.com/roundtabledb/roundtable/region/awsjson"
	"github.com/roundtabledb/roundtable/region/policy"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// cachedTables cannot reach the catalog's leader.
type cachedTables map[string]*catalog.Table

func (c cachedTables) ServingItems(name, _ string) *catalog.Table { return c[name] }

func (cachedTables) Lookup(string) (*catalog.Table, error) { return nil, errors.New("no leader") }

func TestPoliciesComeFromTheCacheDuringABackfill(t *testing.T) {
	guard := newGuard(access.Needs{target: func(table []byte) ([]access.Need, error) {
		return []access.Need{{Action: "PutItem", Resource: "table/" + string(table)}}, nil
	}})
	deny := schema.Policy{Text: `{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "dynamodb:*", "Resource": "*"}}`}
	guard.Tables = cachedTables{"backfilling": {Table: schema.Table{Policies: map[string]schema.Policy{"": deny}}}}
	operations, err := guard.Operations(awsjson.Targets{target: nil})
	if err != nil {
		t.Fatal(err)
	}
	for table, want := range map[string]string{"backfilling": "explicit deny in a resource-based policy", "other": "no leader"} {
		r := &awsjson.Request{Body: []byte(table), Caller: &policy.Principal{ARN: "arn:aws:iam::000000000000:user/anna"}}
		if _, err := operations[target](t.Context(), r, nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("table %s: %v, want %q", table, err, want)
		}
	}
}
