package tables

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// concernsStrong reports whether a request changes the replicas of a table that has, or is to get, multi-region
// strong consistency (MRSC).
func concernsStrong(t *catalog.Table, in *dynamodb.UpdateTableInput) bool {
	return len(in.GlobalTableWitnessUpdates) > 0 || len(in.ReplicaUpdates) > 0 && (t.Strong != nil || in.MultiRegionConsistency == types.MultiRegionConsistencyStrong)
}

// regionUpdates lists the regions that a request adds and removes, both replicas and witnesses.
type regionUpdates struct{ created, deleted []string }

func (u *regionUpdates) add(created, deleted *string) {
	if created != nil {
		u.created = append(u.created, *created)
	}
	if deleted != nil {
		u.deleted = append(u.deleted, *deleted)
	}
}

// updateStrong adds all replicas of a strong table at once, or deletes them.
func (a *Control) updateStrong(ctx context.Context, t *catalog.Table, in *dynamodb.UpdateTableInput) (*catalog.Table, error) {
	if t.Strong != nil && len(in.GlobalTableWitnessUpdates) == 0 && in.ReplicaUpdates[0].Update != nil {
		return a.updateStrongReplicas(ctx, t, in.ReplicaUpdates)
	}
	var replicas regionUpdates
	overrides := map[string]schema.Overrides{}
	for i, u := range in.ReplicaUpdates {
		update, err := replicaAction(u)
		if err == nil {
			err = update.check(fmt.Sprintf("replicaUpdates.%d.member.%s.", i+1, update.name))
		}
		switch {
		case err != nil:
			return nil, err
		case u.Create != nil && !update.settings.capacityOnly():
			return nil, errStrongOverride
		case u.Create != nil:
			replicas.add(u.Create.RegionName, nil)
			overrides[*u.Create.RegionName] = update.settings.overrides
		case u.Delete != nil:
			replicas.add(nil, u.Delete.RegionName)
		case u.Update != nil && t.Strong != nil:
			return nil, moreActions()
		default:
			return nil, awsjson.Validationf("Replicas of a table with MultiRegionConsistency STRONG can only be created and deleted")
		}
	}
	witnesses, err := witnessUpdates(in.GlobalTableWitnessUpdates)
	if err != nil {
		return nil, err
	}
	if err := idle(t); err != nil {
		return nil, err
	}
	adds := len(replicas.created)+len(witnesses.created) > 0
	check := a.checkWeaken
	if adds {
		check = a.checkStrengthen
	}
	err = check(t, in, replicas, witnesses)
	if err == nil && adds {
		err = cmp.Or(a.checkAccountIn(slices.Concat(replicas.created, witnesses.created)...), a.checkWriteScaling(ctx, t))
	}
	switch {
	case err != nil:
	case a.unions == nil:
		err = awsjson.Validationf("Region %s is not known: no remote regions are configured", replicas.created[0])
	case adds:
		err = a.unions.StrengthenWith(ctx, t.Name, replicas.created, firstOf(witnesses.created), overrides)
	default:
		err = a.unions.Weaken(ctx, t.Name)
	}
	if err != nil {
		return nil, err
	}
	if now, err := a.tables.Lookup(t.Name); err == nil {
		return now, nil
	}
	return t, nil
}

func witnessUpdates(updates []types.GlobalTableWitnessGroupUpdate) (witnesses regionUpdates, _ error) {
	for _, u := range updates {
		switch {
		case u.Create != nil && u.Delete == nil && u.Create.RegionName != nil:
			witnesses.add(u.Create.RegionName, nil)
		case u.Delete != nil && u.Create == nil && u.Delete.RegionName != nil:
			witnesses.add(nil, u.Delete.RegionName)
		default:
			return witnesses, awsjson.Validationf("There are no actions specified in the Witness Update Action of the request.")
		}
	}
	return witnesses, nil
}

var errStrongOverride = notYet("TableClassOverride or KMSMasterKeyId with MultiRegionConsistency STRONG")

// capacityOnly reports whether a replica of a strong table can have these settings.
func (s *replicaSettings) capacityOnly() bool { return s.key == nil && s.class == "" }

// updateStrongReplicas carries out Update actions on the replicas of a strong table.
func (a *Control) updateStrongReplicas(ctx context.Context, t *catalog.Table, requested []types.ReplicationGroupUpdate) (*catalog.Table, error) {
	updates, err := replicaUpdates(requested)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(updates, func(u replicaUpdate) bool { return !u.settings.capacityOnly() }) {
		return nil, errStrongOverride
	}
	if err := a.overrideReplicas(ctx, t, updates); err != nil {
		return nil, err
	}
	return a.lookup(t.Name, tableNotFound(t.Name))
}

func (a *Control) overrideStrong(ctx context.Context, table string, overrides map[string]schema.Overrides) error {
	_, err := a.tables.UpdateTable(ctx, table, func(t *catalog.Table) error {
		if err := idle(t); err != nil {
			return err
		}
		for _, region := range slices.Sorted(maps.Keys(overrides)) {
			if t.Strong == nil || a.unions == nil || !slices.Contains(t.Strong.Regions, region) {
				return NoReplica(region)
			}
			a.unions.Override(t, region, overrides[region])
		}
		return nil
	})
	return err
}

// NoReplica is the error for a request that names a region in which the table has no replica.
func NoReplica(region string) error {
	return awsjson.Validationf("Update global table operation failed because one or more replicas were not part of the global table. Please retry the request without these replicas: [%s].", region)
}

func firstOf(regions []string) string {
	if len(regions) == 0 {
		return ""
	}
	return regions[0]
}

