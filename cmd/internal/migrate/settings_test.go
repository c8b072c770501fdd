package migrate

import (
	"strings"
	"testing"
	"time"
)

func withIndex(status string, projected ...string) object {
	return object{"GlobalSecondaryIndexes": []object{{
		"IndexName": "i", "IndexStatus": status, "KeySchema": []object{{"AttributeName": "k", "KeyType": "HASH"}},
		"Projection": object{"ProjectionType": "INCLUDE", "NonKeyAttributes": projected},
	}}}
}

func withCapacity(units int) object {
	return object{"ProvisionedThroughput": object{"ReadCapacityUnits": units, "WriteCapacityUnits": units}}
}

func TestSettingsChangeDuringTheCopy(t *testing.T) {
	for name, c := range map[string]struct {
		kind   string
		change func(from, to *fakeAWS)
	}{
		"TTL off":        {kindTTL, func(from, _ *fakeAWS) { from.ttl = "" }},
		"TTL renamed":    {kindTTL, func(from, _ *fakeAWS) { from.ttl = "w" }},
		"target's TTL":   {kindTTL, func(_, to *fakeAWS) { to.ttl = "" }},
		"new index":      {kindIndexes, func(from, _ *fakeAWS) { from.described = withIndex("ACTIVE") }},
		"projection":     {kindIndexes, func(from, to *fakeAWS) { from.described, to.described = withIndex("ACTIVE", "a"), withIndex("ACTIVE") }},
		"backfill":       {kindIndexes, func(from, to *fakeAWS) { from.described, to.described = withIndex("ACTIVE"), withIndex("CREATING") }},
		"extra index":    {"", func(_, to *fakeAWS) { to.described = withIndex("CREATING") }},
		"dropped index":  {"", func(from, _ *fakeAWS) { from.described = withIndex("DELETING") }},
		"faster target":  {"", func(from, to *fakeAWS) { from.described, to.described = withIndex("CREATING"), withIndex("ACTIVE") }},
		"stream":         {"", func(_, to *fakeAWS) { to.view = "KEYS_ONLY" }},
		"billing":        {"", func(from, _ *fakeAWS) { from.described = withCapacity(1) }},
		"class":          {"", func(from, _ *fakeAWS) { from.described = object{"TableClassSummary": object{"TableClass": "OTHER"}} }},
		"protection":     {"", func(from, _ *fakeAWS) { from.described = object{"DeletionProtectionEnabled": true} }},
		"empty tag":      {"", func(from, _ *fakeAWS) { from.tags = []object{{"Key": "a", "Value": ""}} }},
		"capacity":       {"", func(from, to *fakeAWS) { from.described, to.described = withCapacity(1), withCapacity(2) }},
		"unreadable tag": {"", func(from, to *fakeAWS) { from.denies, to.tags = "ListTagsOfResource", []object{{"Key": "a"}} }},
		"order": {"", func(from, to *fakeAWS) {
			from.described, to.described = withIndex("", "a", "b"), withIndex("", "b", "a")
		}},
	} {
		runLive(t, name, func(l *live) {
			l.from.ttl, l.to.ttl = "v", "v"
			l.start()
			l.from.with(func() { l.to.with(func() { c.change(l.from, l.to) }) })
			if want := "--accept " + c.kind + " if"; c.kind != "" {
				l.expect(l.cutover.Run(l.Context()), want)
				l.expect(l.cutover.AwaitReady(l.Context()), want)
				if name != "TTL off" && name != "TTL renamed" {
					want = "" // the target loses no items
				}
				_, err := l.compare(l.Context())
				l.expect(err, want)
				l.cutover.Accept = []string{c.kind}
			}
			_, err := l.compare(l.Context(), l.cutover.Accept...)
			l.expect(err, "")
			l.finish()
			l.job.Reverse, l.cutover.Accept = true, nil // the way back needs no second consent
			l.start()
			l.finish()
		})
	}
}

func TestTargetWithFewerSettings(t *testing.T) {
	configure := func(a *fakeAWS) {
		a.ttl, a.described, a.tags = "v", withIndex("ACTIVE"), []object{{"Key": "a", "Value": "b"}}
	}
	runLive(t, "created beforehand", func(l *live) {
		configure(l.from)
		l.start()
		l.finish()
	})
	runLive(t, "restored backup", func(l *live) {
		configure(l.from)
		l.to.set(1, number(int(time.Now().Unix())-5))
		var out strings.Builder
		l.job.Console = NewConsole(&out)
		_, err := l.compare(l.Context())
		l.expect(err, "")
		for _, want := range []string{"warning: the TTL attribute", "warning: index i", "warning: tag a", "no differences in the items"} {
			if !strings.Contains(out.String(), want) {
				l.Errorf("no %q in:\n%s", want, &out)
			}
		}
	})
}

func TestTargetTTL(t *testing.T) {
	runLive(t, "expired in one table", func(l *live) {
		l.to.ttl = "v"
		l.from.set(1, number(int(time.Now().Unix())-5))
		_, err := l.compare(l.Context())
		l.expect(err, "1 missing")
		l.from.ttl = "v"
		_, err = l.compare(l.Context())
		l.expect(err, "")
		_, err = l.compare(l.Context(), "tll")
		l.expect(err, "invalid --accept")
	})
	runLive(t, "turned off too late", func(l *live) {
		l.from.ttl, l.to.ttl = "v", "v"
		l.start()
		l.stop()
		l.from.ttl, l.to.ttl = "", ""
		l.start()
		l.expect(l.cutover.Run(l.Context()), "may have deleted items")
		l.cutover.Accept = []string{kindFormerTTL}
		l.finish()
	})
	runLive(t, "corrected", func(l *live) {
		l.to.ttl = "v"
		l.start()
		l.expect(l.cutover.Run(l.Context()), "--accept ttl")
		l.from.with(func() { l.from.ttl = "v" })
		l.finish()
	})
}

func TestSourceReplaced(t *testing.T) {
	for name, run := range map[string]func(*live) error{
		"compare": func(l *live) error { _, err := l.compare(l.Context()); return err },
		"copy":    func(l *live) error { l.job.Follow = false; return l.job.Run(l.Context()) },
		"follow": func(l *live) error {
			l.from.scanTime = 0
			l.start()
			defer func() { l.cancel(); l.done = nil }()
			return <-l.done
		},
	} {
		runLive(t, name, func(l *live) {
			l.from.scanTime = 5 * time.Second
			time.AfterFunc(3*time.Second, func() { l.from.with(func() { l.from.name = "again" }) })
			l.expect(run(l), "was replaced")
		})
	}
}
