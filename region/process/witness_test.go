package process_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// TestWitnessHandsOver: leaders start out spread over all nodes of a multi-region cluster, and those at a witness
// go to a replica, though no client draws them.
func TestWitnessHandsOver(t *testing.T) {
	regions := start(t, "ap", "eu", "us")
	ap, eu, us := regions[0], regions[1], regions[2]
	for _, name := range []string{"orders", "parts"} {
		active := func(s *catalog.State) bool { return s.Tables[name] != nil && s.Tables[name].Status == catalog.Active }
		createTable(t, ap.client, name)
		ap.until(t, "the table", active)
		_, err := ap.client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
			TableName: &name, MultiRegionConsistency: types.MultiRegionConsistencyStrong,
			ReplicaUpdates:            []types.ReplicationGroupUpdate{{Create: &types.CreateReplicationGroupMemberAction{RegionName: &eu.name}}},
			GlobalTableWitnessUpdates: []types.GlobalTableWitnessGroupUpdate{{Create: &types.CreateGlobalTableWitnessGroupMemberAction{RegionName: &us.name}}},
		})
		if err != nil {
			t.Fatal(err)
		}
		eu.until(t, "its replica", active)
		ap.until(t, "the replica", active)
	}
	witness := func(id cluster.NodeID) bool { return strings.HasSuffix(string(id), "@us") }
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for {
		var s status.Status
		if err := json.Unmarshal([]byte(get(t, ap.url+"/status")), &s); err != nil {
			t.Fatal(err)
		}
		bootstrapped, away := false, true
		for _, table := range s.Tables {
			for _, p := range table.Partitions {
				bootstrapped = bootstrapped || witness(p.Peers[0])
				away = away && p.Leader != "" && !witness(p.Leader)
			}
		}
		if bootstrapped && away {
			return
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("a leader was born at the witness: %t; all are elsewhere: %t: %+v", bootstrapped, away, s.Tables)
		}
	}
}
