package regionrestore

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/pipeline/archive"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestPolicyWithTagsNeedsClusterVersion11(t *testing.T) {
	old := &catalog.State{Region: catalog.Region{Level: 10}, Nodes: map[cluster.NodeID]*catalog.Node{"a": {Region: "eu", Level: 10}}}
	current := &catalog.State{Region: catalog.Region{Level: 11}}
	for key, refused := range map[string]bool{"aws:ResourceTag/team": true, "aws:PrincipalTag/team": false} {
		table := &schema.Table{Policies: map[string]schema.Policy{"": {
			Text: `{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*", "Condition": {"Null": {"` + key + `": true}}}}`,
		}}}
		if err := checkPolicyVersion(old, table); (err != nil) != refused {
			t.Errorf("%s at version 10: %v", key, err)
		}
		if err := checkPolicyVersion(current, table); err != nil {
			t.Errorf("%s at version 11: %v", key, err)
		}
	}
}

func TestPolicyWithOtherKeysNeedsClusterVersion12(t *testing.T) {
	table := &schema.Table{Policies: map[string]schema.Policy{
		"":       {Text: `{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*", "Condition": {"Null": {"aws:TagKeys": true}}}}`},
		"stream": {Text: `{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*", "Condition": {"Null": {"aws:SourceVpc": true}}}}`},
	}}
	old := &catalog.State{Region: catalog.Region{Level: 11}, Nodes: map[cluster.NodeID]*catalog.Node{"a": {Region: "eu", Level: 11}}}
	if checkPolicyVersion(old, table) == nil {
		t.Error("version 11 accepts the policy")
	}
	if err := checkPolicyVersion(&catalog.State{Region: catalog.Region{Level: 12}}, table); err != nil {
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
	table, err := newTable(&archive.Manifest{Schemas: []archive.Schema{{Table: lost}}}, "us", Source{}, time.UnixMilli(4))
	if err != nil {
		t.Fatal(err)
	}
	want := schema.TagSets{table.OpenStream().Label(): tags}
	if !reflect.DeepEqual(table.StreamTags, want) || !reflect.DeepEqual(table.InheritedTags, want.With("", tags)) {
		t.Errorf("the stream has the tags %v, and the inherited ones are %v", table.StreamTags, table.InheritedTags)
	}
	old := &catalog.State{Region: catalog.Region{Level: 11}, Nodes: map[cluster.NodeID]*catalog.Node{"a": {Region: "eu", Level: 11}}}
	if checkStreamTagsVersion(old, &table) == nil {
		t.Error("version 11 accepts the tags")
	}
	if err := errors.Join(checkStreamTagsVersion(old, &schema.Table{}), checkStreamTagsVersion(&catalog.State{Region: catalog.Region{Level: 12}}, &table)); err != nil {
		t.Error(err)
	}
}
