package tables

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// This file implements the ReplicaUpdates of UpdateTable.

// replicaUpdate is an action on a replica.
type replicaUpdate struct {
	// name is create, update, delete or disassociate, as the API's model has it.
	name   string
	region *string
	// settings holds the replica's overrides.
	settings replicaSettings
	mode     types.DisassociationMode
}

// replicaSettings are the members that Create and Update share.
type replicaSettings struct {
	key       *string
	reads     *types.ProvisionedThroughputOverride
	maxReads  *types.OnDemandThroughputOverride
	class     types.TableClass
	indexes   []types.ReplicaGlobalSecondaryIndex
	overrides schema.Overrides
}

// replicaUpdates parses a request's replica actions. Only one replica may be added or removed at a time, and
// duplicate actions count once.
func replicaUpdates(requested []types.ReplicationGroupUpdate) ([]replicaUpdate, error) {
	var all []replicaUpdate
	members := 0
	for i, u := range requested {
		if slices.ContainsFunc(requested[:i], func(before types.ReplicationGroupUpdate) bool { return reflect.DeepEqual(before, u) }) {
			continue
		}
		update, err := replicaAction(u)
		if err != nil {
			return nil, err
		}
		if all = append(all, update); update.name != "update" {
			members++
		}
	}
	switch {
	case members > 1:
		return nil, awsjson.Validationf("Update table operation with more than one create or delete replica actions not allowed")
	case members == 1 && len(all) > 1:
		return nil, moreActions()
	}
	for i := range all {
		if err := all[i].check(fmt.Sprintf("replicaUpdates.%d.member.%s.", i+1, all[i].name)); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func moreActions() error {
	return awsjson.Validationf("Update table operation with more than one type of replica actions not allowed.")
}

func noAction() error {
	return awsjson.Validationf("There are no actions specified in the Replica Update Action of the request.")
}

func replicaAction(u types.ReplicationGroupUpdate) (replicaUpdate, error) {
	var given []replicaUpdate
	if c := u.Create; c != nil {
		given = append(given, replicaUpdate{name: "create", region: c.RegionName, settings: replicaSettings{
			key: c.KMSMasterKeyId, reads: c.ProvisionedThroughputOverride, maxReads: c.OnDemandThroughputOverride,
			class: c.TableClassOverride, indexes: c.GlobalSecondaryIndexes,
		}})
	}
	if c := u.Update; c != nil {
		given = append(given, replicaUpdate{name: "update", region: c.RegionName, settings: replicaSettings{
			key: c.KMSMasterKeyId, reads: c.ProvisionedThroughputOverride, maxReads: c.OnDemandThroughputOverride,
			class: c.TableClassOverride, indexes: c.GlobalSecondaryIndexes,
		}})
	}
	if d := u.Delete; d != nil {
		given = append(given, replicaUpdate{name: "delete", region: d.RegionName})
	}
	if d := u.Disassociate; d != nil {
		given = append(given, replicaUpdate{name: "disassociate", region: d.RegionName, mode: d.DisassociationMode})
	}
	switch len(given) {
	case 0:
		return replicaUpdate{}, noAction()
	case 1:
		return given[0], nil
	}
	return replicaUpdate{}, moreActions()
}

// check runs the validations of an action that do not need the table.
func (u *replicaUpdate) check(at string) error {
	if u.name == "create" && u.region == nil {
		return awsjson.Validationf("One or more parameter values were invalid") // DynamoDB gives no more detail
	}
	var c validate.Set
	c.Present(u.region != nil, at+"regionName")
	if u.name == "disassociate" {
		c.Enum(awsjson.Text{Set: true, Value: string(u.mode)}, at+"disassociationMode", []string{string(types.DisassociationModeWaitForReplication)})
	}
	s := &u.settings
	c.Length(text(s.key), at+"kMSMasterKeyId", 1, maxKeyID)
	if s.reads != nil {
		c.AtLeast(integer(s.reads.ReadCapacityUnits), at+"provisionedThroughputOverride.readCapacityUnits", 1)
	}
	for i, x := range s.indexes {
		at := fmt.Sprintf("%sglobalSecondaryIndexes.%d.member.", at, i+1)
		requireIndexName(&c, x.IndexName, at)
		if x.ProvisionedThroughputOverride != nil {
			c.AtLeast(integer(x.ProvisionedThroughputOverride.ReadCapacityUnits), at+"provisionedThroughputOverride.readCapacityUnits", 1)
		}
	}
	if err := c.Err(); err != nil {
		return err
	}
	if err := checkTableClass(s.class); err != nil {
		return err
	}
	return s.translate()
}

// translate fills in the overrides.
func (s *replicaSettings) translate() error {
	o := schema.Overrides{TableClass: string(s.class), IndexReadUnits: map[string]int64{}, IndexMaxReadUnits: map[string]int64{}}
	maximum := func(m *types.OnDemandThroughputOverride, of string) (*int64, error) {
		if m == nil || m.MaxReadRequestUnits == nil {
			return nil, nil
		}
		requested := types.OnDemandThroughput{MaxReadRequestUnits: m.MaxReadRequestUnits}
		return aws.Int64(max(*m.MaxReadRequestUnits, 0)), checkOnDemand(&requested, -1, of)
	}
	if s.reads != nil {
		o.ReadUnits = s.reads.ReadCapacityUnits
	}
	var err error
	if o.MaxReadUnits, err = maximum(s.maxReads, "table"); err != nil {
		return err
	}
	for _, x := range s.indexes {
		most, err := maximum(x.OnDemandThroughputOverride, "index : "+*x.IndexName)
		if err != nil {
			return err
		}
		if most != nil {
			o.IndexMaxReadUnits[*x.IndexName] = *most
		}
		if p := x.ProvisionedThroughputOverride; p != nil && p.ReadCapacityUnits != nil {
			o.IndexReadUnits[*x.IndexName] = *p.ReadCapacityUnits
		}
	}
	s.overrides = o
	return nil
}

// none reports whether the request specifies no settings for the replica.
func (s *replicaSettings) none() bool {
	o := s.overrides
	return s.key == nil && o.ReadUnits == nil && o.MaxReadUnits == nil && o.TableClass == "" && len(o.IndexReadUnits)+len(o.IndexMaxReadUnits) == 0
}

// updateReplicas carries out the replica updates of a request.
func (a *Control) updateReplicas(ctx context.Context, t *catalog.Table, requested []types.ReplicationGroupUpdate) (*catalog.Table, error) {
	updates, err := replicaUpdates(requested)
	if err != nil {
		return nil, err
	}
	first := updates[0]
	region := *first.region
	switch {
	case first.name == "disassociate" && region != a.region:
		return nil, awsjson.Validationf("A replica can be disassociated in its own region only: send the request to %s", region)
	case (first.name == "create" || first.name == "delete") && region == a.region:
		return nil, awsjson.Validationf("Cannot add or delete the local region through ReplicaUpdates. " +
			"Use CreateTable, DeleteTable, or UpdateTable as required.")
	case a.replicas == nil:
		return nil, awsjson.Validationf("Region %s is not known: no remote regions are configured", region)
	}
	// An incomplete replica may be waiting for a region that is permanently lost, so that region can be removed.
	// The same applies to a drain. A backfill can be canceled.
	busy := idle(t)
	if busy != nil && (first.name != "delete" || t.Status != catalog.Creating && t.Global.Settled(a.region)) {
		return nil, busy
	}
	switch first.name {
	case "disassociate":
		err = a.replicas.Part(ctx, t.Name)
	case "create":
		err = a.addReplica(ctx, t, region, &first.settings)
	case "update":
		err = a.overrideReplicas(ctx, t, updates)
	default:
		err = a.replicas.RemoveReplica(ctx, t.Name, region)
	}
	if err != nil && busy != nil && t.Global != nil && t.Global.Members[region].Status == catalog.ReplicaCreating {
		return nil, err // says why the backfill cannot be canceled
	}
	if err != nil {
		return nil, cmp.Or(busy, err)
	}
	if now, err := a.tables.Lookup(t.Name); err == nil {
		return now, nil
	}
	return t, nil
}

// protectsBusyReplica reports whether a request sets the deletion protection of a replica that is
// UPDATING and stays in its global table. That setting is the replica's own, so it need not wait:
// Terraform sends it once the first region has finished a change, and does not retry. A replica that
// is being backfilled again can lose its protection, so that it can be deleted.
func protectsBusyReplica(t *catalog.Table, in *dynamodb.UpdateTableInput) bool {
	if in.DeletionProtectionEnabled != nil && backfilling(t) {
		return t.DeletionProtection && !*in.DeletionProtectionEnabled
	}
	return in.DeletionProtectionEnabled != nil && t.Status == catalog.Updating && t.Global.HasSeveralReplicas() && !t.Global.Draining() && !t.Parting
}

// backfilling reports whether a table is an incomplete replica.
func backfilling(t *catalog.Table) bool { return t.Status == catalog.Creating && t.Global != nil }

// checkAccountIn refuses a replica in a linked region that does not have the table's account, where nobody could use or delete it.
func (a *Control) checkAccountIn(regions ...string) error {
	for _, region := range regions {
		if shares := a.options.SharesAccounts; a.home.Member != "" && a.replicas != nil && a.replicas.Linked(region) && (shares == nil || !shares(region)) {
			return awsjson.Validationf("Region %s does not have account %s. An operator has to upgrade that region, and share the users with it.", region, a.home.Member)
		}
	}
	return nil
}

// addReplica adds a replica. Like DynamoDB, it ignores settings that do not apply to the table, and settings of
// indexes that do not exist.
func (a *Control) addReplica(ctx context.Context, t *catalog.Table, region string, s *replicaSettings) error {
	if err := cmp.Or(a.checkAccountIn(region), a.checkWriteScaling(ctx, t)); err != nil {
		return err
	}
	key, err := a.encryption.replicaKey(t, region, s.key)
	if err != nil {
		return err
	}
	s.overrides.PretendedKey = key
	return a.replicas.AddReplica(ctx, t.Name, region, s.overrides)
}

// overrideReplicas sets per-replica overrides.
func (a *Control) overrideReplicas(ctx context.Context, t *catalog.Table, updates []replicaUpdate) error {
	overrides := map[string]schema.Overrides{}
	for _, u := range updates {
		s := &u.settings
		switch onDemand := t.BillingMode == schema.PayPerRequest; {
		case s.none():
			return noAction()
		case s.key != nil:
			return keyOfEach()
		case onDemand && (s.overrides.ReadUnits != nil || len(s.overrides.IndexReadUnits) > 0):
			return awsjson.Validationf("Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when BillingMode is PAY_PER_REQUEST")
		case !onDemand && (s.overrides.MaxReadUnits != nil || len(s.overrides.IndexMaxReadUnits) > 0):
			return awsjson.Validationf("MaxReadRequestUnits for OnDemandThroughput cannot be specified when the table BillingMode is PROVISIONED")
		}
		overrides[*u.region] = s.overrides
	}
	if t.Strong != nil {
		return a.overrideStrong(ctx, t.Name, overrides)
	}
	return a.replicas.UpdateReplicas(ctx, t.Name, overrides)
}

// describeReplicas describes the other regions of a global table, in the order in which they joined. Without any,
// the table is described as a regional table.
func (ds *describer) describeReplicas(d *tableDescription, t *catalog.Table) {
	if t.Global == nil {
		return
	}
	var regions []string
	for region, m := range t.Global.Members {
		if region != ds.region && (m.Present || m.Status == catalog.ReplicaDeleting) {
			regions = append(regions, region)
		}
	}
	if len(regions) == 0 {
		return
	}
	slices.SortFunc(regions, func(r, s string) int {
		return cmp.Or(t.Global.Members[r].Version.Compare(t.Global.Members[s].Version), cmp.Compare(r, s))
	})
	var waits map[string][]string
	if ds.replicas != nil {
		waits = ds.replicas.Waits(t)
	}
	for _, region := range regions {
		r := ds.describeReplica(t, region)
		describeWaits(&r, waits[ds.region], waits[region])
		d.Replicas = append(d.Replicas, r)
	}
	d.DisassociationProtectionEnabled = aws.Bool(!t.Disassociable)
	d.GlobalTableVersion = aws.String(globalTableVersion)
	d.GlobalTableSettingsReplicationMode = types.GlobalTableSettingsReplicationModeEnabledWithOverrides
}

// describeReplica shows another region's replica, with those of its settings that differ from this region's.
func (ds *describer) describeReplica(t *catalog.Table, region string) types.ReplicaDescription {
	remote, status := &t.Table, cmp.Or(t.Global.Members[region].ReplicaStatus(), catalog.ReplicaActive)
	if ds.replicas != nil {
		remote = ds.replicas.Elsewhere(t, region)
	}
	if status == catalog.ReplicaActive && (ds.replicas == nil || !ds.replicas.Linked(region)) {
		status = string(types.ReplicaStatusRegionDisabled)
	}
	reads, writes := warm(remote)
	r := types.ReplicaDescription{
		RegionName:    aws.String(region),
		ReplicaStatus: types.ReplicaStatus(status),
		ReplicaArn:    aws.String(ds.arnIn(region, t.Name)),
		WarmThroughput: &types.TableWarmThroughputDescription{
			ReadUnitsPerSecond: aws.Int64(reads), WriteUnitsPerSecond: aws.Int64(writes), Status: types.TableStatusActive,
		},
		GlobalTableSettingsReplicationMode: types.GlobalTableSettingsReplicationModeEnabledWithOverrides,
	}
	if m := t.Global.Members[region]; m.Draining() {
		r.ReplicaStatusPercentProgress = aws.String(fmt.Sprint(m.Drain.Report.Percent()))
	}
	if remote.TableClass != "" {
		r.ReplicaTableClassSummary = &types.TableClassSummary{TableClass: types.TableClass(remote.TableClass), LastUpdateDateTime: moment(remote.TableClassMillis)}
	}
	if sse := ds.encryption.encryptionIn(region, remote); sse != nil {
		r.KMSMasterKeyId = sse.KMSMasterKeyArn
	}
	describeOverrides(&r, &t.Table, remote)
	return r
}

// describeOverrides shows where the capacity of another replica differs from that of t.
func describeOverrides(r *types.ReplicaDescription, t, remote *schema.Table) {
	if remote.ReadUnits != t.ReadUnits {
		r.ProvisionedThroughputOverride = &types.ProvisionedThroughputOverride{ReadCapacityUnits: aws.Int64(remote.ReadUnits)}
	}
	if remote.MaxReadUnits != t.MaxReadUnits && t.BillingMode == schema.PayPerRequest {
		r.OnDemandThroughputOverride = &types.OnDemandThroughputOverride{MaxReadRequestUnits: aws.Int64(cmp.Or(remote.MaxReadUnits, -1))}
	}
	for i := range remote.Indexes {
		x := &remote.Indexes[i]
		if x.Local {
			continue
		}
		reads, writes := warmIndex(remote, x)
		index := types.ReplicaGlobalSecondaryIndexDescription{IndexName: aws.String(x.Name), WarmThroughput: &types.GlobalSecondaryIndexWarmThroughputDescription{
			ReadUnitsPerSecond: aws.Int64(reads), WriteUnitsPerSecond: aws.Int64(writes), Status: types.IndexStatusActive,
		}}
		here := t.Index(x.Name)
		if here.ReadUnits != x.ReadUnits {
			index.ProvisionedThroughputOverride = &types.ProvisionedThroughputOverride{ReadCapacityUnits: aws.Int64(x.ReadUnits)}
		}
		if here.MaxReadUnits != x.MaxReadUnits && t.BillingMode == schema.PayPerRequest {
			index.OnDemandThroughputOverride = &types.OnDemandThroughputOverride{MaxReadRequestUnits: aws.Int64(cmp.Or(x.MaxReadUnits, -1))}
		}
		r.GlobalSecondaryIndexes = append(r.GlobalSecondaryIndexes, index)
	}
}

// describeWaits shows what another replica is waiting for. This region's own replica is not listed,
// so its backfill or drain is described at the others.
func describeWaits(r *types.ReplicaDescription, own, theirs []string) {
	if text := strings.Join(slices.Concat(own, theirs), "; "); text != "" {
		r.ReplicaStatusDescription = aws.String(text)
	}
}

// describeProgress adds the backfill progress of replicas that are being created.
func (ds *describer) describeProgress(ctx context.Context, d *tableDescription, t *catalog.Table) {
	for i := range d.Replicas {
		r := &d.Replicas[i]
		if r.ReplicaStatus != types.ReplicaStatusCreating || ds.replicas == nil {
			continue
		}
		if copied, ok := ds.replicas.Copied(ctx, t, *r.RegionName); ok {
			r.ReplicaStatusPercentProgress = aws.String(fmt.Sprintf("%d", int(100*copied)))
		}
	}
}