// checkStrengthen rejects a table that cannot be converted to a strong table.
func (a *Control) checkStrengthen(t *catalog.Table, in *dynamodb.UpdateTableInput, replicas, witnesses regionUpdates) error {
	all := append(slices.Clone(replicas.created), witnesses.created...)
	slices.Sort(all)
	switch {
	case t.Strong != nil:
		return awsjson.Validationf("Cannot add replicas to a global table with strong MultiRegionConsistency")
	case in.MultiRegionConsistency != types.MultiRegionConsistencyStrong:
		return awsjson.Validationf("MultiRegionConsistency must be set as STRONG when GlobalTableWitnessUpdates parameter is present.")
	case len(replicas.deleted)+len(witnesses.deleted) > 0:
		return awsjson.Validationf("Update table operation with more than one type of replica actions not allowed.")
	case slices.Contains(all, a.region):
		return awsjson.Validationf("Cannot add or delete the local region through ReplicaUpdates. " +
			"Use CreateTable, DeleteTable, or UpdateTable as required.")
	case len(slices.Compact(slices.Clone(all))) < len(all) && len(witnesses.created) > 0:
		return awsjson.Validationf("Cannot add a witness in the same region as an existing replica.")
	case len(all) != 2 || all[0] == all[1] || len(witnesses.created) > 1:
		return awsjson.Validationf("Unsupported replica count for global tables with MultiRegionConsistency set to STRONG.")
	case t.Global != nil && t.Global.Shared(a.region):
		return awsjson.Validationf("Cannot change the MultiRegionConsistency of a table that has replicas")
	case t.Tags[catalog.WriteRegionsTag] != "":
		return withStrong(writeRegionsFeature)
	case t.Tags[catalog.ConflictResolutionTag] == catalog.ResolveByAttribute:
		return withStrong("The tag " + catalog.ConflictResolutionTag)
	case t.Expires != "" && t.Tags[catalog.StrongExtensionsTag] != catalog.ExtensionsEnabled:
		return withStrong("Time to Live")
	case slices.ContainsFunc(t.Indexes, func(x schema.Index) bool { return x.Local }):
		return withStrong("A local secondary index")
	}
	return nil
}

// withStrong returns the error for a feature that strong tables do not support.
func withStrong(what string) error {
	return awsjson.Validationf(invalid+"%s is not supported for tables with MultiRegionConsistency STRONG", what)
}

// checkWeaken requires that all other regions are removed in one request.
func (a *Control) checkWeaken(t *catalog.Table, _ *dynamodb.UpdateTableInput, replicas, witnesses regionUpdates) error {
	if t.Strong == nil {
		return awsjson.Validationf("The table has no witness")
	}
	for _, region := range replicas.deleted {
		if region == a.region || !slices.Contains(t.Strong.Regions, region) {
			return NoReplica(region)
		}
	}
	for _, region := range t.Strong.Regions {
		if region != a.region && !slices.Contains(replicas.deleted, region) {
			return errOneReplica
		}
	}
	if w := t.Strong.Witness; w != firstOf(witnesses.deleted) {
		return awsjson.Validationf("Update table delete operation does not include all witnesses.")
	}
	return nil
}

var errOneReplica = awsjson.Validationf("Deletion of only one table replica is not supported for global tables with MultiRegionConsistency set to STRONG.")

// describeStrong describes the other regions of a strong table.
func (ds *describer) describeStrong(d *tableDescription, t *catalog.Table) {
	if t.Strong == nil || len(t.Strong.Regions) < 2 && !ds.describeMove(d, t) {
		return
	}
	for _, region := range t.Strong.Regions {
		if region != ds.region {
			r := types.ReplicaDescription{
				RegionName:    aws.String(region),
				ReplicaStatus: types.ReplicaStatus(t.Strong.Status(region)),
				ReplicaArn:    aws.String(ds.arnIn(region, t.Name)),
			}
			if ds.unions != nil {
				describeOverrides(&r, &t.Table, ds.unions.Elsewhere(t, region))
			}
			d.Replicas = append(d.Replicas, r)
		}
	}
	if w := t.Strong.Witness; w != "" {
		status := types.WitnessStatusActive
		if !t.Strong.Settled() {
			status = types.WitnessStatusCreating
		}
		d.GlobalTableWitnesses = []types.GlobalTableWitnessDescription{{RegionName: aws.String(w), WitnessStatus: status}}
	}
	d.MultiRegionConsistency = types.MultiRegionConsistencyStrong
	d.GlobalTableVersion = aws.String(globalTableVersion)
	d.GlobalTableSettingsReplicationMode = types.GlobalTableSettingsReplicationModeEnabledWithOverrides
}

// describeMove shows deleted replicas as DELETING while the table still needs their regions, and
// reports whether there are any.
func (ds *describer) describeMove(d *tableDescription, t *catalog.Table) bool {
	m := t.Moving()
	if m == nil {
		return false
	}
	for _, region := range m.Replicas {
		r := types.ReplicaDescription{
			RegionName:                   aws.String(region),
			ReplicaStatus:                types.ReplicaStatusDeleting,
			ReplicaArn:                   aws.String(ds.arnIn(region, t.Name)),
			ReplicaStatusPercentProgress: aws.String(fmt.Sprint(m.Percent)),
		}
		if m.Stalled != "" {
			r.ReplicaStatusDescription = aws.String(m.Stalled)
		}
		d.Replicas = append(d.Replicas, r)
	}
	if m.Witness != "" && m.Witness != ds.region {
		d.GlobalTableWitnesses = []types.GlobalTableWitnessDescription{{RegionName: aws.String(m.Witness), WitnessStatus: types.WitnessStatusDeleting}}
	}
	return len(m.Replicas) > 0
}
