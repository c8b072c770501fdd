package replication_test

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/replication/antientropy"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func (n *node) LoadPasses(context.Context) (map[string][]byte, error) {
	all := map[string][]byte{}
	for key, record := range n.region.passes.Range {
		all[key.(string)] = record.([]byte)
	}
	return all, nil
}

func (n *node) SavePass(ctx context.Context, key string, record []byte, _ time.Duration) error {
	switch {
	case ctx.Err() != nil:
	case record == nil:
		n.region.passes.Delete(key)
	default:
		n.region.passes.Store(key, record)
	}
	return ctx.Err()
}

// observedLink counts the traffic of comparisons, and calls before ahead of each request.
type observedLink struct {
	antientropy.Link
	before         func(*link.Comparison) error
	sumBytes, keys atomic.Int64
}

func (l *observedLink) Compare(ctx context.Context, c link.Comparison) (link.Compared, error) {
	if err := l.before(&c); err != nil {
		return link.Compared{}, err
	}
	part, err := l.Link.Compare(ctx, c)
	if l.sumBytes.Add(int64(len(part.Sums))); c.Range != nil {
		l.sumBytes.Add(int64(8 * len(c.Range.Sums)))
	}
	return part, err
}

func (l *observedLink) Lack(ctx context.Context, s *link.Shipment) ([]int, error) {
	l.keys.Add(int64(s.Count))
	return l.Link.Lack(ctx, s)
}

const passItems = 2000

// passRig compares amber with birch. A read covers 50 items and takes two seconds, so a pass takes many time slices.
type passRig struct {
	*world
	amber, birch *region
	link         *observedLink
	reads        atomic.Int64
	repairs      repairCounter
}

// inPassRig runs a test with each way of comparing. Only "ranges" does not compare the table as a whole.
func inPassRig(t *testing.T, test func(t *testing.T, r *passRig), modes ...string) {
	for _, mode := range modes {
		t.Run(mode, func(t *testing.T) {
			r := new(passRig)
			inPair(t, func(t *testing.T, w *world, amber, birch *region) {
				r.world, r.amber, r.birch = w, amber, birch
				w.writeRange("amber", 0, passItems-1, "v")
				w.converged()
				w.pass(time.Minute)
				read := func(machine.DigestRequest) { r.reads.Add(1); w.pass(2 * time.Second) }
				amber.beforeDigest.Store(&read)
				birch.beforeDigest.Store(&read)
				r.link = &observedLink{Link: amber.coordinator().Link("birch"), before: func(*link.Comparison) error { return nil }}
				test(t, r)
			}, comparing(&r.repairs, func(c *config) { c.CompareEvery, c.PaceRepair = -1, unpaced }), func(w *world) {
				for _, region := range w.regions {
					region.adoptsSeed, region.digestLimit = mode != "different seeds", 50
				}
			})
		})
	}
}

func unpaced(ctx context.Context) func() error { return ctx.Err }

func (r *passRig) start(every time.Duration) *antientropy.Repairer {
	n := r.amber.nodes[0]
	if !n.Coordinator() {
		n = r.amber.nodes[1]
	}
	return antientropy.Start(antientropy.Options{Self: "amber", Tables: n, Links: map[string]antientropy.Link{"birch": r.link}, Every: every, Pace: unpaced})
}

// lose removes 10 items from each region.
func (r *passRig) lose() {
	for i := range 10 {
		r.amber.damage(key(fmt.Sprint(i), 0), nil)
		r.birch.damage(key(fmt.Sprint(10+i), 0), nil)
	}
}

func (r *passRig) verify() antientropy.Result { return r.verifyUntil("", 101).Results[0] }

// verifyUntil stops the node's repairer when a run ends or reaches a percentage.
func (r *passRig) verifyUntil(run string, percent int64) antientropy.Verified {
	repairer := r.start(-1)
	defer repairer.Close()
	v := antientropy.Verified{Run: run}
	for !v.Done && v.Percent < percent {
		var err error
		v, err = repairer.Verify(r.t.Context(), tableName, v.Run)
		r.amber.must(err)
	}
	return v
}

func (r *passRig) mustRepair() {
	r.t.Helper()
	r.lose()
	if got := r.verify(); got.Local != 10 || got.Remote != 10 || got.Failure != "" {
		r.t.Errorf("want 10 repairs in each region: %+v", got)
	}
}

