package tables

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// This file defines the target table of a restore, and how it behaves until it is loaded.

// RestoreOverrides are the settings that a restore request replaces. A nil list of indexes keeps
// all of that kind, and an empty one keeps none.
type RestoreOverrides struct {
	BillingMode   types.BillingMode
	Provisioned   *types.ProvisionedThroughput
	OnDemand      *types.OnDemandThroughput
	GlobalIndexes []types.GlobalSecondaryIndex
	LocalIndexes  []types.LocalSecondaryIndex
	VectorIndexes []types.VectorIndex
	Encryption    *types.SSESpecification
}

// CheckOverrides validates overrides as far as that is possible without the source table.
func (a *Control) CheckOverrides(o *RestoreOverrides) error {
	var c validate.Set
	c.Enum(enumText(o.BillingMode), "billingModeOverride", billingModes)
	requireThroughput(&c, "provisionedThroughputOverride", o.Provisioned)
	for i, x := range o.GlobalIndexes {
		globalIndex(x).require(&c, fmt.Sprintf("globalSecondaryIndexOverride.%d.member.", i+1), maxGlobalKeys)
	}
	for i, x := range o.LocalIndexes {
		localIndex(x).require(&c, fmt.Sprintf("localSecondaryIndexOverride.%d.member.", i+1), maxLocalKeys)
	}
	requireVectorIndexes(&c, "vectorIndexOverride", o.VectorIndexes)
	if s := o.Encryption; s != nil {
		c.Enum(enumText(s.SSEType), "sSESpecificationOverride.sSEType", encryptionTypes)
		c.Length(text(s.KMSMasterKeyId), "sSESpecificationOverride.kMSMasterKeyId", 1, maxKeyID)
	}
	if err := c.Err(); err != nil {
		return err
	}
	switch {
	case len(o.VectorIndexes) > limits.MaxVectorIndexes:
		return errVectorIndexCount
	case len(o.GlobalIndexes) > maxGlobalIndexes:
		return awsjson.Validationf(invalid+"GlobalSecondaryIndex count exceeds the per-table limit of %d", maxGlobalIndexes)
	case len(o.LocalIndexes) > maxLocalIndexes:
		return awsjson.Validationf(invalid+"Number of LocalSecondaryIndexes exceeds per-table limit of %d", maxLocalIndexes)
	}
	return a.encryption.checkEncryption(o.Encryption)
}

// DefineRestore returns the table that a restore of source creates, given checked overrides. It
// copies only keys, indexes, billing and encryption. An index that was still being backfilled is
// copied like any other, since loading builds every index from the items.
func (a *Control) DefineRestore(name string, source *schema.Table, o *RestoreOverrides) (*schema.Table, error) {
	t := &schema.Table{Name: name, HashSeed: source.HashSeed, Partition: source.Partition, Sort: source.Sort, Attributes: source.Attributes}
	if err := restoreBilling(t, source, o); err != nil {
		return nil, err
	}
	if err := restoreIndexes(t, source, o); err != nil {
		return nil, err
	}
	if err := restoreVectorIndexes(t, source, o.VectorIndexes); err != nil {
		return nil, err
	}
	used := t.KeyAttributes()
	t.Attributes = slices.DeleteFunc(slices.Clone(t.Attributes), func(k schema.KeyAttribute) bool { return !slices.Contains(used, k) })
	switch s := o.Encryption; {
	case s == nil:
		t.PretendedKey = source.PretendedKey
	case aws.ToBool(s.Enabled):
		t.PretendedKey = a.encryption.keyARN(s.KMSMasterKeyId)
	}
	return t, t.Validate()
}

