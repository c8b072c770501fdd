package integrity

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

func TestResumedRunRetriesAScrubUnlessItMetDamage(t *testing.T) {
	for name, tt := range map[string]struct {
		state          finding.RepairState
		known, retries bool
	}{
		"repaired before this call": {finding.Repaired, true, true},
		"repaired during this call": {finding.Repaired, false, false},
		"not repaired":              {finding.Blocked, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				findings := []finding.Finding{{Time: time.Now(), Kind: finding.DamagedFile, State: tt.state, Node: "a"}}
				tr := transport.New(transport.Options{Self: "a"})
				defer tr.Close()
				incomplete := "interrupted" // only the first scrub
				tr.Handle(transport.Integrity, func(_ cluster.NodeID, _ cluster.GroupID, _ []byte, reply transport.Reply) {
					resp := response{Findings: findings, Outcome: &outcome{Incomplete: incomplete}}
					incomplete = ""
					reply(json.Marshal(resp))
				})
				v := verifier{Checker: &Checker{opts: Options{Transport: tr}}, began: time.Now().Add(-time.Hour), resumed: true}
				n := nodeCheck{id: "a", answered: true}
				if tt.known {
					n.earlier = findings
				}
				if v.scrubNode(t.Context(), &n); n.scrubbed != tt.retries || len(v.found) != 1 {
					t.Errorf("scrubbed: %t (%s), findings: %+v", n.scrubbed, n.why, v.found)
				}
			})
		})
	}
}

func TestOldRunStartsOver(t *testing.T) {
	const week = 7 * 24 * time.Hour
	began := time.Unix(1e9, 0)
	for age, resumes := range map[time.Duration]bool{week: true, week + 1: false, -time.Second: true, -week - 1: false} {
		c := Checker{state: state{Verifying: verifyPosition{Run: 1, Verifier: 3, Began: began, Compared: []cluster.GroupID{2}}}}
		v := verifier{Checker: &c, id: 5, began: began.Add(age), groups: map[cluster.GroupID]*groupCheck{2: {}}}
		if v.resume(1); (v.id == 3) != resumes || v.groups[2].compared != resumes {
			t.Errorf("after %v, the run skips scrubs: %t, and comparisons: %t", age, v.id == 3, v.groups[2].compared)
		}
	}
}