// onRequest adds a hook, which gets the number of each request.
func (r *passRig) onRequest(hook func(n int, c *link.Comparison) error) {
	n, before := 0, r.link.before
	r.link.before = func(c *link.Comparison) error {
		n++
		return errors.Join(before(c), hook(n, c))
	}
}

func TestComparisonResumes(t *testing.T) {
	inPassRig(t, func(t *testing.T, r *passRig) {
		r.mustRepair()
		undisturbed := r.reads.Swap(0)
		var failures atomic.Int64
		r.onRequest(func(n int, _ *link.Comparison) error {
			if n%7 != 0 {
				return nil
			}
			failures.Add(1)
			return errors.New("injected")
		})
		r.mustRepair()
		if repeated := r.reads.Swap(0) - undisturbed; repeated > failures.Swap(0) {
			t.Errorf("errors made a verification repeat %d of %d reads", repeated, undisturbed)
		}

		r.amber.passes.Clear() // the verification's position stays until it expires
		r.lose()
		table, _ := r.amber.table()
		pair := antientropy.Pair{Region: "birch", TableID: table.Global.ID}
		stops := []float64{0.1, 0.35, 0.6, 0.8}
		for _, progress := range stops {
			repairer := r.start(time.Minute)
			r.await("progress", func() bool { return repairer.Comparing()[pair] > progress })
			if repairer.Close(); len(repairer.Compared()) > 0 {
				t.Errorf("the table counts as compared at %v", progress)
			}
		}
		repairer := r.start(time.Minute)
		r.await("the end", func() bool { return len(repairer.Compared()) > 0 && len(repairer.Comparing()) == 0 })
		repairer.Close()
		const readsPerSlice = 6
		repeated := r.reads.Load() - undisturbed
		t.Logf("%d restarts and %d errors repeated %d of %d reads", len(stops), failures.Load(), repeated, undisturbed)
		if repeated > failures.Load()+int64(len(stops))*readsPerSlice || r.repairs.n.Load() != 60 {
			t.Errorf("too many reads, or %d of 60 items repaired", r.repairs.n.Load())
		}
		for key := range r.amber.passes.Range {
			t.Errorf("the position of %s is still stored", key)
		}
	}, "ranges", "different seeds")
}

func TestVerificationResumesOnlyByName(t *testing.T) {
	modes := []string{"ranges", "different seeds"}
	if testing.Short() {
		modes = modes[:1] // TestComparisonResumes has both
	}
	inPassRig(t, func(t *testing.T, r *passRig) {
		r.verify()
		all := r.reads.Load()
		finish := func(run string) int64 {
			r.reads.Store(0)
			if got, want := r.verifyUntil(run, 101).Results[0], (antientropy.Result{Region: "birch", Items: passItems}); got != want {
				t.Errorf("run %q: got %+v, want %+v", run, got, want)
			}
			return r.reads.Load()
		}
		resume := antientropy.ResumePrefix + r.verifyUntil("", 40).Run
		if reads := finish(resume); reads > all*3/4 {
			t.Errorf("a resumed run took %d of %d reads", reads, all)
		}
		if reads := finish(resume); reads > 0 {
			t.Errorf("a finished run started over, with %d reads", reads)
		}
		for _, other := range []string{"", resume} {
			r.verifyUntil("", 40)
			if reads := finish(other); reads < all {
				t.Errorf("run %q took the position of another: %d of %d reads", other, reads, all)
			}
		}
	}, modes...)
}

func resumeRunOfAge(age time.Duration) string {
	return antientropy.ResumePrefix + strconv.FormatInt(time.Now().Add(-age).UnixNano(), 36)
}

func TestResumeDoesNotJoinAnotherVerification(t *testing.T) {
	inPassRig(t, func(t *testing.T, r *passRig) {
		repairer := r.start(-1)
		defer repairer.Close()
		active, err := repairer.Verify(t.Context(), tableName, "")
		r.amber.must(err)
		for run, joins := range map[string]bool{"": true, antientropy.ResumePrefix + active.Run: true, resumeRunOfAge(time.Hour): false} {
			if v, err := repairer.Verify(t.Context(), tableName, run); (err == nil) != joins || joins && v.Run != active.Run {
				t.Errorf("run %q beside %q: %+v, %v", run, active.Run, v, err)
			}
		}
	}, "ranges")
}

