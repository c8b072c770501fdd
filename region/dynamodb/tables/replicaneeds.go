package tables

import (
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
)

// The permissions that DynamoDB requires in the region of a replica that is added or removed.
var (
	createReplicaActions = []string{"CreateTable", "CreateTableReplica", "Query", "Scan", "UpdateItem", "PutItem", "GetItem", "DeleteItem", "BatchWriteItem"}
	deleteReplicaActions = []string{"DeleteTable", "DeleteTableReplica"}
)

// maxRegionUpdates bounds the work of authorizing one request. It is far above any valid request.
const maxRegionUpdates = 256

func checkRegionUpdates(n int) error {
	if n > maxRegionUpdates {
		return awsjson.Validationf(invalid+"A request can name at most %d replicas and witnesses", maxRegionUpdates)
	}
	return nil
}

// inRegions returns a need for each action on a table in each region.
func inRegions(table *string, regions []string, actions ...string) (needs []access.Need) {
	resource := "table/" + validate.TableName(aws.ToString(table))
	for _, region := range regions {
		for _, action := range actions {
			needs = append(needs, access.Need{Action: action, Resource: resource, Region: region})
		}
	}
	return needs
}

// replicaNeeds finds the permissions of requests that also change a table's replicas in other regions.
type replicaNeeds struct {
	region string
	home   validate.Home
	tables Tables
}

// otherReplicas lists the other regions in which a table has a replica.
func (rn *replicaNeeds) otherReplicas(table *string) ([]string, error) {
	t, err := rn.tables.Lookup(rn.home.Qualify(validate.TableName(aws.ToString(table))))
	if storage.KindOf(err) == storage.ResourceNotFound {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	var regions []string
	if t.Strong != nil {
		regions = slices.Clone(t.Strong.Regions)
	}
	if t.Global != nil {
		for region, m := range t.Global.Members {
			if m.Present {
				regions = append(regions, region)
			}
		}
	}
	slices.Sort(regions)
	return slices.DeleteFunc(regions, func(region string) bool { return region == rn.region }), nil
}

func (rn *replicaNeeds) updateTimeToLiveNeeds(in *dynamodb.UpdateTimeToLiveInput) ([]access.Need, error) {
	others, err := rn.otherReplicas(in.TableName)
	return inRegions(in.TableName, others, "UpdateTimeToLive"), err
}

func (rn *replicaNeeds) updateTableNeeds(in *UpdateTableInput) (needs []access.Need, err error) {
	if err := checkRegionUpdates(len(in.ReplicaUpdates) + len(in.GlobalTableWitnessUpdates)); err != nil {
		return nil, err
	}
	var changed []string // regions whose settings change
	if in.changesSharedSettings() {
		if changed, err = rn.otherReplicas(in.TableName); err != nil {
			return nil, err
		}
	}
	require := func(regions []string, actions ...string) {
		needs = append(needs, inRegions(in.TableName, regions, actions...)...)
	}
	// A witness, or a replica that does not exist yet, is known to have no tags of its own.
	requireUntagged := func(regions []string, actions ...string) {
		for _, n := range inRegions(in.TableName, regions, actions...) {
			n.ResourceTags = access.KnownTags(nil)
			needs = append(needs, n)
		}
	}
	var replicas, witnesses regionUpdates
	for _, u := range in.ReplicaUpdates {
		if u.Create != nil {
			replicas.add(u.Create.RegionName, nil)
		}
		if u.Delete != nil {
			replicas.add(nil, u.Delete.RegionName)
		}
		if u.Update != nil {
			changed = append(changed, aws.ToString(u.Update.RegionName))
		}
		if u.Disassociate != nil {
			require([]string{aws.ToString(u.Disassociate.RegionName)}, "DisassociateTableReplica")
		}
	}
	for _, u := range in.GlobalTableWitnessUpdates {
		if u.Create != nil {
			witnesses.add(u.Create.RegionName, nil)
		}
		if u.Delete != nil {
			witnesses.add(nil, u.Delete.RegionName)
		}
	}
	requireUntagged(replicas.created, createReplicaActions...)
	require(replicas.deleted, deleteReplicaActions...)
	if len(witnesses.created) > 0 {
		require([]string{rn.region}, "CreateGlobalTableWitness")
		requireUntagged(slices.Concat(replicas.created, witnesses.created), "CreateGlobalTableWitness")
	}
	if len(witnesses.deleted) > 0 {
		require(slices.Concat([]string{rn.region}, replicas.deleted), "DeleteGlobalTableWitness")
		requireUntagged(witnesses.deleted, "DeleteGlobalTableWitness")
	}
	// DynamoDB asks for UpdateTable in the called region only, so policies written for it have no
	// Allow elsewhere. A Deny in a region that the change reaches still holds.
	for _, n := range inRegions(in.TableName, changed, "UpdateTable") {
		n.DenyOnly = true
		needs = append(needs, n)
	}
	return needs, nil
}

// changesSharedSettings reports whether the request changes a setting that replicas synchronize.
func (in *UpdateTableInput) changesSharedSettings() bool {
	return in.BillingMode != "" || in.TableThroughputMode != "" || in.TableClass != "" ||
		in.ProvisionedThroughput != nil || in.OnDemandThroughput != nil || in.WarmThroughput != nil ||
		in.StreamSpecification != nil || in.SSESpecification != nil || len(in.GlobalSecondaryIndexUpdates) > 0
}

func createGlobalTableNeeds(in *dynamodb.CreateGlobalTableInput) ([]access.Need, error) {
	if err := checkRegionUpdates(len(in.ReplicationGroup)); err != nil {
		return nil, err
	}
	var replicas regionUpdates
	for _, r := range in.ReplicationGroup {
		replicas.add(r.RegionName, nil)
	}
	return inRegions(in.GlobalTableName, replicas.created, "CreateGlobalTable"), nil
}

func updateGlobalTableNeeds(in *dynamodb.UpdateGlobalTableInput) ([]access.Need, error) {
	if err := checkRegionUpdates(len(in.ReplicaUpdates)); err != nil {
		return nil, err
	}
	var replicas regionUpdates
	for _, u := range in.ReplicaUpdates {
		if u.Create != nil {
			replicas.add(u.Create.RegionName, nil)
		}
		if u.Delete != nil {
			replicas.add(nil, u.Delete.RegionName)
		}
	}
	return inRegions(in.GlobalTableName, slices.Concat(replicas.created, replicas.deleted), "UpdateGlobalTable"), nil
}
