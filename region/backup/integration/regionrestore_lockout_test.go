package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestOperatorRestoresABackupWhosePolicyDeniesEveryone(t *testing.T) {
	credentials := filepath.Join(t.TempDir(), "credentials")
	must.Succeed(t, os.WriteFile(credentials, []byte("[admin]\naws_access_key_id = key\naws_secret_access_key = secret\n"), 0o600))
	o := processtest.Options{Configure: func(c *process.Config) { c.Credentials = credentials }}
	processtest.Run(t, o, func(t *testing.T, deployment *processtest.Deployment) {
		d, ctx := &disaster{Deployment: deployment, t: t, Node: deployment.At("eu"), region: "eu"}, t.Context()
		d.fill("orders", 3)
		d.enablePITR("orders")
		must.Get(d.Client.PutResourcePolicy(ctx, &dynamodb.PutResourcePolicyInput{ResourceArn: d.arn("orders"), Policy: deny("Scan", *d.arn("orders"))}))
		d.backUp("orders")
		_, err := d.Client.ExportTableToPointInTime(ctx, &dynamodb.ExportTableToPointInTimeInput{TableArn: d.arn("orders"), S3Bucket: new("bucket")})
		if err == nil || !strings.Contains(err.Error(), "explicit deny in a resource-based policy") {
			t.Errorf("the export: %v", err)
		}
		must.Get(d.Client.DeleteResourcePolicy(ctx, &dynamodb.DeleteResourcePolicyInput{ResourceArn: d.arn("orders")}))
		arn := must.Get(d.Client.ListBackups(ctx, &dynamodb.ListBackupsInput{})).BackupSummaries[0].BackupArn
		_, err = d.Client.RestoreTableFromBackup(ctx, &dynamodb.RestoreTableFromBackupInput{BackupArn: arn, TargetTableName: new("copy")})
		if err == nil || !strings.Contains(err.Error(), "roundtable backup restore --archive") {
			t.Errorf("the restore: %v", err)
		}

		name := "backup-" + (*arn)[strings.LastIndexByte(*arn, '/')+1:]
		d.restore(regionrestore.Request{Archive: name, TargetTable: "copy", SkipPolicies: true}, "copy:RESTORED")
		if n := must.Get(d.Client.Scan(ctx, &dynamodb.ScanInput{TableName: new("copy")})).Count; n != 3 {
			t.Errorf("the copy has %d items", n)
		}
	})
}
