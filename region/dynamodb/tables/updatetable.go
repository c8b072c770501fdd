package tables

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// UpdateTableInput is the SDK's with a member that the SDK does not have yet.
type UpdateTableInput struct {
	dynamodb.UpdateTableInput
	// TableThroughputMode is a newer name of BillingMode, which goes before it.
	TableThroughputMode types.BillingMode
}

func (a *Control) updateTable(ctx context.Context, request *UpdateTableInput) (*tableOutput, error) {
	in := &request.UpdateTableInput
	name, err := a.tableName(in.TableName)
	if err != nil {
		return nil, err
	}
	forget(in)
	if err := requireUpdateTable(request); err != nil {
		return nil, err
	}
	in.BillingMode = cmp.Or(in.BillingMode, request.TableThroughputMode)
	if err := a.checkUpdateTable(in); err != nil {
		return nil, err
	}
	t, err := a.lookupSettings(name, tableNotFound(name))
	if err != nil {
		return nil, err
	}
	if err := access.CheckReplication(ctx, t, addedRegions(in)); err != nil {
		return nil, err
	}
	if err := admitNewIndexes(a.options.Quotas, t, in); err != nil {
		return nil, err
	}
	var before schema.Table
	if concernsStrong(t, in) {
		t, err = a.updateStrong(ctx, t, in)
	} else if len(in.ReplicaUpdates) > 0 {
		t, err = a.updateReplicas(ctx, t, in.ReplicaUpdates)
	} else {
		t, err = a.tables.UpdateTable(ctx, t.Name, func(t *catalog.Table) error {
			before = t.Table
			return a.changeTable(t, in)
		})
	}
	if err != nil {
		return nil, err
	}
	a.encryption.logPretended(ctx, name, in.SSESpecification)
	d := a.describer.describe(a.finish(ctx, t))
	if answersUpdating(in) {
		// The change is being carried out, or was just now.
		d.TableStatus = types.TableStatusUpdating
	}
	if p := d.ProvisionedThroughput; in.ProvisionedThroughput != nil && before.BillingMode == schema.Provisioned {
		// Units are what they were until the table is ACTIVE.
		p.ReadCapacityUnits, p.WriteCapacityUnits = aws.Int64(before.ReadUnits), aws.Int64(before.WriteUnits)
		p.NumberOfDecreasesToday = aws.Int64(catalog.DecreasesToday(&before, a.now()))
	}
	if o := in.OnDemandThroughput; o != nil {
		// The answer repeats what was taken away as -1.
		d.OnDemandThroughput = &types.OnDemandThroughput{
			MaxReadRequestUnits: orUnits(o.MaxReadRequestUnits, t.MaxReadUnits), MaxWriteRequestUnits: orUnits(o.MaxWriteRequestUnits, t.MaxWriteUnits),
		}
	}
	return &tableOutput{TableDescription: d}, nil
}

// answersUpdating reports whether DynamoDB carries out a request in the background.
func answersUpdating(in *dynamodb.UpdateTableInput) bool {
	return in.BillingMode != "" || in.ProvisionedThroughput != nil || in.TableClass != "" || len(in.ReplicaUpdates) > 0 ||
		in.StreamSpecification != nil || onlineIndexOperations(in) > 0
}

// changeTable applies a request that is not about replicas.
func (a *Control) changeTable(t *catalog.Table, in *dynamodb.UpdateTableInput) error {
	before := t.Table
	if !t.AwaitsOnlyVectorIndex(a.region) || onlineIndexOperations(in) > 0 {
		if err := checkUpdatable(t, in); err != nil {
			return err
		}
	}
	if err := updateIndexes(t, in); err != nil {
		return err
	}
	if err := a.updateStream(t, in.StreamSpecification); err != nil {
		return err
	}
	if err := a.applySettings(&t.Table, in, a.now()); err != nil {
		return err
	}
	if in.TableClass != "" && (in.TableClass != types.TableClassStandard || a.hasTableClass(t)) {
		t.TableClass, t.TableClassMillis = string(in.TableClass), a.now().UnixMilli()
	}
	if t.BillingMode != before.BillingMode {
		if err := switchIndexBilling(&t.Table, in); err != nil {
			return err
		}
	}
	if err := checkVectorIndexes(&t.Table); err != nil {
		return err
	}
	catalog.RecordIndexHistory(&before, &t.Table, a.now())
	if err := a.scaleNewIndexes(t, in); err != nil {
		return err
	}
	a.indexDelay.Observe(&before, t)
	return nil
}

