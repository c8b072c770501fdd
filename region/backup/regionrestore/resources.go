package regionrestore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
)

const (
	// ResourcesPath is the route of RestoreResources.
	ResourcesPath = "/restore/resources"
	// restoredSpace has an empty record for each restored resource, so that a later run does not undo
	// an operator's changes.
	restoredSpace = "region-restore-resources"
	// resourceBatch is the number of tables in one request.
	resourceBatch = 100
)

// Resource is the outcome for a resource of the lost region.
type Resource struct {
	Table string `json:"table"`
	// TableID is the lost table's.
	TableID string `json:"tableId"`
	Kind    string `json:"kind"`
	Name    string `json:"name"`
	State   State  `json:"state"`
	// Note says how to enable the resource, or why it is not restored.
	Note string `json:"note,omitempty"`
}

// readResources returns the lost region's list, or nil, and what the operator should know about it.
func (s *Service) readResources(ctx context.Context, lost archive.Dir, last archive.Time) (_ *archive.Resources, warnings []string, _ error) {
	list, err := s.archive.ReadResources(ctx, lost)
	switch {
	case errors.Is(err, archive.ErrNotFound):
		return nil, []string{"the store has no list of the region's tables and resources, as before cluster version 9. " + unknownResources}, nil
	case err != nil:
		return nil, nil, err
	case last-list.Time > 2*rewriteInterval.Milliseconds():
		warnings = append(warnings, fmt.Sprintf("the list of tables and resources was last updated at %s; later changes are missing", formatTime(list.Time)))
	}
	if list.Unauthenticated {
		warnings = append(warnings, "the list of tables and resources is not encrypted, so anyone with access to the store could have written it")
	}
	return list, warnings, nil
}

const unknownResources = "Any triggers, Kinesis destinations, integrations, auto scaling and Contributor Insights are neither restored nor listed"

// addUnarchived adds the tables that the lost region had, but its archive lacks.
func (p *Plan) addUnarchived(state *catalog.State, list *archive.Resources, entries []archive.Entry, r Request) {
	missing := maps.Clone(list.Tables)
	for _, e := range entries {
		delete(missing, e.Dir.TableID)
	}
	for id, lost := range missing {
		// A selected table is missing here if only a deleted one of its name has a backup.
		if len(r.Tables) > 0 && !(lost.PITR && slices.Contains(r.Tables, lost.Name)) {
			continue
		}
		t := Table{Name: lost.Name, ID: id, Status: Status{State: Skipped, Reason: "it had neither PITR nor a backup"}}
		if t.Absent = !r.Time.IsZero() && lost.Created > r.Time.UnixMilli(); t.Absent {
			t.Reason = "created after " + formatTime(r.Time.UnixMilli())
		} else if replicated(state.Tables[t.Name]) {
			t.Reason = replicatedReason
		} else if lost.PITR {
			t.State, t.Reason = Failed, "it had PITR, but the store has no manifest of it"
		}
		p.Tables = append(p.Tables, t)
	}
	slices.SortStableFunc(p.Tables, func(a, b Table) int { return strings.Compare(a.Name, b.Name) })
}

func (p *Plan) addResources(list *archive.Resources, r Request) {
	for _, t := range p.Tables {
		lost, listed := list.Tables[t.ID]
		if !listed && t.State == Pending {
			p.Warnings = append(p.Warnings, fmt.Sprintf("table %s is not in the region's last list of tables. %s", t.Name, unknownResources))
		}
		for _, stored := range lost.Resources {
			resource := Resource{Table: lost.Name, TableID: t.ID, Kind: stored.Kind, Name: stored.Name, State: Pending}
			if r.SkipResources {
				resource.State, resource.Note = Skipped, "--skip-resources"
			} else if targetName(lost.Name, r.TargetTable) != lost.Name {
				resource.State, resource.Note = Skipped, "the table is restored under another name"
			}
			p.Resources = append(p.Resources, resource)
		}
	}
}

// RestoreResources implements Region.
func (s *Service) RestoreResources(ctx context.Context, lost archive.Dir, tableIDs []string) (results []Resource, _ error) {
	state, err := s.state(ctx)
	if err != nil {
		return nil, err
	}
	list, err := s.archive.ReadResources(ctx, lost)
	if err != nil {
		return nil, final(err)
	}
	for _, lost.TableID = range tableIDs {
		if lost.TableID == identitiesID {
			results = append(results, s.restoreIdentities(ctx, list))
			continue
		}
		if lost.TableID == backupPlansID {
			results = append(results, s.restoreBackupPlans(ctx, lost, list))
			continue
		}
		table := list.Tables[lost.TableID]
		t := state.Tables[table.Name]
		back, err := s.succeeds(ctx, t, lost)
		if err != nil {
			return nil, err
		}
		for _, stored := range table.Resources {
			r := Resource{Table: table.Name, TableID: lost.TableID, Kind: stored.Kind, Name: stored.Name, State: Skipped, Note: "its table was not restored"}
			if back {
				if r.State, r.Note, err = s.restoreResource(ctx, t, stored); err != nil {
					r.State, r.Note = Failed, err.Error()
				}
			}
			results = append(results, r)
		}
	}
	return results, ctx.Err()
}

// succeeds reports whether t is a restore of a lost table, or the replica that replication recreated for it.
func (s *Service) succeeds(ctx context.Context, t *catalog.Table, lost archive.Dir) (bool, error) {
	if t == nil {
		return false, nil
	}
	ours, status, err := s.inspect(ctx, t, Source{Dir: lost})
	return ours || status.State == Skipped && lost.Region == s.env.Region && lost.RegionID != s.backups.RegionDir().RegionID, err
}

func (s *Service) restoreResource(ctx context.Context, t *catalog.Table, r archive.Resource) (State, string, error) {
	key := fmt.Sprintf("%s/%x", t.ID, sha256.Sum256([]byte(r.Kind+"/"+r.Name)))
	if _, err := s.env.System.Get(ctx, restoredSpace, key); !errors.Is(err, systable.ErrNotFound) {
		return Skipped, "restored by an earlier run, and left as it is now", err
	}
	i := slices.IndexFunc(s.kinds, func(k Kind) bool { return k.Name == r.Kind })
	switch {
	case i < 0:
		return Failed, "this release does not know its kind", nil
	case t.Status == catalog.Creating || t.Status == catalog.Deleting:
		return Failed, "run the command again once its table is ACTIVE", nil
	}
	state, note, err := s.kinds[i].Restore(ctx, t, r.Spec)
	if err == nil && state != Skipped {
		err = s.env.System.Put(ctx, restoredSpace, systable.Record{Key: key, Expires: s.env.Node().Now().Add(recordRetention)})
	}
	return state, note, err
}

// runResources replaces the plan's pending resources with their outcomes.
func runResources(ctx context.Context, region Region, p *Plan) error {
	var tableIDs []string
	for _, r := range p.Resources {
		if r.State == Pending {
			tableIDs = append(tableIDs, r.TableID)
		}
	}
	for batch := range slices.Chunk(slices.Compact(tableIDs), resourceBatch) {
		results, err := region.RestoreResources(ctx, archive.Dir{Region: p.Region, RegionID: p.RegionID}, batch)
		if err != nil {
			return fmt.Errorf("restore the tables' resources: %w", err)
		}
		p.Resources = append(slices.DeleteFunc(p.Resources, func(r Resource) bool { return slices.Contains(batch, r.TableID) }), results...)
	}
	return nil
}
