package archiver

import (
	"cmp"
	"context"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/systable"
)

// ShortenDays sets the length of a day, and makes cleanup frequent, until the end of a test.
func ShortenDays(t *testing.T, d time.Duration) {
	set(t, &day, d)
	set(t, &settleTime, 3*time.Second)
	set(t, &sweepInterval, 2*time.Second)
	set(t, &collectInterval, 10*time.Second)
}

// VerifyEvery sets all intervals of verification, until the end of a test.
func VerifyEvery(t *testing.T, d time.Duration) {
	set(t, &verifyDelay, d)
	set(t, &verifyInterval, d)
	set(t, &recheckInterval, d)
}

// RecheckEvery is like VerifyEvery, but an intact directory still has one pass a day.
func RecheckEvery(t *testing.T, d time.Duration) {
	set(t, &verifyDelay, d)
	set(t, &recheckInterval, d)
}

// Suspect reports a backup's manifest to the verifier, as a reader does that cannot open it.
func (s *Service) Suspect(ctx context.Context, b *Backup) error {
	record, err := s.verifier.backups.get(ctx, b.ID)
	if err == nil {
		s.verifier.suspect(ctx, record.Dir, "")
	}
	return err
}

// LimitStep sets the work between two checkpoints of verification, until the end of a test.
func LimitStep(t *testing.T, cost int64) { set(t, &verifyStepCost, cost) }

// LimitMemberBackups sets the number of a member account's on-demand backups, until the end of a test.
func LimitMemberBackups(t *testing.T, n int) { set(t, &maxMemberBackups, n) }

// LimitBacklog sets the size at which a journal overflows, until the end of a test.
func LimitBacklog(t *testing.T, size int64) { set(t, &maxBacklogBytes, size) }

// Records lists the service's records in the system table.
func (s *Service) Records(ctx context.Context) (keys []string) {
	sp := newSpaces(s.env.System)
	for _, space := range []string{sp.backups.space, sp.summaries.space, sp.reviews.space, sp.pins.space, sp.handovers.space, sp.handoverParts.space, sp.sources.space, sp.conflicts.space} {
		for rec, err := range s.env.System.All(ctx, space, systable.Range{}) {
			if err != nil {
				return []string{err.Error()}
			}
			keys = append(keys, space+"/"+rec.Key)
		}
	}
	return keys
}

// Uploaded is a capture's state in one set of partitions.
type Uploaded = uploaded

// SaveAndLoadHandover stores the first handover of a table's PITR capture, and reads it back.
func (s *Service) SaveAndLoadHandover(ctx context.Context, t *catalog.Table, u Uploaded) ([]Uploaded, error) {
	c := capture{Dir: s.pitrDir(t)}
	if err := s.captures.saveHandover(ctx, c, 0, u); err != nil {
		return nil, err
	}
	return s.captures.formerPartitions(ctx, c, &sinkState{Moves: 1}, nil)
}

// RegisterLate sends the registration of a table's first handover, as if it had been delayed.
func (s *Service) RegisterLate(ctx context.Context, cuttingOver *catalog.Table, to hosted.Located) error {
	state := sinkState{Moves: 1, CutOver: pendingCutOver(cuttingOver)}
	_, err := s.captures.registerAt(ctx, to, capture{Dir: s.pitrDir(cuttingOver)}, state, feed.Registration{})
	return err
}

func set[T any](t *testing.T, variable *T, value T) {
	old := *variable
	*variable = value
	t.Cleanup(func() { *variable = old })
}

// Override returns the object that an operator can create instead of calling ConfirmMove.
func (s *Service) Override(ctx context.Context) string {
	own, _ := s.location.ownLocation(ctx)
	writer, _ := s.owner.conflicts.get(ctx, conflictKey)
	present, _ := s.presence.presence.get(ctx, presenceKey)
	return "_roundtable/archive/overrides/" + cmp.Or(own.Override, cmp.Or(writer, new(conflict)).Override, cmp.Or(present, new(presence)).Override)
}

// RecordLocationsAsBefore rewrites the locations as a release without branches does.
func (s *Service) RecordLocationsAsBefore(ctx context.Context) error {
	return s.location.updateLocations(ctx, func(all locations) {
		for id, l := range all {
			l.Branches = false
			all[id] = l
		}
	})
}
