package lifecycle

import (
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage/command"
)

// followMergeTags updates Merge in a record that is about to be written, and that had the given epoch
// before. It advances the epoch only if nothing else has, because a skipped epoch causes a backfill.
func followMergeTags(s *catalog.State, t *catalog.Table, epoch uint64) {
	if merge := t.TaggedMerge(); merge != t.Merge {
		t.Merge, t.Epoch = merge, max(t.Epoch, epoch+1)
	}
}

// sendSettings gives the partitions of a table their settings, and reports whether all have them. It is
// for those that no read reveals and that the first write needs: attribute-level merge, and which vectors
// are valid. The record does not say whether a deleted index was a vector index.
func (tm *Manager) sendSettings(ctx context.Context, table *catalog.Table) bool {
	vectors := int(table.LastIndex) > len(table.Indexes)
	if !table.Merge.Enabled && !vectors {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, tm.probing().within)
	defer cancel()
	settings, _ := table.Settings()
	cmds := make([]router.TableCommand, len(table.Partitions))
	for i, p := range table.Partitions {
		cmds[i] = router.TableCommand{Table: table, Group: p.Group, Command: &command.Command{Kind: command.Configure, Key: p.Lo, Settings: settings}}
	}
	return !slices.ContainsFunc(tm.opts.Router.ExecuteAll(ctx, cmds), func(out router.Outcome) bool {
		return out.Err != nil || out.Result.Err != nil
	})
}
