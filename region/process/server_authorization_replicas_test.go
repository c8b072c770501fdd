package process_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
)

func gamesIn(region string) string { return strings.Replace(gamesARN, apitest.Region, region, 1) }

func denyRegion(region string) string {
	return fmt.Sprintf(`{"Effect": "Deny", "Action": "*", "Resource": "*", "Condition": {"StringEquals": {"aws:RequestedRegion": %q}}}`, region)
}

func withReplicas(t *catalog.Table) {
	t.Global = &catalog.Global{Members: map[string]catalog.Member{apitest.Region: {Present: true}, "far": {Present: true}, "removed": {}}}
}

// The listed permissions are sufficient together, and each is necessary.
func TestReplicaPermissions(t *testing.T) {
	const (
		here   = apitest.Region
		create = "CreateTable CreateTableReplica Query Scan UpdateItem PutItem GetItem DeleteItem BatchWriteItem"
		remove = "DeleteTable DeleteTableReplica"
	)
	type byRegion map[string]string
	f := newIAMFixture(t)
	f.change(withReplicas)
	for _, c := range []struct {
		operation, body string
		actions         byRegion
	}{
		{"UpdateTable", `{$table, "ReplicaUpdates": [{"Create": {"RegionName": "new"}}]}`, byRegion{here: "UpdateTable", "new": create}},
		{"UpdateTable", `{"TableName": "$arn", "ReplicaUpdates": [{"Delete": {"RegionName": "far"}}]}`, byRegion{here: "UpdateTable", "far": remove}},
		{"UpdateTable", `{$table, "ReplicaUpdates": [{"Disassociate": {"RegionName": "` + here + `"}}]}`, byRegion{here: "UpdateTable DisassociateTableReplica"}},
		{"UpdateTable", `{$table, "MultiRegionConsistency": "STRONG", "ReplicaUpdates": [{"Create": {"RegionName": "a"}}, {"Create": {"RegionName": "b"}}]}`,
			byRegion{here: "UpdateTable", "a": create, "b": create}},
		{"UpdateTable", `{$table, "MultiRegionConsistency": "STRONG", "ReplicaUpdates": [{"Create": {"RegionName": "a"}}], "GlobalTableWitnessUpdates": [{"Create": {"RegionName": "b"}}]}`,
			byRegion{here: "UpdateTable CreateGlobalTableWitness", "a": create + " CreateGlobalTableWitness", "b": "CreateGlobalTableWitness"}},
		{"UpdateTable", `{$table, "ReplicaUpdates": [{"Delete": {"RegionName": "a"}}], "GlobalTableWitnessUpdates": [{"Delete": {"RegionName": "b"}}]}`,
			byRegion{here: "UpdateTable DeleteGlobalTableWitness", "a": remove + " DeleteGlobalTableWitness", "b": "DeleteGlobalTableWitness"}},
		{"UpdateTimeToLive", enableTTL, byRegion{here: "UpdateTimeToLive", "far": "UpdateTimeToLive"}},
		{"CreateTable", `{$table, "GlobalTableSourceArn": "` + gamesIn("far") + `"}`, byRegion{here: "CreateTable", "far": "AssociateTableReplica"}},
		{"CreateGlobalTable", `{"GlobalTableName": "games", "ReplicationGroup": [{"RegionName": "far"}]}`, byRegion{here: "CreateGlobalTable", "far": "CreateGlobalTable"}},
		{"UpdateGlobalTable", `{"GlobalTableName": "games", "ReplicaUpdates": [{"Delete": {"RegionName": "far"}}]}`, byRegion{here: "UpdateGlobalTable", "far": "UpdateGlobalTable"}},
	} {
		var grants, denials []string
		for region, actions := range c.actions {
			f.expect("explicit deny", c.operation, c.body, allowAll, denyRegion(region))
			for action := range strings.FieldsSeq(actions) {
				grants = append(grants, iamStatement("Allow", action, gamesIn(region)))
				denials = append(denials, "dynamodb:"+action+" on resource: "+gamesIn(region))
			}
		}
		grants = append(grants, iamStatement("Allow", "*", "arn:aws:dynamodb::000000000000:global-table/games"))
		for i, why := range denials {
			f.expect(why, c.operation, c.body, slices.Concat(grants[:i], grants[i+1:])...)
		}
		f.expect("", c.operation, c.body, grants...)
	}

	// A resource policy grants nothing in another region.
	f.must("PutResourcePolicy", `{"ResourceArn": "$arn", "Policy": `+resourcePolicy("Allow", "*")+`}`)
	f.expect(gamesIn("far"), "UpdateTable", `{$table, "ReplicaUpdates": [{"Delete": {"RegionName": "far"}}]}`)
}

func TestDenyInReplicaRegionBlocksSharedSettings(t *testing.T) {
	strong := func(t *catalog.Table) { t.Strong = &catalog.Strong{Regions: []string{apitest.Region, "far"}} }
	for _, replicate := range []func(*catalog.Table){withReplicas, strong} {
		f := newIAMFixture(t)
		f.change(replicate)
		for _, setting := range []string{
			`"TableClass": "STANDARD"`, `"TableThroughputMode": "PAY_PER_REQUEST"`, `"StreamSpecification": {"StreamEnabled": false}`,
			`"GlobalSecondaryIndexUpdates": [{"Delete": {"IndexName": "byScore"}}]`,
			`"ReplicaUpdates": [{"Update": {"RegionName": "far", "TableClassOverride": "STANDARD"}}]`,
		} {
			body := `{$table, ` + setting + `}`
			f.expect(gamesIn("far"), "UpdateTable", body, allowAll, denyRegion("far"))
			f.expect("", "UpdateTable", body, iamStatement("Allow", "UpdateTable", gamesARN), denyRegion("removed"))
		}
		f.expect("", "UpdateTable", `{$table, "DeletionProtectionEnabled": true}`, allowAll, denyRegion("far"))
	}
}

func TestDenyInReplicaRegionBlocksSharedTags(t *testing.T) {
	f := newIAMFixture(t)
	f.change(withReplicas)
	for operation, format := range map[string]string{
		"TagResource":   `{"ResourceArn": "$arn", "Tags": [{"Key": %q, "Value": "far"}]}`,
		"UntagResource": `{"ResourceArn": "$arn", "TagKeys": [%q]}`,
	} {
		shared := fmt.Sprintf(format, catalog.WriteRegionsTag)
		f.expect(gamesIn("far"), operation, shared, allowAll, denyRegion("far"))
		f.expect("", operation, shared, iamStatement("Allow", operation, gamesARN))
		f.expect("", operation, fmt.Sprintf(format, "team"), allowAll, denyRegion("far"))
	}
}
