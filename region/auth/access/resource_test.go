package access_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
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

func TestUnlimitedCallerObeysADenyOnTheOperationsPort(t *testing.T) {
	guard := newGuard(nil)
	deny := schema.Policy{Text: `{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*"}}`}
	guard.Tables = storedTables{"locked": {Table: schema.Table{Policies: map[string]schema.Policy{"": deny}}}, "open": {}}
	r := &awsjson.Request{Caller: &policy.Principal{ARN: "arn:aws:iam::000000000000:user/app", Unlimited: true}}
	ctx := guard.WithCaller(t.Context(), r)
	for table, denied := range map[string]bool{"locked": true, "open": false} {
		for check, err := range map[string]error{
			"keys": access.CheckKeys(ctx, table, ""), "copy": access.CheckCopy(ctx, access.Source{Table: table}),
			"scan": access.Require(ctx, access.FullScan(table, "")), "one need": guard.Authorize(r, access.FullScan(table, "")),
		} {
			if (err != nil) != denied {
				t.Errorf("%s of %s: %v", check, table, err)
			}
		}
	}
	if err := guard.Operate(r, "roundtable:RemoveResourcePolicy", "arn:aws:dynamodb:eu-1:000000000000:table/locked"); err != nil {
		t.Error(err)
	}
	if err := access.Require(ctx, append(access.WriteObjects("bucket", ""), access.Need{Service: "iam", Action: "CreateUser", ARN: "*"})...); err != nil {
		t.Error(err)
	}
}

type storedTables map[string]*catalog.Table

func (storedTables) ServingItems(string, string) *catalog.Table { return nil }

func (s storedTables) Lookup(name string) (*catalog.Table, error) { return s[name], nil }
