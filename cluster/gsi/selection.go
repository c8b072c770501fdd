package gsi

import (
	"context"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// selectAttributes tells the source's journal which attributes the index reads, so that it leaves out the others, and
// the writes that change none. The sink does this, because its consumer may be older than the cluster version that
// allows it. A failure costs only speed, and the next batch tries again.
func (k *sink) selectAttributes(ctx context.Context, x partitionedIndex, head *journal.State) {
	c := head.Consumer(k.node.Region(), x.consumer())
	if c == nil || len(c.Attributes) > 0 || head.Retired() || k.node.Level() < command.VersionJournalAttributes {
		return
	}
	req := command.JournalRequest{Op: command.JournalSetAttributes, Region: c.Region, Name: c.Name, Attributes: k.definition.Attributes()}
	if req.CheckAttributes() != nil { // the index reads all attributes, or too many
		return
	}
	res, err := k.node.GroupClient(k.source.Group).Execute(ctx, &command.Command{Kind: command.Journal, Journal: &req})
	if err == nil && res.Err != nil {
		err = res.Err
	}
	if err != nil {
		k.opts.Logger.Debug("failed to limit the journal to the attributes of an index; will retry", "group", k.source.Group, "error", err)
	}
}
