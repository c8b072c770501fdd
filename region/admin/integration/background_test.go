package integration

import (
	"net/http"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/storage/command"
)

const defaultShare = `{"minPercent":6.25,"maxPercent":100}`

func TestBackgroundShareReachesAllNodesAndSurvivesRestarts(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 3}, Durable: true}, func(t *testing.T, d *processtest.Deployment) {
		nodes := d.NodesOf("eu")
		expect := func(share string, paced bool) {
			t.Helper()
			for _, name := range nodes {
				callOperations(t, d, name, "GET /background", http.StatusOK, share)
				if got := d.At(name).Node().BackgroundBudget().Paced(); got != paced {
					t.Errorf("with %s, the work of %s is paced: %t", share, name, got)
				}
			}
		}
		d.Await("the cluster version", func() bool { return d.At(nodes[0]).Node().Level() == command.NewestVersion })
		expect(defaultShare, false)
		callOperations(t, d, nodes[0], "POST /background/set?min=25%25", http.StatusOK, `{"minPercent":25,"maxPercent":100}`)

		const lowered = `{"minPercent":2.5,"maxPercent":2.5}`
		callOperations(t, d, nodes[1], "POST /background/set?max=2.5", http.StatusOK, lowered)
		for query, want := range map[string]string{
			"": "specify min, max or both", "share=5": `parameter "share"`, "min=5&min=6": "repeated", "min=": "must be a percentage",
			"max=half": "must be a percentage", "max=0": "from 1% to 100%", "min=0.25": "not 0.25%", "min=-5": "not -5%",
			"max=101": "not 101%", "min=NaN": "not NaN%", "max=Inf": "from 1% to 100%", "min=50&max=10": "above the maximum",
		} {
			callOperations(t, d, nodes[2], "POST /background/set?"+query, http.StatusBadRequest, want)
		}
		expect(lowered, true)

		d.Stop(nodes...)
		d.StartAll()
		time.Sleep(10 * time.Second)
		expect(lowered, true)
		callOperations(t, d, nodes[0], "GET /metrics", http.StatusOK, `roundtable_background_share{bound="max"`)
		callOperations(t, d, nodes[0], "POST /background/reset", http.StatusOK, defaultShare)
		expect(defaultShare, false)
	})
}
