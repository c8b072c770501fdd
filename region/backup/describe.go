package backup

import (
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/region/backup/archiver"
)

func (a *API) details(b *archiver.Backup) *types.BackupDetails {
	d := &types.BackupDetails{
		BackupArn:              aws.String(a.backupARN(a.refOf(b))),
		BackupName:             aws.String(b.Name),
		BackupStatus:           types.BackupStatus(b.Status),
		BackupType:             types.BackupType(b.Type),
		BackupCreationDateTime: aws.Time(b.Created),
		BackupSizeBytes:        aws.Int64(b.Bytes),
	}
	if b.Damage != "" {
		d.BackupStatus = types.BackupStatusDeleted // DynamoDB has no other status for a backup that cannot be restored
	}
	if !b.Expires.IsZero() {
		d.BackupExpiryDateTime = aws.Time(b.Expires)
	}
	return d
}

func (a *API) summary(b *archiver.Backup) types.BackupSummary {
	d := a.details(b)
	return types.BackupSummary{
		BackupArn:              d.BackupArn,
		BackupName:             d.BackupName,
		BackupStatus:           d.BackupStatus,
		BackupType:             d.BackupType,
		BackupCreationDateTime: d.BackupCreationDateTime,
		BackupExpiryDateTime:   d.BackupExpiryDateTime,
		BackupSizeBytes:        d.BackupSizeBytes,
		TableArn:               aws.String(a.tables.TableARN(b.Table.Name)),
		TableId:                aws.String(b.Table.ID),
		TableName:              aws.String(b.Table.ShortName()),
	}
}

func (a *API) describe(b *archiver.Backup) *types.BackupDescription {
	table := a.tables.DescribeSchema(&b.Table)
	features := featuresOf(table)
	if b.Table.Expires != "" {
		features.TimeToLiveDescription = &types.TimeToLiveDescription{
			TimeToLiveStatus: types.TimeToLiveStatusEnabled,
			AttributeName:    aws.String(b.Table.Expires),
		}
	}
	return &types.BackupDescription{
		BackupDetails:             a.details(b),
		SourceTableFeatureDetails: features,
		SourceTableDetails: &types.SourceTableDetails{
			TableName:             table.TableName,
			TableArn:              table.TableArn,
			TableId:               table.TableId,
			TableCreationDateTime: table.CreationDateTime,
			KeySchema:             table.KeySchema,
			BillingMode:           types.BillingMode(b.Table.BillingMode),
			ProvisionedThroughput: unitsOf(table.ProvisionedThroughput),
			OnDemandThroughput:    table.OnDemandThroughput,
			ItemCount:             aws.Int64(b.Items),
			TableSizeBytes:        aws.Int64(b.Bytes),
		},
	}
}

func featuresOf(table *types.TableDescription) *types.SourceTableFeatureDetails {
	f := &types.SourceTableFeatureDetails{SSEDescription: table.SSEDescription, StreamDescription: table.StreamSpecification}
	for _, x := range table.LocalSecondaryIndexes {
		f.LocalSecondaryIndexes = append(f.LocalSecondaryIndexes, types.LocalSecondaryIndexInfo{
			IndexName: x.IndexName, KeySchema: x.KeySchema, Projection: x.Projection,
		})
	}
	for _, x := range table.GlobalSecondaryIndexes {
		f.GlobalSecondaryIndexes = append(f.GlobalSecondaryIndexes, types.GlobalSecondaryIndexInfo{
			IndexName: x.IndexName, KeySchema: x.KeySchema, Projection: x.Projection,
			ProvisionedThroughput: unitsOf(x.ProvisionedThroughput), OnDemandThroughput: x.OnDemandThroughput,
		})
	}
	for _, x := range table.VectorIndexes {
		f.VectorIndexes = append(f.VectorIndexes, types.VectorIndexInfo{
			IndexName: x.IndexName, VectorAttribute: x.VectorAttribute, Dimensions: x.Dimensions, DistanceFunction: x.DistanceFunction,
			SearchSchema: x.SearchSchema, Projection: x.Projection,
		})
	}
	return f
}

func unitsOf(p *types.ProvisionedThroughputDescription) *types.ProvisionedThroughput {
	return &types.ProvisionedThroughput{ReadCapacityUnits: p.ReadCapacityUnits, WriteCapacityUnits: p.WriteCapacityUnits}
}
