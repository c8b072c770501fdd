package regionrestore

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestPolicyWithServiceKeysNeedsClusterVersion13(t *testing.T) {
	table := &schema.Table{Policies: map[string]schema.Policy{
		"":       {Text: `{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*", "Condition": {"Null": {"aws:TagKeys": true}}}}`},
		"stream": {Text: `{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*", "Condition": {"Null": {"kms:ViaService": true}}}}`},
	}}
	old := &catalog.State{Region: catalog.Region{Level: 12}, Nodes: map[cluster.NodeID]*catalog.Node{"a": {Region: "eu", Level: 12}}}
	if checkPolicyVersion(old, policy.Account{}, table) == nil {
		t.Error("version 12 accepts the policy")
	}
	if err := checkPolicyVersion(&catalog.State{Region: catalog.Region{Level: 13}}, policy.Account{}, table); err != nil {
		t.Error(err)
	}
}

func TestRestoredStreamKeepsItsTags(t *testing.T) {
	lost, tags := schema.Table{Name: "orders"}, map[string]string{"team": "shop"}
	lost.StartStream("KEYS_ONLY", 1)
	lost.StopStream(2)
	lost.StartStream("KEYS_ONLY", 3)
	lost.StreamTags = schema.TagSets{lost.Streams[0].Label(): {"team": "staff"}, lost.Streams[1].Label(): tags}
	lost.InheritedTags = lost.StreamTags.With("", tags)
	table, err := newTable(&archive.Manifest{Schemas: []archive.Schema{{Table: lost}}}, "us", policy.Account{}, Source{}, time.UnixMilli(4))
	if err != nil {
		t.Fatal(err)
	}
	want := schema.TagSets{table.OpenStream().Label(): tags}
	if !reflect.DeepEqual(table.StreamTags, want) || !reflect.DeepEqual(table.InheritedTags, want.With("", tags)) {
		t.Errorf("the stream has the tags %v, and the inherited ones are %v", table.StreamTags, table.InheritedTags)
	}
}

func TestPolicyIsRestoredOnlyIfItsAccountStillMatches(t *testing.T) {
	const aws, other = "111122223333", "000000000042"
	for name, tc := range map[string]struct {
		source, region string
		target         policy.Account
		want           string
	}{
		"the same account":      {source: aws, region: "eu", target: policy.Account{ID: aws}},
		"an alias":              {source: aws, region: "eu", target: policy.Account{ID: other, Aliases: []string{aws}}},
		"weak before":           {region: "eu", target: policy.Account{ID: "000000000000"}},
		"another account":       {source: aws, region: "eu", target: policy.Account{ID: other}, want: "written for account " + aws},
		"an alias's own region": {source: other, region: "e*", target: policy.Account{ID: other, Aliases: []string{aws}}, want: "would not apply in us"},
	} {
		m := &archive.Manifest{Dir: archive.Dir{Region: "eu"}, Account: tc.source, Schemas: []archive.Schema{{
			Table:  schema.Table{Name: "orders"},
			Policy: `{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "arn:aws:dynamodb:` + tc.region + `:` + aws + `:table/orders"}}`,
		}}}
		_, err := newTable(m, "us", tc.target, Source{}, time.Now())
		if (err != nil) != (tc.want != "") || !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%s: got %v, want %q", name, err, tc.want)
		}
	}
}
