package tables

import (
	"cmp"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// This file applies the validated index definitions of a request to a table.

// setIndexes gives a new table its indexes.
func setIndexes(t *schema.Table, in *dynamodb.CreateTableInput) {
	for _, x := range in.LocalSecondaryIndexes {
		addIndex(t, localIndex(x)).Local = true
	}
	for _, x := range in.GlobalSecondaryIndexes {
		addIndex(t, globalIndex(x))
	}
}

// addIndex adds an index whose keys are defined.
func addIndex(t *schema.Table, x index) *schema.Index {
	return t.AddIndex(x.definition(t.Attributes))
}

// definition returns the index as it is stored. attributes must define all of its keys.
func (x index) definition(attributes []schema.KeyAttribute) schema.Index {
	made := schema.Index{Name: *x.name, Projection: string(x.projection.ProjectionType), NonKey: x.projection.NonKeyAttributes}
	for _, k := range x.keys {
		at := slices.IndexFunc(attributes, func(a schema.KeyAttribute) bool { return a.Name == *k.AttributeName })
		if k.KeyType == types.KeyTypeHash {
			made.Partition = append(made.Partition, attributes[at])
		} else {
			made.Sort = append(made.Sort, attributes[at])
		}
	}
	if p := x.throughput; p != nil {
		made.ReadUnits, made.WriteUnits = *p.ReadCapacityUnits, *p.WriteCapacityUnits
	}
	if x.onDemand != nil {
		setMaximums(x.onDemand, &made.MaxReadUnits, &made.MaxWriteUnits)
	}
	if w := x.warm; w != nil {
		made.WarmReadUnits, made.WarmWriteUnits = aws.ToInt64(w.ReadUnitsPerSecond), aws.ToInt64(w.WriteUnitsPerSecond)
	}
	return made
}

// onlineIndexOperations counts the indexes that a request creates or deletes.
func onlineIndexOperations(in *dynamodb.UpdateTableInput) int {
	n := len(in.VectorIndexUpdates)
	for _, u := range in.GlobalSecondaryIndexUpdates {
		if u.Update == nil {
			n++
		}
	}
	return n
}

// checkUpdatable refuses a request that has to wait for an earlier change of t. Deleting an
// index need not wait for its backfill.
func checkUpdatable(t *catalog.Table, in *dynamodb.UpdateTableInput) error {
	busy := idle(t)
	if busy == nil || protectsBusyReplica(t, in) {
		return nil
	}
	if t.Status != catalog.Updating || onlineIndexOperations(in) == 0 {
		return busy
	}
	if cancelsBackfill(t, in) {
		return nil
	}
	if t.BuildsVectorIndex() || len(in.VectorIndexUpdates) > 0 && slices.ContainsFunc(t.Indexes, func(x schema.Index) bool { return x.Building }) {
		return errSecondIndexOperation
	}
	return busy
}

var errSecondIndexOperation = storage.Errorf(storage.LimitExceeded, "Subscriber limit exceeded: Only 1 online index can be created or deleted simultaneously per table")

// cancelsBackfill reports whether a request does nothing but delete a backfilling index.
func cancelsBackfill(t *catalog.Table, in *dynamodb.UpdateTableInput) bool {
	global, vector := in.GlobalSecondaryIndexUpdates, in.VectorIndexUpdates
	others := in.BillingMode != "" || in.ProvisionedThroughput != nil || in.StreamSpecification != nil || in.DisassociationProtectionEnabled != nil
	switch {
	case others || len(global)+len(vector) != 1 || t.Moving() != nil || t.Parting || t.Global.Draining():
	case len(global) == 1 && global[0].Delete != nil:
		x := t.Index(*global[0].Delete.IndexName)
		return x != nil && x.Building
	case len(vector) == 1 && vector[0].Delete != nil:
		x := t.VectorIndex(*vector[0].Delete.IndexName)
		return x != nil && x.Building
	}
	return false
}

// updateIndexes changes a table's index definitions. Its partitions apply them asynchronously.
func updateIndexes(t *catalog.Table, in *dynamodb.UpdateTableInput) error {
	made := onlineIndexOperations(in)
	if made > 1 {
		return errSecondIndexOperation
	}
	for _, u := range in.VectorIndexUpdates {
		if err := updateVectorIndex(&t.Table, u, in.AttributeDefinitions); err != nil {
			return err
		}
	}
	for _, u := range in.GlobalSecondaryIndexUpdates {
		var err error
		switch {
		case u.Create != nil:
			err = createIndex(t, in, u.Create)
		case u.Delete != nil:
			err = deleteIndex(t, *u.Delete.IndexName)
		default:
			err = setIndexThroughput(&t.Table, in, u.Update)
		}
		if err != nil {
			return err
		}
	}
	if made > 0 {
		t.Epoch++
		t.Status = catalog.Updating
	}
	return nil
}

// createIndex adds an index to a table that may have items. The request must define the index's key attributes,
// even those that the table already defines.
func createIndex(t *catalog.Table, in *dynamodb.UpdateTableInput, create *types.CreateGlobalSecondaryIndexAction) error {
	x := createdIndex(create)
	if err := checkIndexNameFree(&t.Table, *x.name); err != nil {
		return err
	}
	if len(in.AttributeDefinitions) == 0 {
		return awsjson.Validationf(invalid+"AttributeDefinitions is not specified for index: %s", *x.name)
	}
	defined := &schema.Table{}
	for _, d := range in.AttributeDefinitions {
		defined.Attributes = append(defined.Attributes, attributeOf(d))
	}
	if err := x.checkKeys(defined); err != nil {
		return err
	}
	if err := x.checkRedefined(&t.Table, defined.Attributes); err != nil {
		return err
	}
	if err := x.checkProjection(map[string]bool{}); err != nil {
		return err
	}
	billing := billingAfter(&t.Table, in)
	if billing == schema.Provisioned && x.throughput == nil {
		return awsjson.Validationf(invalid+"Both ReadCapacityUnits and WriteCapacityUnits must be specified for index: %s", *x.name)
	}
	if err := x.checkThroughput(billing); err != nil {
		return err
	}
	if global := slices.DeleteFunc(slices.Clone(t.Indexes), func(x schema.Index) bool { return x.Local }); len(global) >= maxGlobalIndexes {
		return storage.Errorf(storage.LimitExceeded, "Subscriber limit exceeded: Number of global secondary indexes exceeds per-table limit of %d", maxGlobalIndexes)
	}
	t.AddIndex(x.definition(defined.Attributes)).Building = true
	if x.projection.NonKeyAttributes == nil {
		return nil // even if the table is over the limit already
	}
	return checkProjectedTotal(&t.Table)
}

func checkIndexNameFree(t *schema.Table, name string) error {
	if t.Index(name) != nil || t.VectorIndex(name) != nil {
		return awsjson.Validationf(invalid+"Attempting to create an index which already exists: %s", name)
	}
	return nil
}

func indexNotFound(t *schema.Table, name string) error {
	return storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Index %s for table %s", name, t.Name)
}

// requireGlobalIndex refuses an action, "update" or "delete", on anything but a GSI of t.
func requireGlobalIndex(t *schema.Table, name, action string) error {
	switch x := t.Index(name); {
	case x == nil && t.VectorIndex(name) == nil:
		return indexNotFound(t, name)
	case x == nil || x.Local:
		return awsjson.Validationf(invalid+"Cannot %s an index that is not a GlobalSecondaryIndex: %s", action, name)
	}
	return nil
}

func deleteIndex(t *catalog.Table, name string) error {
	if err := requireGlobalIndex(&t.Table, name, "delete"); err != nil {
		return err
	}
	t.DropIndex(name)
	return nil
}

func setIndexThroughput(t *schema.Table, in *dynamodb.UpdateTableInput, update *types.UpdateGlobalSecondaryIndexAction) error {
	name, billing := *update.IndexName, billingAfter(t, in)
	if err := requireGlobalIndex(t, name, "update"); err != nil {
		return err
	}
	if err := checkIndexMaximums(name, update.OnDemandThroughput, billing, -1); err != nil {
		return err
	}
	p := update.ProvisionedThroughput
	switch {
	case billing != schema.PayPerRequest:
	case p != nil && t.BillingMode != billing:
		return awsjson.Validationf(invalid+"ProvisionedThroughput should not be specified for index: %s when BillingMode is PAY_PER_REQUEST", name)
	case p != nil || onlyNamesIndexes(in):
		return awsjson.Validationf(invalid+"The only Updates for index: %s when TableThroughputMode is PAY_PER_REQUEST can be to OnDemandThroughput, WarmThroughput", name)
	}
	t.Indexes = slices.Clone(t.Indexes)
	x := t.Index(name)
	if update.WarmThroughput != nil {
		capacity := catalog.IndexCapacity(t, x)
		if err := setWarm(capacity, update.WarmThroughput, "index "+name); err != nil {
			return err
		}
		x.WarmReadUnits, x.WarmWriteUnits = capacity.WarmReadUnits, capacity.WarmWriteUnits
	}
	if update.OnDemandThroughput != nil {
		setMaximums(update.OnDemandThroughput, &x.MaxReadUnits, &x.MaxWriteUnits)
	}
	if p != nil {
		x.ReadUnits, x.WriteUnits = *p.ReadCapacityUnits, *p.WriteCapacityUnits
	}
	return nil
}

// onlyNamesIndexes reports whether a request has nothing but index updates without settings.
// Unlike DynamoDB, Roundtable ignores such an update if it accompanies a change.
func onlyNamesIndexes(in *dynamodb.UpdateTableInput) bool {
	for _, u := range in.GlobalSecondaryIndexUpdates {
		x := u.Update
		if x == nil || x.ProvisionedThroughput != nil || x.WarmThroughput != nil || x.OnDemandThroughput != nil && onDemandMember(x.OnDemandThroughput) != "" {
			return false
		}
	}
	return len(in.VectorIndexUpdates) == 0 && in.BillingMode == "" && in.ProvisionedThroughput == nil && in.StreamSpecification == nil && in.DisassociationProtectionEnabled == nil
}

// billingAfter returns the billing mode that a table has after a request.
func billingAfter(t *schema.Table, in *dynamodb.UpdateTableInput) string {
	return cmp.Or(string(in.BillingMode), t.BillingMode)
}

// switchIndexBilling completes a change of the billing mode. On-demand indexes have no capacity,
// and provisioned ones must get theirs in the same request.
func switchIndexBilling(t *schema.Table, in *dynamodb.UpdateTableInput) error {
	given := map[string]bool{}
	for _, u := range in.GlobalSecondaryIndexUpdates {
		if u.Create != nil {
			given[*u.Create.IndexName] = true
		} else if u.Update != nil && u.Update.ProvisionedThroughput != nil {
			given[*u.Update.IndexName] = true
		}
	}
	var missing []string
	t.Indexes = slices.Clone(t.Indexes)
	for i := range t.Indexes {
		x := &t.Indexes[i]
		if t.BillingMode == schema.PayPerRequest {
			x.ReadUnits, x.WriteUnits = 0, 0
		} else if !x.Local && !given[x.Name] {
			missing = append(missing, x.Name)
		}
	}
	if len(missing) > 0 {
		return awsjson.Validationf(invalid+"ProvisionedThroughput must be specified for index: %s", strings.Join(missing, ","))
	}
	return nil
}

// scaleNewIndexes calls scaleNewIndex for the index that a request creates, if any.
func (a *Control) scaleNewIndexes(t *catalog.Table, in *dynamodb.UpdateTableInput) error {
	for _, u := range in.GlobalSecondaryIndexUpdates {
		if u.Create != nil {
			return a.scaleNewIndex(t, *u.Create.IndexName)
		}
	}
	return nil
}

// describeIndexes shows a table's indexes.
func (ds *describer) describeIndexes(d *tableDescription, t *catalog.Table) {
	for i := range t.Indexes {
		x := &t.Indexes[i]
		var keys []types.KeySchemaElement
		for _, k := range x.Partition {
			keys = append(keys, types.KeySchemaElement{AttributeName: aws.String(k.Name), KeyType: types.KeyTypeHash})
		}
		for _, k := range x.Sort {
			keys = append(keys, types.KeySchemaElement{AttributeName: aws.String(k.Name), KeyType: types.KeyTypeRange})
		}
		projection := &types.Projection{ProjectionType: types.ProjectionType(x.Projection), NonKeyAttributes: sortedProjection(x.NonKey)}
		arn := aws.String(ds.arn(t.Name) + "/index/" + x.Name)
		items, bytes := ds.indexSize(t, x.ID)
		if x.Local {
			d.LocalSecondaryIndexes = append(d.LocalSecondaryIndexes, types.LocalSecondaryIndexDescription{
				IndexName: aws.String(x.Name), IndexArn: arn, KeySchema: keys, Projection: projection,
				IndexSizeBytes: aws.Int64(bytes), ItemCount: aws.Int64(items),
			})
			continue
		}
		global := types.GlobalSecondaryIndexDescription{
			IndexName: aws.String(x.Name), IndexArn: arn, KeySchema: keys, Projection: projection,
			IndexSizeBytes: aws.Int64(bytes), ItemCount: aws.Int64(items),
			IndexStatus:           types.IndexStatusActive,
			ProvisionedThroughput: describeProvisioned(catalog.IndexCapacity(&t.Table, x), ds.now()),
		}
		if t.BillingMode == schema.PayPerRequest && (x.MaxReadUnits != 0 || x.MaxWriteUnits != 0) {
			global.OnDemandThroughput = &types.OnDemandThroughput{MaxReadRequestUnits: orUnits(nil, x.MaxReadUnits), MaxWriteRequestUnits: orUnits(nil, x.MaxWriteUnits)}
		}
		if d.TableStatus == types.TableStatusCreating || x.Building {
			global.IndexStatus = types.IndexStatusCreating
		}
		if x.Building {
			global.Backfilling = aws.Bool(true)
		}
		reads, writes := warmIndex(&t.Table, x)
		global.WarmThroughput = &types.GlobalSecondaryIndexWarmThroughputDescription{
			ReadUnitsPerSecond: aws.Int64(reads), WriteUnitsPerSecond: aws.Int64(writes), Status: global.IndexStatus,
		}
		d.GlobalSecondaryIndexes = append(d.GlobalSecondaryIndexes, global)
	}
}

// warmIndex returns the WarmThroughput that an index reports.
func warmIndex(t *schema.Table, x *schema.Index) (reads, writes int64) {
	return warm(catalog.IndexCapacity(t, x))
}

// sortedProjection returns NonKeyAttributes as descriptions show them. It omits the duplicate and
// empty names that earlier releases stored, so that a description can be sent back as a request.
func sortedProjection(names []string) []string {
	sorted := slices.Compact(slices.Sorted(slices.Values(names)))
	if len(sorted) > 1 && sorted[0] == "" {
		return sorted[1:]
	}
	return sorted
}
