package tables

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// globalTableVersion is the version of global tables that the API shows.
const globalTableVersion = "2019.11.21"

// tableDescription is the SDK's with a member that the SDK does not have yet.
type tableDescription struct {
	types.TableDescription
	// TableThroughputModeSummary says what BillingModeSummary says.
	TableThroughputModeSummary *tableThroughputModeSummary
}

type tableThroughputModeSummary struct {
	LastUpdateToPayPerRequestDateTime *time.Time
	TableThroughputMode               types.BillingMode
}

// tableOutput is what the operations answer with that change a table.
type tableOutput struct{ TableDescription *tableDescription }

// describer turns the record of a table into what the API shows of it.
type describer struct {
	region, account string
	encryption      *encryption
	// The rest is as in Options.
	tableSize   func(t *catalog.Table) (items, bytes int64)
	indexSize   func(t *catalog.Table, id uint16) (items, bytes int64)
	vectorSizes func(ctx context.Context, t *catalog.Table) (map[uint16]router.VectorIndexSize, error)
	replicas    Replicas
	unions      Unions
	indexDelay  *IndexDelay
	log         *slog.Logger
	now         func() time.Time
}

// describe is what the API shows of a table.
func (ds *describer) describe(t *catalog.Table) *tableDescription {
	items, bytes := ds.tableSize(t)
	d := &tableDescription{TableDescription: types.TableDescription{
		TableName:                 aws.String(t.ShortName()),
		TableArn:                  aws.String(ds.arn(t.Name)),
		TableId:                   aws.String(t.ID),
		TableStatus:               types.TableStatus(t.Status),
		CreationDateTime:          aws.Time(time.UnixMilli(t.CreatedMillis)),
		DeletionProtectionEnabled: aws.Bool(t.DeletionProtection),
		ItemCount:                 aws.Int64(items),
		TableSizeBytes:            aws.Int64(bytes),
	}}
	if t.AwaitsOnlyVectorIndex(ds.region) {
		d.TableStatus = types.TableStatusActive
	}
	if ds.leaving(t) {
		d.TableStatus = types.TableStatusDeleting
	}
	describeKeys(d, &t.Table)
	describeThroughput(d, &t.Table, ds.now())
	if t.TableClass != "" {
		d.TableClassSummary = &types.TableClassSummary{TableClass: types.TableClass(t.TableClass), LastUpdateDateTime: moment(t.TableClassMillis)}
	}
	d.SSEDescription = ds.encryption.encryptionOf(&t.Table)
	ds.describeIndexes(d, t)
	ds.describeDeletingIndex(d, t)
	ds.describeVectorIndexes(d, t)
	ds.describeStream(d, t)
	ds.describeReplicas(d, t)
	ds.describeStrong(d, t)
	describeRestoring(d, t)
	return d
}

// leaving reports whether this region's replica of a table is being deleted:
// it is drained, and the other regions are told, first.
func (ds *describer) leaving(t *catalog.Table) bool {
	if t.Global == nil {
		return false
	}
	self, known := t.Global.Members[ds.region]
	return known && (!self.Present || self.Drain.Started)
}

func describeKeys(d *tableDescription, t *schema.Table) {
	byName := func(a, b schema.KeyAttribute) int { return strings.Compare(a.Name, b.Name) }
	for _, attr := range slices.SortedFunc(slices.Values(t.Attributes), byName) {
		d.AttributeDefinitions = append(d.AttributeDefinitions, types.AttributeDefinition{
			AttributeName: aws.String(attr.Name),
			AttributeType: types.ScalarAttributeType(attr.Kind.String()),
		})
	}
	d.KeySchema = []types.KeySchemaElement{{AttributeName: aws.String(t.Partition.Name), KeyType: types.KeyTypeHash}}
	if t.Sort != nil {
		d.KeySchema = append(d.KeySchema, types.KeySchemaElement{AttributeName: aws.String(t.Sort.Name), KeyType: types.KeyTypeRange})
	}
}

func describeProvisioned(t *schema.Table, now time.Time) *types.ProvisionedThroughputDescription {
	return &types.ProvisionedThroughputDescription{
		LastIncreaseDateTime:   moment(t.Billing.IncreaseMillis),
		LastDecreaseDateTime:   moment(t.Billing.DecreaseMillis),
		NumberOfDecreasesToday: aws.Int64(catalog.DecreasesToday(t, now)),
		ReadCapacityUnits:      aws.Int64(t.ReadUnits),
		WriteCapacityUnits:     aws.Int64(t.WriteUnits),
	}
}

func describeThroughput(d *tableDescription, t *schema.Table, now time.Time) {
	d.ProvisionedThroughput = describeProvisioned(t, now)
	reads, writes := warm(t)
	d.WarmThroughput = &types.TableWarmThroughputDescription{
		ReadUnitsPerSecond: aws.Int64(reads), WriteUnitsPerSecond: aws.Int64(writes), Status: types.TableStatusActive,
	}
	if t.BillingMode == schema.PayPerRequest && (t.MaxReadUnits != 0 || t.MaxWriteUnits != 0) {
		d.OnDemandThroughput = &types.OnDemandThroughput{
			MaxReadRequestUnits: orUnits(nil, t.MaxReadUnits), MaxWriteRequestUnits: orUnits(nil, t.MaxWriteUnits),
		}
	}
	// A table that was never on-demand shows nothing of its billing.
	if since := payPerRequestSince(t); since != 0 {
		mode := types.BillingMode(t.BillingMode)
		d.BillingModeSummary = &types.BillingModeSummary{BillingMode: mode, LastUpdateToPayPerRequestDateTime: moment(since)}
		d.TableThroughputModeSummary = &tableThroughputModeSummary{TableThroughputMode: mode, LastUpdateToPayPerRequestDateTime: moment(since)}
	}
}

// moment is a time as answers have it, nil for none.
func moment(millis int64) *time.Time {
	if millis == 0 {
		return nil
	}
	return aws.Time(time.UnixMilli(millis))
}

// arn is a table's Amazon Resource Name.
func (ds *describer) arn(table string) string { return ds.arnIn(ds.region, table) }

func (ds *describer) arnIn(region, table string) string {
	return arn.Table(region, ds.account, table)
}
