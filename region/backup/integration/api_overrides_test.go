package integration

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

type (
	globalIndexes = []types.GlobalSecondaryIndex
	localIndexes  = []types.LocalSecondaryIndex
)

func units(reads, writes int64) *types.ProvisionedThroughput {
	return &types.ProvisionedThroughput{ReadCapacityUnits: &reads, WriteCapacityUnits: &writes}
}

func maxReads(n int64) *types.OnDemandThroughput {
	return &types.OnDemandThroughput{MaxReadRequestUnits: &n}
}

// ownerIndex returns an override with one changed copy of the source's GSI.
func ownerIndex(change func(*types.GlobalSecondaryIndex)) globalIndexes {
	x := byOwner("by-owner")
	change(&x)
	return globalIndexes{x}
}

// settingsOf summarizes what overrides can change.
func settingsOf(d *types.TableDescription) string {
	capacity := func(p *types.ProvisionedThroughputDescription, o *types.OnDemandThroughput) string {
		text := fmt.Sprintf("%d/%d", *p.ReadCapacityUnits, *p.WriteCapacityUnits)
		if o != nil {
			text += fmt.Sprintf(" max %d", aws.ToInt64(o.MaxReadRequestUnits))
		}
		return text
	}
	parts := []string{capacity(d.ProvisionedThroughput, d.OnDemandThroughput)}
	for _, x := range d.GlobalSecondaryIndexes {
		parts = append(parts, *x.IndexName+" "+capacity(x.ProvisionedThroughput, x.OnDemandThroughput))
	}
	for _, x := range d.LocalSecondaryIndexes {
		parts = append(parts, *x.IndexName)
	}
	if d.SSEDescription != nil {
		arn := *d.SSEDescription.KMSMasterKeyArn
		parts = append(parts, arn[strings.LastIndex(arn, ":")+1:])
	}
	return fmt.Sprintf("%s; %d attributes", strings.Join(parts, ", "), len(d.AttributeDefinitions))
}

const (
	provisioned = types.BillingModeProvisioned
	onDemand    = types.BillingModePayPerRequest
	noMatch     = "Index by-owner does not match a secondary index that existed in the source table"
)

// Each source table is named after its billing mode.
var overrideCases = []struct {
	source        types.BillingMode
	in            fromBackup
	want, refusal string
}{
	{source: provisioned, want: "5/6, by-owner 7/8, by-date; 4 attributes"},
	{source: provisioned, in: fromBackup{ProvisionedThroughputOverride: units(1, 2)}, want: "1/2, by-owner 7/8, by-date; 4 attributes"},
	{source: provisioned, in: fromBackup{BillingModeOverride: onDemand, OnDemandThroughputOverride: maxReads(9)}, want: "0/0 max 9, by-owner 0/0, by-date; 4 attributes"},
	{source: provisioned, in: fromBackup{GlobalSecondaryIndexOverride: globalIndexes{}}, want: "5/6, by-date; 3 attributes"},
	{source: provisioned, in: fromBackup{LocalSecondaryIndexOverride: localIndexes{}}, want: "5/6, by-owner 7/8; 3 attributes"},
	{source: onDemand, want: "0/0 max 50, by-owner 0/0 max 60, by-date, key/first; 4 attributes"},
	{
		source: onDemand, want: "0/0, by-owner 0/0 max 60, by-date; 4 attributes",
		in: fromBackup{OnDemandThroughputOverride: maxReads(-1), SSESpecificationOverride: &types.SSESpecification{Enabled: aws.Bool(false)}},
	},
	{source: onDemand, want: "1/2, owners 3/4, dates, key/second; 4 attributes", in: fromBackup{
		BillingModeOverride: provisioned, ProvisionedThroughputOverride: units(1, 2), LocalSecondaryIndexOverride: localIndexes{byDate("dates")},
		SSESpecificationOverride: &types.SSESpecification{Enabled: aws.Bool(true), KMSMasterKeyId: aws.String("second")},
		GlobalSecondaryIndexOverride: ownerIndex(func(x *types.GlobalSecondaryIndex) {
			x.IndexName, x.ProvisionedThroughput, x.Projection.NonKeyAttributes = aws.String("owners"), units(3, 4), []string{"b", "a"}
		}),
	}},

	{source: onDemand, in: fromBackup{ProvisionedThroughputOverride: units(1, 2)}, refusal: "Cannot override ProvisionedThroughput unless BillingMode is PROVISIONED"},
	{source: onDemand, in: fromBackup{BillingModeOverride: provisioned}, refusal: "Must override ProvisionedThroughput if BillingMode is overridden to PROVISIONED"},
	{source: onDemand, in: fromBackup{BillingModeOverride: provisioned, ProvisionedThroughputOverride: units(1, 2)}, refusal: "Must specify provisioned throughput for index by-owner"},
	{source: provisioned, in: fromBackup{GlobalSecondaryIndexOverride: globalIndexes{byOwner("owners")}}, refusal: "Must specify provisioned throughput for index owners"},
	{source: provisioned, in: fromBackup{OnDemandThroughputOverride: maxReads(9)}, refusal: "Cannot override MaxReadRequestUnits for OnDemandThroughput unless BillingModeOverride is PAY_PER_REQUEST"},
	{source: provisioned, in: fromBackup{ProvisionedThroughputOverride: units(0, 1)}, refusal: "provisionedThroughputOverride.readCapacityUnits"},
	{source: onDemand, in: fromBackup{OnDemandThroughputOverride: maxReads(0)}, refusal: "outside of valid range"},
	{source: onDemand, in: fromBackup{BillingModeOverride: "FREE"}, refusal: "billingModeOverride"},
	{source: onDemand, in: fromBackup{GlobalSecondaryIndexOverride: globalIndexes{byOwner("by-date")}}, refusal: "Duplicate index name: by-date"},
	{source: onDemand, refusal: noMatch, in: fromBackup{GlobalSecondaryIndexOverride: ownerIndex(func(x *types.GlobalSecondaryIndex) { x.KeySchema = keys("unknown") })}},
	{source: onDemand, refusal: noMatch, in: fromBackup{GlobalSecondaryIndexOverride: ownerIndex(func(x *types.GlobalSecondaryIndex) { x.KeySchema[0].KeyType = types.KeyTypeRange })}},
	{source: onDemand, refusal: noMatch, in: fromBackup{GlobalSecondaryIndexOverride: ownerIndex(func(x *types.GlobalSecondaryIndex) { x.Projection.NonKeyAttributes = []string{"a"} })}},
	{source: onDemand, refusal: noMatch, in: fromBackup{GlobalSecondaryIndexOverride: ownerIndex(func(x *types.GlobalSecondaryIndex) {
		local := byDate("")
		x.KeySchema, x.Projection = local.KeySchema, local.Projection
	})}},
}

