package failover

import (
	"io"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/link"
)

func TestChecksOfASource(t *testing.T) {
	active, now := catalog.Member{Present: true, Status: catalog.ReplicaActive}, time.Unix(100, 0)
	table := &catalog.Table{Global: &catalog.Global{Members: map[string]catalog.Member{"eu": active, "us": active, "ap": active}}}
	says := func(w link.Watermark) reply {
		return reply{received: now, tables: map[uint64]link.Watermark{replication.WatermarkKey(table.Global): w}}
	}
	down, resending := reply{err: io.EOF}, says(link.Watermark{Known: true, Check: link.CheckResending})
	for name, want := range map[string]struct {
		third, target    reply
		intact           bool
		waits, unchecked int
		passed           time.Time
	}{
		"passed":                   {third: says(link.Watermark{Check: link.CheckPassed, CheckAge: time.Second}), passed: time.Unix(99, 0)},
		"resending":                {third: resending, waits: 1},
		"rescanning":               {third: says(link.Watermark{Check: link.CheckRescanning}), waits: 1},
		"running":                  {third: says(link.Watermark{Check: link.CheckRunning}), target: resending, unchecked: 1},
		"running and resending":    {third: says(link.Watermark{Check: link.CheckRunning.And(link.CheckResending)}), waits: 1},
		"down since it passed":     {third: down, intact: true, passed: time.Unix(98, 0)},
		"running since it passed":  {third: says(link.Watermark{Check: link.CheckRunning}), intact: true, passed: time.Unix(98, 0)},
		"another replica set":      {waits: 1},
		"down":                     {third: down, target: resending, unchecked: 1},
		"down, target has no link": {third: down, target: says(link.Watermark{}), waits: 1, unchecked: 1},
	} {
		var unchecked []uncheckedSource
		own := says(link.Watermark{Known: true, SourceIntact: want.intact, SourceIntactAge: 2 * time.Second})
		c := sourceChecks{replies: map[direction]reply{{"ap", "eu"}: want.third, {"us", "eu"}: want.target, {"eu", "ap"}: own}}
		c.judge(transfer{table, []string{"eu"}, []string{"us"}, &unchecked}, "eu")
		if len(c.waits) != want.waits || len(unchecked) != want.unchecked || !c.passed.Equal(want.passed) {
			t.Errorf("%s: waits %q, unchecked %v, passed at %v", name, c.waits, unchecked, c.passed)
		}
	}
}
