package regionrestore

import (
	"context"
	"errors"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
)

// backupPlansID takes the place of a table's ID for the backup plans.
const backupPlansID = "backup-plans"

// BackupPlans is those of a region.
type BackupPlans interface {
	// Save returns JSON, or nil if there are no plans.
	Save(context.Context) ([]byte, error)
	// Restore adds the saved plans whose names are free.
	Restore(ctx context.Context, saved []byte) (added []string, _ error)
}

// HandleBackupPlans includes the region's backup plans. Call it before the service is used.
func (s *Service) HandleBackupPlans(plans BackupPlans) { s.backupPlans = plans }

func backupPlansResource(state State, note string) Resource {
	return Resource{TableID: backupPlansID, Kind: "backup-plan", Name: "backup plans", State: state, Note: note}
}

func (p *Plan) addBackupPlans(list *archive.Resources, r Request) {
	switch {
	case list.BackupPlans == nil:
	case r.SkipResources:
		p.Resources = append(p.Resources, backupPlansResource(Skipped, "--skip-resources"))
	default:
		p.Resources = append(p.Resources, backupPlansResource(Pending, ""))
	}
}

func (s *Service) restoreBackupPlans(ctx context.Context, lost archive.Dir, list *archive.Resources) Resource {
	key := backupPlansID + "/" + lost.RegionID
	switch _, err := s.env.System.Get(ctx, restoredSpace, key); {
	case err == nil:
		return backupPlansResource(Skipped, "restored by an earlier run, and left as they are now")
	case !errors.Is(err, systable.ErrNotFound):
		return backupPlansResource(Failed, err.Error())
	case s.backupPlans == nil || list.BackupPlans == nil:
		return backupPlansResource(Failed, "they are no longer in the store, or this node cannot restore them")
	}
	added, err := s.backupPlans.Restore(ctx, list.BackupPlans)
	if err == nil {
		err = s.env.System.Put(ctx, restoredSpace, systable.Record{Key: key, Expires: s.env.Node().Now().Add(recordRetention)})
	}
	switch {
	case err != nil:
		return backupPlansResource(Failed, err.Error())
	case len(added) == 0:
		return backupPlansResource(Skipped, "this region has plans of their names")
	}
	return backupPlansResource(Restored, strings.Join(added, ", "))
}