// hasTableClass reports whether a class was ever set for any replica of t. Until then, STANDARD is
// no change, and descriptions have no TableClassSummary.
func (a *Control) hasTableClass(t *catalog.Table) bool {
	replicas := a.replicaCapacity(t)
	return t.TableClass != "" || replicas != nil && slices.ContainsFunc(a.ReplicaRegions(t), func(region string) bool {
		return replicas.Elsewhere(t, region).TableClass != ""
	})
}

// orUnits is what a request says, or else a setting, nil for none.
func orUnits(asked *int64, units int64) *int64 {
	if asked != nil || units == 0 {
		return asked
	}
	return &units
}

// forget forgets members that ask for nothing.
func forget(in *dynamodb.UpdateTableInput) {
	if o := in.OnDemandThroughput; o != nil && onDemandMember(o) == "" {
		in.OnDemandThroughput = nil
	}
	if emptyWarm(in.WarmThroughput) {
		in.WarmThroughput = nil
	}
}

// emptyWarm reports whether a WarmThroughput is present and has no members.
func emptyWarm(w *types.WarmThroughput) bool {
	return w != nil && w.ReadUnitsPerSecond == nil && w.WriteUnitsPerSecond == nil
}

// requireUpdateTable is what DynamoDB checks first.
func requireUpdateTable(in *UpdateTableInput) error {
	var c validate.Set
	c.Enum(enumText(in.BillingMode), "billingMode", billingModes)
	c.Enum(enumText(in.TableThroughputMode), "tableThroughputMode", billingModes)
	requireThroughput(&c, "provisionedThroughput", in.ProvisionedThroughput)
	requireDefinitions(&c, in.AttributeDefinitions)
	requireIndexUpdates(&c, in.GlobalSecondaryIndexUpdates)
	requireVectorUpdates(&c, in.VectorIndexUpdates)
	if in.StreamSpecification != nil {
		requireStream(&c, in.StreamSpecification)
	}
	requireEncryption(&c, in.SSESpecification)
	c.Enum(enumText(in.MultiRegionConsistency), "multiRegionConsistency", consistencies)
	c.Enum(enumText(in.GlobalTableSettingsReplicationMode), "globalTableSettingsReplicationMode", replicationModes)
	if in.ReplicaUpdates != nil {
		c.Require(len(in.ReplicaUpdates) > 0, "replicaUpdates", "'[]'", "Member must have length greater than or equal to 1")
	}
	return c.Err()
}

// checkUpdateTable checks a request as far as that goes without the table.
func (a *Control) checkUpdateTable(in *dynamodb.UpdateTableInput) error {
	if err := checkTableClass(in.TableClass); err != nil {
		return err
	}
	if p := in.ProvisionedThroughput; p != nil {
		if err := checkBounds(p); err != nil {
			return err
		}
	}
	if err := checkAlone(in); err != nil {
		return err
	}
	if err := checkIndexUpdates(in.GlobalSecondaryIndexUpdates); err != nil {
		return err
	}
	if err := checkVectorUpdates(in.VectorIndexUpdates); err != nil {
		return err
	}
	if in.GlobalTableSettingsReplicationMode != "" {
		return notYet("GlobalTableSettingsReplicationMode")
	}
	if s := in.StreamSpecification; s != nil && *s.StreamEnabled && s.StreamViewType == "" {
		return awsjson.Validationf(invalid + "If stream is being enabled then UpdateViewType is required")
	} else if s != nil && !*s.StreamEnabled && s.StreamViewType != "" {
		return awsjson.Validationf(invalid + "If stream is being disabled, then UpdateViewType must not be specified")
	}
	return a.encryption.checkEncryption(in.SSESpecification)
}

