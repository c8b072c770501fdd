package strong

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestRolledBackReplicaRegainsItsProtection(t *testing.T) {
	shared, own, now := &catalog.Table{Strong: &catalog.Strong{}}, &catalog.Table{Strong: &catalog.Strong{}}, time.UnixMilli(1e12)
	sync := func() bool {
		now = now.Add(time.Second)
		changed, _ := reconcileProtection(own, shared, "eu", now)
		return mergeProtection(shared, own) || changed
	}
	beforeUpgrade := own.Clone()
	sync()
	snapshot := own.Clone()
	own.Policies, own.DeletionProtection = map[string]schema.Policy{"": {Text: "deny"}}, true
	if !sync() || sync() {
		t.Fatal("a change must be published exactly once")
	}

	own = snapshot
	own.Tags = map[string]string{"team": "shop"} // set before the region has reached the cluster
	for _, disks := range []*catalog.Table{own, beforeUpgrade} {
		own = disks
		if sync(); own.Policies[""].Text != "deny" || !own.DeletionProtection || own.Tags["team"] != "shop" || sync() {
			t.Errorf("after a rollback, the replica has %+v", own.Table)
		}
	}

	own.Policies = nil
	if sync(); len(own.Policies) > 0 {
		t.Error("a policy that was deleted is back")
	}
}

func TestDeletionProtectionIsRestoredFromAnOlderCluster(t *testing.T) {
	for region, want := range map[string]bool{"eu": true, "us": false} {
		replica := new(catalog.Table)
		err := restoreProtection(replica, &catalog.Table{Strong: &catalog.Strong{Protected: []string{"eu"}}}, region)
		if err != nil || replica.DeletionProtection != want || replica.Protection != nil {
			t.Errorf("%s has %+v: %v", region, replica, err)
		}
	}
}
