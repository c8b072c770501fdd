package backup

import (
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/plans"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// Feature is backups, PITR and restores. It exports the *archiver.Service, the *restore.Service and the *plans.Service.
func Feature(env *service.Env) (service.Service, error) {
	backups := archiver.New(*env, service.Use[*archive.Archive](env))
	backups.SetRemoteLookup(env.Replicator.Tables().PresenceIn)
	restores := restore.New(*env, backups)
	planner := plans.New(env, backups)
	api := &API{
		tables: service.Use[*tables.Control](env), backups: backups, restores: restores, plans: planner,
		hasStore: backups.Archive() != nil, existsIn: env.Replicator.Tables().ExistsIn,
	}
	return service.Service{
		Operations: api.Operations(),
		Run:        backups.Run,
		Status: service.NewSection("pitr", backups.Stats, func(reports map[cluster.NodeID][]status.PITRStatus) []status.PITRStatus {
			return pitrStatus(env.Node().Catalog().State(), reports)
		}),
		CatchUp:  backups.CatchUp,
		HandOver: backups.HandOver,
		Exports:  []any{backups, restores, planner},
	}, nil
}

// PlansFeature carries out the backup plans. It follows Feature.
func PlansFeature(env *service.Env) (service.Service, error) {
	s := service.Use[*plans.Service](env)
	return service.Service{Run: s.Run, Routes: s.Routes(), Problems: s.Problems}, nil
}

// HealthFeature adds the verification and cleanup of the archive to the status. It follows Feature.
func HealthFeature(env *service.Env) (service.Service, error) {
	merge := func(reports map[cluster.NodeID]*status.ArchiveHealth) (worst *status.ArchiveHealth) {
		for _, h := range reports { // several only while the catalog's leader changes
			if worst == nil || h.Degraded() {
				worst = h
			}
		}
		return worst
	}
	return service.Service{Status: service.NewSection("archive", service.Use[*archiver.Service](env).Health, merge)}, nil
}

// pitrStatus lists every table with PITR, and the deleted ones that are still being archived.
// Archived is zero for a table that no node reports.
func pitrStatus(state *catalog.State, reports map[cluster.NodeID][]status.PITRStatus) (all []status.PITRStatus) {
	newest := map[string]status.PITRStatus{}
	for _, r := range reports {
		for _, stats := range r {
			if !stats.Archived.Before(newest[stats.Table].Archived) {
				newest[stats.Table] = stats
			}
		}
	}
	for name, t := range state.Tables {
		if t.PITR != nil {
			stats := newest[name]
			stats.Table, stats.Days = name, t.PITR.Days
			newest[name] = stats
		}
	}
	for _, name := range slices.Sorted(maps.Keys(newest)) {
		all = append(all, newest[name])
	}
	return all
}
