package migrate

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

func (l *live) compare(ctx context.Context, accept ...string) (listed string, _ error) {
	var out strings.Builder
	err := Compare{Source: l.job.Source, Target: l.job.Target, Table: "t", Accept: accept, Recheck: 10 * time.Second, Stdout: &out, MaxListed: 5, Parallel: 4, Console: l.job.Console}.Run(ctx)
	return out.String(), err
}

func TestCompareVerdicts(t *testing.T) {
	const now = 946684800 // of virtual time
	for name, c := range map[string]struct{ source, target, kind string }{
		"numbers":             {`{"N":"1.50"}`, `{"N":"15E-1"}`, ""},
		"sets":                {`{"M":{"a":{"NS":["2","1.0"]},"b":{"SS":["x","y"]},"c":{"BS":["AQ==","Ag=="]}}}`, `{"M":{"c":{"BS":["Ag==","AQ=="]},"b":{"SS":["y","x"]},"a":{"NS":["1","2"]}}}`, ""},
		"last digit":          {`{"N":"12345678901234567890123456789012345678"}`, `{"N":"12345678901234567890123456789012345679"}`, "changed"},
		"lists":               {`{"L":[{"N":"1"},{"N":"2"}]}`, `{"L":[{"N":"2"},{"N":"1"}]}`, "changed"},
		"types":               {`{"N":"1"}`, `{"S":"1"}`, "changed"},
		"expired":             {number(now - 1), "", ""},
		"not yet expired":     {number(now + 3600), "", "missing"},
		"too old to expire":   {number(1), "", "missing"},
		"no TTL on that side": {"", number(now - 1), "extra"},
	} {
		runLive(t, name, func(l *live) {
			l.to.ttl = "v"
			l.from.set(1, c.source)
			l.to.set(1, c.target)
			listed, err := l.compare(l.Context(), kindTTL)
			if (err == nil) != (c.kind == "") || err != nil && listed != `{"Kind":"`+c.kind+`","Key":{"k":{"N":"1"}}}`+"\n" {
				l.Errorf("%s%v", listed, err)
			}
		})
	}
}

func TestCompareRechecks(t *testing.T) {
	runLive(t, "in flight", func(l *live) {
		l.from.set(1, number(1))
		l.to.set(2, number(2))
		time.AfterFunc(9*time.Second, func() { l.to.set(1, number(1)); l.to.set(2, "") })
		_, err := l.compare(l.Context())
		l.expect(err, "")
	})
	runLive(t, "constantly rewritten", func(l *live) {
		l.from.set(1, number(-1))
		for i := range 60 {
			time.AfterFunc(time.Duration(i)*time.Second, func() { l.from.set(1, number(i+3)); l.to.set(1, number(i)) })
		}
		if listed, err := l.compare(l.Context()); !errors.Is(err, ErrUnverified) || !strings.Contains(listed, "unverified") {
			l.Errorf("%s%v", listed, err)
		}
	})
	// A source that throttles every batch keeps the comparison at its lowest pace.
	for throttles, limit := range map[bool]time.Duration{false: 20 * time.Second, true: time.Minute} {
		runLive(t, fmt.Sprint("everything differs, throttles: ", throttles), func(l *live) {
			l.from.throttles = throttles
			for key := range 500 {
				l.from.set(key, number(1))
				l.to.set(key+150, number(2))
			}
			began := time.Now()
			listed, err := l.compare(l.Context())
			l.expect(err, "150 missing from the target, 150 extra, 350 changed, 0 unverified")
			if strings.Count(listed, "\n") != 5 || time.Since(began) >= limit {
				l.Errorf("after %v:\n%s", time.Since(began), listed)
			}
			ctx, cancel := context.WithTimeout(l.Context(), 5*time.Second)
			defer cancel()
			_, err = l.compare(ctx)
			l.expect(err, "incomplete")
		})
	}
	runLive(t, "one table", func(l *live) {
		l.job.Target = l.from.client()
		_, err := l.compare(l.Context())
		l.expect(err, "the same table")
	})
}