func restoreBilling(t, source *schema.Table, o *RestoreOverrides) error {
	t.BillingMode = cmp.Or(string(o.BillingMode), source.BillingMode)
	if t.BillingMode == schema.PayPerRequest {
		if o.Provisioned != nil {
			return awsjson.Validationf("Cannot override ProvisionedThroughput unless BillingMode is PROVISIONED")
		}
		if source.BillingMode == schema.PayPerRequest {
			t.MaxReadUnits, t.MaxWriteUnits = source.MaxReadUnits, source.MaxWriteUnits
		}
		if o.OnDemand == nil {
			return nil
		}
		return setOnDemand(t, o.OnDemand)
	}
	switch {
	case o.OnDemand != nil && onDemandMember(o.OnDemand) != "":
		return awsjson.Validationf("Cannot override %s for OnDemandThroughput unless BillingModeOverride is PAY_PER_REQUEST", onDemandMember(o.OnDemand))
	case o.Provisioned != nil:
		t.ReadUnits, t.WriteUnits = *o.Provisioned.ReadCapacityUnits, *o.Provisioned.WriteCapacityUnits
		return checkBounds(o.Provisioned)
	case o.BillingMode != "":
		return awsjson.Validationf("Must override ProvisionedThroughput if BillingMode is overridden to PROVISIONED")
	}
	t.ReadUnits, t.WriteUnits = source.ReadUnits, source.WriteUnits
	return nil
}

func restoreIndexes(t, source *schema.Table, o *RestoreOverrides) error {
	taken := map[string]bool{}
	for _, x := range source.Indexes {
		if x.Local && o.LocalIndexes != nil || !x.Local && o.GlobalIndexes != nil {
			continue
		}
		if !x.Local && t.BillingMode == schema.Provisioned && source.BillingMode != schema.Provisioned {
			return noIndexThroughput(x.Name)
		}
		if t.BillingMode == schema.PayPerRequest {
			x.ReadUnits, x.WriteUnits = 0, 0
		}
		if t.BillingMode != schema.PayPerRequest || source.BillingMode != schema.PayPerRequest {
			x.MaxReadUnits, x.MaxWriteUnits = 0, 0
		}
		x.WarmReadUnits, x.WarmWriteUnits, x.History = 0, 0, schema.IndexHistory{}
		x.Building, taken[x.Name] = false, true
		t.AddIndex(x)
	}
	var listed []index
	for _, x := range o.LocalIndexes {
		listed = append(listed, localIndex(x))
	}
	for _, x := range o.GlobalIndexes {
		listed = append(listed, globalIndex(x))
	}
	for _, x := range listed {
		if err := x.checkOverride(source, t.BillingMode, taken); err != nil {
			return err
		}
		addIndex(t, x).Local = !x.global
	}
	if len(listed) == 0 {
		return nil // a source that is over the limit stays restorable
	}
	return checkProjectedTotal(t)
}

func noIndexThroughput(name string) error {
	return awsjson.Validationf("Must specify provisioned throughput for index %s", name)
}

// checkOverride checks an index that a restore request lists.
func (x index) checkOverride(source *schema.Table, billing string, taken map[string]bool) error {
	if err := x.checkProjection(taken); err != nil {
		return err
	}
	switch {
	case !slices.ContainsFunc(source.Indexes, x.matches):
		return awsjson.Validationf("Index %s does not match a secondary index that existed in the source table and cannot be created during the restore operation", *x.name)
	case !x.global:
		return nil
	case billing == schema.Provisioned && x.throughput == nil:
		return noIndexThroughput(*x.name)
	}
	return x.checkThroughput(billing)
}

// matches reports whether x has the kind, keys and projection of an existing index.
func (x index) matches(existing schema.Index) bool {
	keys := existing.Keys()
	if x.global == existing.Local || len(x.keys) != len(keys) || string(x.projection.ProjectionType) != existing.Projection {
		return false
	}
	for i, k := range x.keys {
		if *k.AttributeName != keys[i].Name || (k.KeyType == types.KeyTypeHash) != (i < len(existing.Partition)) {
			return false
		}
	}
	return slices.Equal(sortedProjection(x.projection.NonKeyAttributes), sortedProjection(existing.NonKey))
}

