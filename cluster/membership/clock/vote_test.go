package clock

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// Three of five nodes have the same wrong clock, but they are one of three regions.
func TestSharedVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, regions := newRegion(t, 5), []string{"ap", "eu", "us", "us", "us"}
		defer r.close()
		for i, n := range r.nodes {
			if regions[i] == "us" {
				n.jump(year)
			}
			n.vote = func(id cluster.NodeID) string {
				if region := regions[id[0]-'0']; region != regions[i] {
					return region
				}
				return ""
			}
		}
		r.start(0, 1, 2, 3, 4)
		time.Sleep(20 * time.Minute)
		for i, n := range r.nodes {
			if off := time.Until(must.Get(n.Now())); off.Abs() > near {
				t.Errorf("node %d is %v ahead", i, off)
			}
		}
	})
}

func TestPassedInTwo(t *testing.T) {
	for name, tt := range map[string]struct {
		own    time.Duration
		others map[string]time.Duration
		want   time.Duration
	}{
		"this region is fast":      {year, map[string]time.Duration{"eu": 0, "us": -time.Second}, 0},
		"another is fast":          {0, map[string]time.Duration{"eu": year, "us": 0}, 0},
		"another is slow":          {0, map[string]time.Duration{"eu": -year, "us": 0}, 0},
		"one is fast, one is lost": {0, map[string]time.Duration{"eu": year, "unrelated": year}, 0},
		"one is slow, one is lost": {0, map[string]time.Duration{"eu": -year}, -year},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, others := New(Options{}), []string{"eu", "us"}
			c.estimate.Store(&estimate{known: true, time: originOf(time.Now().Add(tt.own), 0)})
			c.Retain(others)
			if _, whyNot := c.PassedInTwo(others); whyNot == "" {
				t.Errorf("%s: one region's time was enough", name)
			}
			for region, off := range tt.others {
				c.RecordRemote(region, Reading{Time: time.Now().Add(off), Wall: time.Now().Add(off)})
			}
			if got, whyNot := c.PassedInTwo(others); time.Until(got) != tt.want {
				t.Errorf("%s: got %v %q, want %v", name, time.Until(got), whyNot, tt.want)
			}
		})
	}
}
