package tables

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
	if merge := t.TaggedMerge(s.Region.Level); merge != t.Merge {
		t.Merge, t.Epoch = merge, max(t.Epoch, epoch+1)
	}
}

// mergeConfigured gives the partitions of a table that merges attributes their settings, and reports
// whether all have them. No read reveals this setting, and a new replica needs it for its first write.
func (tm *Manager) mergeConfigured(ctx context.Context, table *catalog.Table) bool {
	if !table.Merge.Enabled {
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
