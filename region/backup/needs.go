package backup

import (
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
)

// targetActions are the permissions that DynamoDB requires on the target table of a restore.
var targetActions = []string{"Scan", "Query", "GetItem", "PutItem", "UpdateItem", "DeleteItem", "BatchWriteItem"}

func (a *API) onTable(in *dynamodb.DescribeContinuousBackupsInput) ([]access.Need, error) {
	table, err := a.tables.TableName(in.TableName)
	return []access.Need{{Resource: "table/" + table}}, err
}

func (a *API) onBackup(in *dynamodb.DescribeBackupInput) ([]access.Need, error) {
	ref, err := a.parseBackupARN(in.BackupArn, "backupArn")
	return []access.Need{needOn(ref)}, err
}

// needOn is the operation's action on a backup, or on a table if ref has no ID.
func needOn(ref archiver.Ref) access.Need {
	need := access.Need{Resource: "table/" + ref.Table, Region: ref.Region}
	if ref.ID != "" {
		need.Resource += "/backup/" + ref.ID
	}
	return need
}

func restoreNeeds[In any](parse func(*In) (*restoreRequest, error)) access.Permissions {
	return access.Decoded(func(in *In) ([]access.Need, error) {
		r, err := parse(in)
		if err != nil {
			return nil, err
		}
		// A table that still has the name is not the one to be created.
		target, untagged := "table/"+r.target, access.KnownTags(nil)
		// AWS's example policies allow the restore action on the source only.
		needs := []access.Need{needOn(r.source), {Resource: target, DenyOnly: true, Related: true, ResourceTags: untagged}}
		for _, itemAction := range targetActions {
			needs = append(needs, access.Need{Action: itemAction, Resource: target, ResourceTags: untagged})
		}
		return needs, nil
	})
}