func TestOnlyRecentVerificationsResume(t *testing.T) {
	inPassRig(t, func(t *testing.T, r *passRig) {
		repairer := r.start(-1)
		defer repairer.Close()
		const week = 7 * 24 * time.Hour
		for _, run := range []string{antientropy.ResumePrefix + "bogus", antientropy.ResumePrefix + "a b", antientropy.ResumePrefix, resumeRunOfAge(week + 1), resumeRunOfAge(-week - 1)} {
			if v, err := repairer.Verify(t.Context(), tableName, run); err == nil {
				t.Errorf("run %q was accepted: %+v", run, v)
			}
		}
		_, err := repairer.Verify(t.Context(), tableName, resumeRunOfAge(week))
		r.amber.must(err)
	}, "ranges")
}

func TestResumedVerificationIsJoinedOnlyByName(t *testing.T) {
	inPassRig(t, func(t *testing.T, r *passRig) {
		repairer := r.start(-1)
		defer repairer.Close()
		own := resumeRunOfAge(time.Hour)
		for _, run := range []string{own, own, "", resumeRunOfAge(time.Minute)} {
			if v, err := repairer.Verify(t.Context(), tableName, run); (err == nil) != (run == own) {
				t.Errorf("run %q: %+v, %v", run, v, err)
			}
		}
	}, "ranges")
}

func TestTrafficOfComparingABusyTable(t *testing.T) {
	inPassRig(t, func(t *testing.T, r *passRig) {
		if r.verify(); r.link.sumBytes.Load() > passItems/4 {
			t.Errorf("equal replicas took %d bytes of checksums", r.link.sumBytes.Load())
		}
		buckets := 0
		r.onRequest(func(_ int, c *link.Comparison) error {
			for _, b := range c.Wanted {
				buckets += bits.OnesCount8(b)
			}
			return nil
		})
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := 20; i < passItems; i += 10 {
				r.writeRange("amber", i, i+9, "new")
				r.pass(2 * time.Second)
			}
		}()
		r.mustRepair()
		<-done
		t.Logf("%d buckets differed, and amber sent %d keys", buckets, r.link.keys.Load())
		if buckets > 50 || r.link.keys.Load() > 25 { // it asks twice about each lost item
			t.Error("that is too many for 10 differences in each region")
		}
	}, "ranges")
}

func TestComparisonMeetsAnEarlierReleaseHalfway(t *testing.T) {
	inPassRig(t, func(_ *testing.T, r *passRig) {
		r.onRequest(func(n int, c *link.Comparison) error {
			if n > 15 && c.Range != nil {
				c.Range, c.Wanted = nil, nil
			}
			return nil
		})
		r.mustRepair()
	}, "ranges")
}

// The remote region needs several pages for what is one range here.
func TestComparisonRestoresMostOfAReplica(t *testing.T) {
	inPassRig(t, func(t *testing.T, r *passRig) {
		for i := 20; i < passItems; i++ {
			r.amber.damage(key(fmt.Sprint(i), 0), nil)
		}
		if got, want := r.verify(), (antientropy.Result{Region: "birch", Items: 20, Local: passItems - 20}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}, "ranges")
}

func TestLargeTableDoesNotDelayOtherComparisons(t *testing.T) {
	inPassRig(t, func(t *testing.T, r *passRig) {
		large, _ := r.amber.table()
		definition := large.Table
		definition.Name = "small"
		_, err := r.amber.CreateTable(t.Context(), definition, nil)
		r.amber.must(err)
		r.pass(time.Minute)
		r.amber.must(r.amber.coordinator().Tables().AddReplica(t.Context(), "small", "birch", schema.Overrides{}))
		r.pass(time.Minute)
		small := r.amber.catalog.State().Tables["small"]
		repairer := r.start(10 * time.Second)
		defer repairer.Close()
		passes := map[time.Time]bool{}
		r.await("the large table", func() bool {
			compared := repairer.Compared()
			passes[compared[antientropy.Pair{Region: "birch", TableID: small.Global.ID}]] = true
			return !compared[antientropy.Pair{Region: "birch", TableID: large.Global.ID}].IsZero()
		})
		if len(passes) < 5 {
			t.Errorf("the small table was compared %d times meanwhile", len(passes)-1)
		}
	}, "ranges")
}
