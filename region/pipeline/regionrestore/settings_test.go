package regionrestore

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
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
