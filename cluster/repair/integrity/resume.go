package integrity

import (
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// A run of Verify can span several calls. Each node remembers its own scrub, and the node that serves the
// calls remembers the comparisons. Every call reports the findings since the run began, even repaired ones.

// rememberedRuns bounds state.ScrubbedFor.
const rememberedRuns = 16

// maxRunAge keeps old checks from passing for new ones. An older run starts over.
const maxRunAge = 7 * 24 * time.Hour

type verifyPosition struct {
	Run uint64 `json:"run"`
	// Verifier names the run to the nodes. A call without this position gets another, and so skips no scrub.
	Verifier uint64            `json:"verifier"`
	Began    time.Time         `json:"began"`
	Compared []cluster.GroupID `json:"compared,omitempty"`
}

// resume marks the groups that earlier calls of the run have compared.
func (v *verifier) resume(run uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if p := &v.state.Verifying; p.Run != run || v.began.Sub(p.Began).Abs() > maxRunAge {
		*p = verifyPosition{Run: run, Verifier: v.id, Began: v.began}
	} else {
		v.id, v.began, v.resumed = p.Verifier, p.Began, true
	}
	for _, id := range v.state.Verifying.Compared {
		if check := v.groups[id]; check != nil {
			check.compared = true
		}
	}
}

func (v *verifier) rememberComparison(id cluster.GroupID) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if p := &v.state.Verifying; p.Verifier == v.id {
		p.Compared = append(p.Compared, id)
	}
}

func (s *state) rememberScrub(runs []uint64) {
	all := append(s.ScrubbedFor, runs...)
	s.ScrubbedFor = all[max(0, len(all)-rememberedRuns):]
}

// scrubbedFor reports whether there are runs, and each has had its scrub.
func (c *Checker) scrubbedFor(runs []uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(runs) > 0 && containsRuns(c.state.ScrubbedFor, runs)
}

func containsRuns(list, runs []uint64) bool {
	return !slices.ContainsFunc(runs, func(id uint64) bool { return !slices.Contains(list, id) })
}