// checkAlone checks that a request changes one thing, as most changes must be
// alone.
func checkAlone(in *dynamodb.UpdateTableInput) error {
	iops := in.ProvisionedThroughput != nil || in.BillingMode == types.BillingModeProvisioned
	changes := []struct {
		set  bool
		text string
	}{
		{in.SSESpecification != nil, "Server-Side Encryption modification must be the only operation in the request"},
		{in.TableClass != "", "TableClass modification must be the only operation in the request"},
		{in.DeletionProtectionEnabled != nil, "DeletionProtection modification must be the only operation in the request"},
		{len(in.ReplicaUpdates) > 0, "Replica modification must be the only operation in the request"},
		{in.WarmThroughput != nil, "WarmThroughput must be the only operation in the request"},
		{in.OnDemandThroughput != nil, "OnDemandThroughput can only be combined with BillingMode in an UpdateTable request"},
		{in.StreamSpecification != nil && iops, "You cannot modify stream status while updating table IOPS"},
		{in.StreamSpecification != nil, ""},
		{in.ProvisionedThroughput != nil, ""},
		{in.BillingMode != "", ""},
		{len(in.GlobalSecondaryIndexUpdates) > 0, ""},
		{len(in.VectorIndexUpdates) > 0, ""},
		{len(in.GlobalTableWitnessUpdates) > 0 && len(in.ReplicaUpdates) == 0, ""},
		{in.DisassociationProtectionEnabled != nil, ""},
		{in.GlobalTableSettingsReplicationMode != "", ""},
	}
	given, first := 0, ""
	for _, change := range changes {
		if change.set {
			if given == 0 {
				first = change.text
			}
			given++
		}
	}
	switch {
	case given == 0:
		return nothingToDo(in)
	case given == 1, first == "":
		return nil
	case in.OnDemandThroughput != nil && given == 2 && in.BillingMode != "":
		return nil
	}
	return awsjson.Validationf(invalid+"%s", first)
}

// nothingToDo lists the members that a request could have, without the one that
// it has and that does nothing alone.
func nothingToDo(in *dynamodb.UpdateTableInput) error {
	consistency := "MultiRegionConsistency, "
	if in.MultiRegionConsistency != "" {
		consistency = ""
	}
	return awsjson.Validationf("At least one of ProvisionedThroughput, BillingMode, UpdateStreamEnabled, GlobalSecondaryIndexUpdates, "+
		"SSESpecification, ReplicaUpdates, MultiAccountReplicaReady, ReplicaTransitRoleArn, %s"+
		"DeletionProtectionEnabled, OnDemandThroughput, WarmThroughput or TableClass is required", consistency)
}

// applySettings changes the settings of a table as a request says.
func (a *Control) applySettings(t *schema.Table, in *dynamodb.UpdateTableInput, now time.Time) error {
	if in.SSESpecification != nil {
		return a.encryption.setEncryption(t, in.SSESpecification)
	}
	if err := setBilling(t, in, now); err != nil {
		return err
	}
	if in.OnDemandThroughput != nil {
		if err := setOnDemand(t, in.OnDemandThroughput); err != nil {
			return err
		}
	}
	if in.WarmThroughput != nil {
		if err := setWarm(t, in.WarmThroughput, "table"); err != nil {
			return err
		}
	}
	if in.DeletionProtectionEnabled != nil {
		t.DeletionProtection = *in.DeletionProtectionEnabled
	}
	if in.DisassociationProtectionEnabled != nil {
		t.Disassociable = !*in.DisassociationProtectionEnabled
	}
	return nil
}