// CheckRestoreTarget refuses a name that another table has.
func (a *Control) CheckRestoreTarget(ctx context.Context, name string) error {
	t, err := a.LookupLatest(ctx, name, nil)
	switch {
	case t == nil || err != nil:
		return err
	case t.Status != catalog.Creating:
		return awsjson.NewException("TableAlreadyExistsException", "Table already exists: %s", name)
	case !restoring(t):
		return awsjson.NewException("TableInUseException", "Table: %s is already being created", name)
	case t.Loading.BackupARN == "":
		return awsjson.NewException("TableInUseException", "Table: %s is already being restored from table: %s", name, t.Loading.SourceARN)
	}
	return awsjson.NewException("TableInUseException", "Table: %s is already being restored from backup: %s", name, t.Loading.BackupARN)
}

// DescribeRestore returns the response to a restore that has created t. It says which time was restored
// even if it has waited for the end, when the table no longer knows.
func (a *Control) DescribeRestore(ctx context.Context, t *catalog.Table, o *RestoreOverrides) *types.TableDescription {
	a.encryption.logPretended(ctx, t.Name, o.Encryption)
	finished := a.finish(ctx, t)
	d := a.Describe(finished)
	if restoring(t) {
		d.RestoreSummary = restoreSummary(t.Loading, restoring(finished))
	}
	return d
}

// restoring reports whether a restore is loading t. The table of an import is not included: it
// behaves like any other that is CREATING.
func restoring(t *catalog.Table) bool {
	return t.Status == catalog.Creating && t.Loading != nil && t.Loading.SourceARN != ""
}

// lookupSettings is lookup for operations on a table's settings, which DynamoDB answers as if a
// table that is being restored did not exist.
func (a *Control) lookupSettings(name string, missing error) (*catalog.Table, error) {
	t, err := a.lookup(name, missing)
	if err == nil && restoring(t) {
		return nil, missing
	}
	return t, err
}

// settingsOf is tableOf by lookupSettings.
func (a *Control) settingsOf(name *string) (*catalog.Table, error) {
	n, err := a.tableName(name)
	if err != nil {
		return nil, err
	}
	return a.lookupSettings(n, tableNotFound(n))
}

// nameInUse is CreateTable's error for the name of t.
func nameInUse(t *catalog.Table) error {
	if restoring(t) {
		return storage.Errorf(storage.ResourceInUse, "Table is being used: %s", t.Name)
	}
	return storage.Errorf(storage.ResourceInUse, "Table already exists: %s", t.Name)
}

func restoreSummary(l *catalog.Loading, inProgress bool) *types.RestoreSummary {
	s := &types.RestoreSummary{
		RestoreInProgress: aws.Bool(inProgress),
		RestoreDateTime:   moment(l.RestoreMillis),
		SourceTableArn:    aws.String(l.SourceARN),
	}
	if l.BackupARN != "" {
		s.SourceBackupArn = aws.String(l.BackupARN)
	}
	return s
}

func describeRestoring(d *tableDescription, t *catalog.Table) {
	if !restoring(t) {
		return
	}
	d.RestoreSummary = restoreSummary(t.Loading, true)
	for i := range d.GlobalSecondaryIndexes {
		x := &d.GlobalSecondaryIndexes[i]
		x.IndexStatus, x.WarmThroughput = "", nil
	}
}

// PromptWait is how long an operation waits for work that it has started: 0 unless Options.Prompt is set.
func (a *Control) PromptWait() time.Duration {
	if a.prompt {
		return promptWait
	}
	return 0
}

// LookupLatest is Lookup after catching up with the catalog, unless that takes more than a moment.
func (a *Control) LookupLatest(ctx context.Context, name string, missing error) (*catalog.Table, error) {
	a.CatchUp(ctx)
	return a.lookup(name, missing)
}

// IsAlias reports whether a region in a table's ARN may stand for this one. A node without
// credentials accepts any name, as DynamoDB Local does, except that of a linked region.
func (a *Control) IsAlias(region string) bool {
	return a.home.Region == "" && (a.replicas == nil || !a.replicas.Linked(region))
}
