package tables

import (
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// describeDeletingIndex adds the GSI whose deletion is delayed. The table's record no longer has it.
func (ds *describer) describeDeletingIndex(d *tableDescription, t *catalog.Table) {
	x, ok := ds.indexDelay.Deleting(t)
	if !ok {
		return
	}
	withIndex := *t
	withIndex.Indexes = nil
	withIndex.AddIndex(x).ID = x.ID // this defines its keys again
	d.AttributeDefinitions = nil
	describeKeys(d, &withIndex.Table)
	ds.describeIndexes(d, &withIndex)
	shown := &d.GlobalSecondaryIndexes[len(d.GlobalSecondaryIndexes)-1]
	shown.IndexStatus, shown.WarmThroughput.Status, shown.Backfilling = types.IndexStatusDeleting, types.IndexStatusDeleting, nil
}
