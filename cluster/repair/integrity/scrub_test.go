package integrity

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage/engine"
)

func TestScrubResumesOnlyForItsOwnRequests(t *testing.T) {
	own, scheduled := request{Verifier: 1}, request{Scheduled: true}
	for name, tt := range map[string]struct {
		requests []request
		later    time.Duration
		resumes  bool
	}{
		"schedule":             {[]request{scheduled}, time.Hour, true},
		"same verify":          {[]request{own, scheduled}, time.Hour, true},
		"another verify":       {[]request{{Verifier: 3}}, time.Hour, false},
		"another verify joins": {[]request{own, {Verifier: 3}}, time.Hour, false},
		"clock was wrong":      {[]request{scheduled}, -time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			began := time.Unix(1e9, 0)
			now, failAt, read := began, uint64(6), 0
			opts := Options{
				Dir: t.TempDir(), Host: new(host.Host), Logger: slog.New(slog.DiscardHandler),
				Now: func() time.Time { return now }, ScrubBytes: func() int64 { return 10 },
				Scrub: func(_ context.Context, at engine.VerifyPosition, progress func(int64), reached func(engine.VerifyPosition)) error {
					for at.Table < 10 {
						if progress(1); at.Table == failAt {
							return errors.New("interrupted")
						}
						at.Table, read = at.Table+1, read+1
						reached(at)
					}
					return nil
				},
			}
			restartAndScrub := func(requests ...request) (*Checker, outcome) {
				c := New(opts)
				for _, req := range requests {
					c.scrubs.find(0, req)
				}
				return c, c.runScrub(t.Context(), c.scrubs.next())
			}
			if c, out := restartAndScrub(own); out.Incomplete == "" || c.state.Scrubbed != 0 {
				t.Fatalf("an interrupted scrub counts as complete: %+v", out)
			}
			now, failAt, read = began.Add(tt.later), 10, 0
			wantRead, wantTime := 10, now
			if tt.resumes {
				wantRead, wantTime = 4, began
			}
			c, out := restartAndScrub(tt.requests...)
			if out.Incomplete != "" || read != wantRead || c.state.Scrubbed != wantTime.UnixMilli() || c.state.Scrubbing != nil || c.scrub.Done != 10 {
				t.Errorf("read %d files, want %d: %+v, %+v, %+v", read, wantRead, out, c.state, c.scrub)
			}
			for _, req := range []request{own, {Verifier: 5}, scheduled} {
				read = 0
				skips := req.Verifier == own.Verifier && (tt.resumes || tt.requests[0].Verifier == own.Verifier)
				if c, out := restartAndScrub(req); !out.Counted || (read == 0) != skips || c.scrub.Done != 10 {
					t.Errorf("after a complete scrub, %+v read %d files and reports %d: %+v", req, read, c.scrub.Done, out)
				}
			}
		})
	}
}

func TestSharedRunTakesTheStrictestAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(nil)
		for _, age := range []time.Duration{time.Hour, time.Second, time.Minute} {
			q.find(1, request{Age: age})
			q.find(2, request{Age: age - time.Second})
		}
		if first, second := q.next(), q.next(); time.Since(first.since) != time.Second || !second.since.IsZero() {
			t.Errorf("the runs accept scans since %v and %v", first.since, second.since)
		}
	})
}

func TestSiblingsBecomeDueTogether(t *testing.T) {
	now := time.Unix(1e9, 0)
	ago := func(hours int) int64 { return now.Add(-time.Duration(hours) * time.Hour).UnixMilli() }
	c := Checker{state: state{Compared: map[cluster.GroupID]int64{2: ago(24), 3: ago(12), 4: ago(11), 5: ago(23), 6: ago(23)}}}
	child := &catalog.Partition{TableID: "t", Parent: 1}
	groups := map[cluster.GroupID]*catalog.Partition{2: child, 3: child, 4: child, 5: {TableID: "t"}, 6: {TableID: "u", Parent: 1}}
	due := slices.Sorted(maps.Keys(c.dueGroups(groups, schedule{period: 24 * time.Hour}, now)))
	if !slices.Equal(due, []cluster.GroupID{2, 3}) {
		t.Errorf("due: %v", due)
	}
}
