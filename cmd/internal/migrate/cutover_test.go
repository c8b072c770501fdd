package migrate

import (
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestCutoverRequest(t *testing.T) {
	request := func() cutoverRequest {
		return cutoverRequest{Settle: 2 * time.Second, Deadline: time.Now().Add(time.Hour).UnixNano()}
	}
	runLive(t, "ends with its command", func(l *live) {
		l.start()
		release, err := request().submit(l.job.Checkpoint + requestSuffix)
		l.expect(err, "")
		time.Sleep(time.Second)
		release() // as a kill does
		time.Sleep(10 * time.Second)
		l.from.set(1, number(1))
		l.finish()

		var out strings.Builder
		l.cutover.Console, l.cutover.Timeout = NewConsole(&out), time.Second
		if l.expect(l.cutover.AwaitReady(l.Context()), "already cut over"); strings.Count(out.String(), "already cut over") != 1 {
			l.Errorf("--ready printed %q", &out)
		}
	})
}

func TestCutoverNeedsAWritableTarget(t *testing.T) {
	for _, verify := range []string{VerifyAuto, VerifyNone} {
		runLive(t, verify, func(l *live) {
			l.from.set(1, number(1))
			l.start()
			time.Sleep(4 * time.Second)
			l.to.with(func() { l.to.readOnly = true })
			l.cutover.Verify = verify
			l.expect(l.cutover.Run(l.Context()), "the target does not accept writes")
			l.to.with(func() { l.to.readOnly = false })
			l.finish()
		})
	}
}

// A policy with dynamodb:LeadingKeys denies the test write, but none of the copy's.
func TestCutoverAcceptsADeniedTestWrite(t *testing.T) {
	runLive(t, "", func(l *live) {
		l.from.set(1, number(1))
		l.start()
		time.Sleep(4 * time.Second)
		l.to.with(func() { l.to.denies = "BatchWriteItem" })
		l.finish()
	})
}

func TestCutoverNoticesLostWrites(t *testing.T) {
	fill := func(l *live, from, to int) {
		for key := from; key < to; key++ {
			l.from.set(key, number(key))
		}
		time.Sleep(4 * time.Second)
	}
	for name, c := range map[string]struct {
		lost int
		then func(*live)
	}{
		"the last write":             {1, func(*live) {}},
		"before an unnoticed outage": {5, func(l *live) { fill(l, 400, 450) }},
		"before a restart":           {1, func(l *live) { l.stop(); l.start(); fill(l, 400, 450) }},
		"before a failed request":    {1, func(l *live) { l.job.Target.outages.Add(1); fill(l, 400, 450) }},
	} {
		runLive(t, name, func(l *live) {
			fill(l, 0, 301)
			l.start()
			disk := l.to.snapshot()
			fill(l, 301, 301+c.lost)
			l.to.with(func() { l.to.items = disk })
			c.then(l)
			l.expect(l.cutover.Run(l.Context()), "differs from the source's, so a table may have lost writes")
			fill(l, 301, 301+c.lost)
			l.finish()
		})
	}
	runLive(t, "of the scan", func(l *live) {
		fill(l, 0, 3)
		l.start()
		l.to.set(1, number(9))
		l.expect(l.cutover.Run(l.Context()), `{"k":{"N":"1"}} differs`)
	})
	runLive(t, "but not in expired items", func(l *live) {
		l.from.ttl, l.to.ttl = "v", "v"
		l.from.set(1, number(int(time.Now().Unix())))
		l.from.set(2, number(int(time.Now().Unix())))
		l.start()
		l.to.set(1, "")
		l.from.with(func() { delete(l.from.items, 2) })
		l.cutOver()
	})
	for _, side := range []string{"source", "target"} {
		runLive(t, "or refuses if it may not read the "+side, func(l *live) {
			map[string]*fakeAWS{"source": l.from, "target": l.to}[side].denies = "BatchGetItem"
			fill(l, 0, 1)
			l.start()
			l.expectReady("allow Scan and BatchGetItem")
			for _, l.cutover.Verify = range []string{VerifyAuto, VerifyAll, VerifySample} {
				l.expect(l.cutover.Run(l.Context()), "allow Scan and BatchGetItem")
			}
			l.cutover.Verify = VerifyNone
			l.expectReady("")
			l.expectVerified("none", "no items were compared")
		})
	}
	runLive(t, "and goes on once it may", func(l *live) {
		l.to.denies = "BatchGetItem"
		fill(l, 0, 1)
		l.start()
		l.expectReady("AccessDenied")
		l.to.with(func() { l.to.denies = "" })
		l.expectReady("")
		l.expectVerified("all", "no differences")
	})
}

func TestSampleIsBounded(t *testing.T) {
	var c checkpoint
	var target Client
	key, _ := awsjson.NewReader([]byte(`{"k":{"N":"1"}}`)).Item()
	for range 5000 {
		target.outages.Add(1)
		if err := c.sample(&target, []schema.KeyAttribute{{Name: "k"}}, []item.Encoded{key}, nil); err != nil {
			t.Fatal(err)
		}
	}
	if s := c.Sample; len(s.BeforeOutages) != outageKeys || len(s.Spread) > spreadKeys || len(s.Spread) < spreadKeys/2 {
		t.Errorf("%d keys before outages and %d spread keys", len(s.BeforeOutages), len(s.Spread))
	}
}