func TestRestoreOverrides(t *testing.T) {
	pretendKeys := func(c *process.Config) { c.PretendKeys = true }
	runAPI(t, processtest.Options{Configure: pretendKeys}, func(t *testing.T, eu region) {
		eu.CreateTable(string(provisioned), withIndexes, func(in *dynamodb.CreateTableInput) {
			in.BillingMode, in.ProvisionedThroughput, in.GlobalSecondaryIndexes[0].ProvisionedThroughput = provisioned, units(5, 6), units(7, 8)
		})
		eu.CreateTable(string(onDemand), withIndexes, func(in *dynamodb.CreateTableInput) {
			in.OnDemandThroughput, in.GlobalSecondaryIndexes[0].OnDemandThroughput = maxReads(50), maxReads(60)
			in.SSESpecification = &types.SSESpecification{Enabled: aws.Bool(true), KMSMasterKeyId: aws.String("first")}
		})
		arns := map[types.BillingMode]string{}
		for _, source := range []types.BillingMode{provisioned, onDemand} {
			eu.Put(string(source), order(0))
			eu.enablePITR(string(source))
			arns[source] = eu.backUp(string(source))
		}
		for i, c := range overrideCases {
			backupTarget, timeTarget := fmt.Sprint("backup-", i), fmt.Sprint("time-", i)
			for target, err := range map[string]error{
				backupTarget: eu.startRestore(arns[c.source], backupTarget, c.in),
				timeTarget:   eu.startRecovery(timeTarget, withOverrides(latestOf(string(c.source)), c.in)),
			} {
				if c.refusal != "" {
					wantError(t, err, "Validation", c.refusal)
					if eu.Record(target) != nil {
						t.Errorf("%s exists after a refusal", target)
					}
					continue
				}
				must.Succeed(t, err)
				eu.AwaitActive(target)
				d := eu.describe(target)
				if got := settingsOf(d); got != c.want {
					t.Errorf("%s: got %q, want %q", target, got, c.want)
				}
				for _, x := range d.GlobalSecondaryIndexes {
					if eu.count(target, *x.IndexName, "owner", "anna") != 1 {
						t.Errorf("%s: index %s lacks the item", target, *x.IndexName)
					}
				}
			}
		}
	})
}

func withOverrides(in toPointInTime, o fromBackup) toPointInTime {
	in.BillingModeOverride, in.SSESpecificationOverride = o.BillingModeOverride, o.SSESpecificationOverride
	in.ProvisionedThroughputOverride, in.OnDemandThroughputOverride = o.ProvisionedThroughputOverride, o.OnDemandThroughputOverride
	in.GlobalSecondaryIndexOverride, in.LocalSecondaryIndexOverride = o.GlobalSecondaryIndexOverride, o.LocalSecondaryIndexOverride
	return in
}
