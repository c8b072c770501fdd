package machine

import (
	"slices"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// configure adopts table settings unless the partition has newer ones.
func (a *applier) configure(s *command.Settings, res *command.Result) {
	now := a.meta.Settings
	if a.level >= command.VersionIndexCounts && now != nil && s.Epoch == now.Epoch && a.meta.Countable(a.level) {
		a.adoptProjections(s.Indexes)
		now = a.meta.Settings
	}
	if now != nil && s.Epoch == now.Epoch && now.ConflictLimit == 0 && s.ConflictLimit != 0 {
		// The limit was set below command.VersionConflictLimit, when settings could not carry it.
		now = new(*now)
		now.ConflictLimit = s.ConflictLimit
		a.meta.Settings = now
	}
	if now != nil && s.Epoch == now.Epoch && !now.Backfilled && s.Backfill.After(now.Backfill) {
		now = new(*now)
		now.Backfill = s.Backfill
		a.meta.Settings = now
	}
	if now != nil && (s.Epoch < now.Epoch || s.Epoch == now.Epoch && (now.Backfilled || !s.Backfilled)) {
		return
	}
	next := *s
	if now == nil || s.Epoch > now.Epoch {
		next.Backfilled = a.meta.Items == 0 || a.changesOnlyVectors(s) // an empty partition needs no backfill
	}
	next.Backfill = command.BackfillPosition{}
	if now != nil && !next.Backfilled && next.ContinuesBackfill(now) {
		next.Backfill = now.Backfill
	}
	if a.markReturning(&next); next.Backfilled {
		next.Indexes = slices.Clone(next.Indexes)
		for i := range next.Indexes {
			next.Indexes[i].Building = false
		}
	}
	a.meta.Settings = &next
	a.resetCounts()
	journal.ConfigureStream(&a.meta, next.Stream, a.millis)
	res.Applied = true
}

// adoptProjections adds the index projections, which settings of earlier cluster versions lack.
func (a *applier) adoptProjections(defs []index.Definition) {
	next := *a.meta.Settings
	next.Indexes = slices.Clone(next.Indexes)
	for i := range next.Indexes {
		x := &next.Indexes[i]
		if at := slices.IndexFunc(defs, func(d index.Definition) bool { return d.ID == x.ID }); at >= 0 {
			x.Local, x.ProjectsAll, x.Projected = defs[at].Local, defs[at].ProjectsAll, defs[at].Projected
		}
	}
	a.meta.Settings = &next
	a.resetCounts()
}

// advancesCount reports whether a command counts a page of index items: any Configure, unless it only
// stores the position of a backfill.
func advancesCount(encoded []byte) bool {
	if !isConfigure(encoded) {
		return false
	}
	c, err := command.Decode(encoded)
	return err != nil || !c.Settings.HasBackfillPosition()
}
