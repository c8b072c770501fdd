package model

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// restoredCopy is the model of a restore of the table as it is now: regional, and without TTL.
func (r *run) restoredCopy() *table {
	t := r.table
	return &table{
		name: r.drawName("restored"), kind: regional, keySchema: t.keySchema,
		indexes: slices.Clone(t.indexes), regions: []*local.Region{t.home()}, items: maps.Clone(t.items),
	}
}

// changeItems makes changes that a restore of the previous state must not show.
func (r *run) changeItems() {
	deleteItems(r)
	putItems(r)
}

// checkRestore compares a table that is being restored with its model, writes to it and deletes it.
func (r *run) checkRestore(restored *table) {
	r.using(restored, func() {
		r.awaitActive()
		r.checkTable()
		r.write(r.newItem())
		r.deleteTable()
	})
}

func restoreBackup(r *run) {
	r.fill(r.largeItem(r.longestKey(), maxItem))
	restored := r.restoredCopy()
	arn := r.ok(r.table.request("CreateBackup", object{"BackupName": r.drawName("backup")})).BackupDetails.BackupArn
	r.changeItems() // races with the backup's scan
	r.await("the backup", func() error {
		res, err := r.send(r.table.home().Nodes[0], request{"DescribeBackup", object{"BackupArn": arn}})
		if status := res.BackupDescription.BackupDetails.BackupStatus; err == nil && status != "AVAILABLE" {
			return fmt.Errorf("it is %s", status)
		}
		return err
	})
	r.failsAt(r.node(), request{"RestoreTableFromBackup", object{"BackupArn": arn, "TargetTableName": r.table.name}}, "TableAlreadyExistsException")
	r.ok(request{"RestoreTableFromBackup", object{"BackupArn": arn, "TargetTableName": restored.name}})
	r.checkRestore(restored)
	r.ok(request{"DeleteBackup", object{"BackupArn": arn}})
}

func (r *run) setPITR(enabled bool) {
	r.ok(r.table.request("UpdateContinuousBackups", object{"PointInTimeRecoverySpecification": object{"PointInTimeRecoveryEnabled": enabled}}))
}

// restoreToTime may leave PITR enabled, so that later actions run with the journal.
func restoreToTime(r *run) {
	r.setPITR(true)
	r.fill(r.largeItem(r.longestKey(), maxItem))
	r.changeItems()
	restored := r.restoredCopy()
	// The nodes share this machine's clock. No write may be close to the chosen second.
	const margin = 50 * time.Millisecond
	at := time.Now().Add(time.Second + margin).Truncate(time.Second)
	time.Sleep(time.Until(at.Add(margin)))
	r.changeItems()
	r.ok(request{"RestoreTableToPointInTime", object{"SourceTableName": r.table.name, "TargetTableName": restored.name, "RestoreDateTime": at.Unix()}})
	r.checkRestore(restored)
	if r.oneIn(3) {
		r.setPITR(false)
	}
}
