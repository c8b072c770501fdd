package feed

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const deletionFence = machine.FencePrefix + "deleted"

// ReplicaLinger lets requests end at a deleted replica of a strong table. Its partitions still serve
// other regions, so they cannot be fenced.
const ReplicaLinger = 5 * time.Second

// FenceDeleted stops the writes to a deleted table, including those from nodes with a stale catalog. No
// change follows the next Barrier. It fails if a partition has split since at was read.
func FenceDeleted(ctx context.Context, at hosted.Located) error {
	cmds := make([]router.TableCommand, len(at.Table.Partitions))
	for i, p := range at.Table.Partitions {
		change := command.ConsumerChange{Op: command.Register, Name: deletionFence}
		cmds[i] = router.TableCommand{Table: at.Table, Group: p.Group, Command: &command.Command{Kind: command.Consumer, Key: p.Lo, Consumer: change}}
	}
	for _, out := range at.Node.Router().ExecuteAll(ctx, cmds) {
		if out.Err != nil {
			return out.Err
		}
		if out.Result.Err != nil {
			return out.Result.Err
		}
	}
	return nil
}
