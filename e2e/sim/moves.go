package sim

import (
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// moveSampleInterval is the resolution of Record.FourVoters.
const moveSampleInterval = 50 * time.Millisecond

// timeMoves samples the multi-region cluster until ctx ends. For each peer move it returns the time
// from the promotion to the removal, as appended to the leader's log.
func (w *World) timeMoves(ctx context.Context) (spans []time.Duration) {
	began := map[cluster.GroupID]time.Time{}
	_ = w.Await(ctx, moveSampleInterval, func() bool {
		for id := range w.strongCatalog().Groups {
			peers := w.strongPeers(id)
			at := slices.IndexFunc(peers, (*group.Group).IsLeader)
			if at < 0 {
				continue
			}
			members, err := peers[at].Members()
			if err != nil {
				w.unexpected(err)
				return true
			}
			voters := slices.DeleteFunc(members, func(m group.Member) bool { return !m.Voter })
			since, open := began[id]
			switch four := len(voters) > strongRegions; {
			case four && !open:
				began[id] = time.Now()
			case !four && open:
				spans = append(spans, time.Since(since))
				delete(began, id)
			}
		}
		return false
	})
	return spans
}
