package machine

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const (
	coldItems = 48
	diskDelay = time.Millisecond
)

func coldKey(i int) string { return fmt.Sprintf("k%02d", i) }

func eachColdItem(f func(key string) command.Command) (cmds []command.Command) {
	for i := range coldItems {
		cmds = append(cmds, f(coldKey(i)))
	}
	return cmds
}

func coldUpdate(key string) command.Command { return update(key, "SET n = :one") }

// coldRig has indexed items that are not in memory. It must be in a bubble.
func coldRig(t *testing.T, delay time.Duration) *rig {
	dir := t.TempDir()
	e, err := engine.Open(engine.Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	r := createRig(t, e, layout.Meta{Group: 7, Table: "t"})
	r.level = command.NewestVersion
	r.must(indexOn("g", ""))
	r.do(eachColdItem(func(key string) command.Command { return put(key, "g", "all") })...)
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	if r.p.engine, err = engine.Open(engine.Options{Dir: dir}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.p.engine.Close() })
	r.reopen()
	r.p.engine.InjectReadDelay(delay)
	return r
}

func TestDiskReadsOverlap(t *testing.T) {
	query := func(reverse bool) func(*rig) (any, error) {
		return func(r *rig) (any, error) { return r.p.Page(PageRequest{Index: 1, Reverse: reverse}) }
	}
	for name, read := range map[string]func(*rig) (any, error){
		"entry":       func(r *rig) (any, error) { return r.p.Apply([]Entry{r.entry(eachColdItem(coldUpdate)...)}) },
		"transaction": func(r *rig) (any, error) { return r.p.Apply([]Entry{r.entry(transact(eachColdItem(coldUpdate)...))}) },
		"backlog": func(r *rig) (any, error) {
			var entries []Entry
			for _, c := range eachColdItem(coldUpdate) {
				entries = append(entries, r.entry(c))
			}
			return r.p.Apply(entries)
		},
		"priors": func(r *rig) (any, error) {
			r.priors = true
			return r.p.Apply([]Entry{r.entry(eachColdItem(del)...)})
		},
		"get all": func(r *rig) (any, error) {
			var keys [][]byte
			for i := range coldItems {
				keys = append(keys, []byte(coldKey(i)))
			}
			return r.p.GetAll(keys)
		},
		"index query":         query(false),
		"reverse index query": query(true),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				warm, cold := coldRig(t, 0), coldRig(t, diskDelay)
				want, _ := read(warm)
				began := time.Now()
				got, err := read(cold)
				if waits := time.Since(began) / diskDelay; err != nil || waits > coldItems/3 {
					t.Errorf("waited for %d of %d reads: %v", waits, coldItems, err)
				}
				if fmt.Sprint(got) != fmt.Sprint(want) || !slices.Equal(dump(t, cold.p.engine, 1), dump(t, warm.p.engine, 1)) {
					t.Errorf("the results or states differ:\n%v\n%v", got, want)
				}
			})
		})
	}
}

func TestAppendedEntryIsPrefetchedOnlyWhileReadsAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := coldRig(t, diskDelay)
		for i, want := range []time.Duration{diskDelay, diskDelay, diskDelay, 0, 0} {
			e := r.entry(coldUpdate(coldKey(i)))
			r.p.Prefetch(e)
			time.Sleep(2 * diskDelay)
			began := time.Now()
			if _, err := r.p.Apply([]Entry{e}); err != nil || time.Since(began) != want {
				t.Errorf("entry %d waited for %v: %v", i, time.Since(began), err)
			}
		}
	})
}

func TestPrefetchIgnoresMalformedEntries(t *testing.T) {
	r := newRig(t)
	r.level = command.NewestVersion
	r.must(indexOn("g", ""))
	data := r.entry(
		put("a"), transact(put("b"), del("")),
		command.Command{Kind: command.Reindex, Key: []byte{0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 'a', 0, 1}},
		command.Command{Kind: command.UpdateIndex, Index: &command.IndexUpdate{Changes: []command.IndexChange{{Key: []byte("c")}}}},
		command.Command{Kind: command.Import, Import: &command.ImportBatch{Items: []command.ImportItem{{Key: []byte("d")}}}},
	).Data
	for i := range data {
		for b := range 32 {
			changed := slices.Clone(data)
			changed[i] = byte(b)
			for _, data := range [][]byte{changed, changed[:i+1]} {
				r.index++
				r.p.prefetchEntry(&Entry{Index: r.index, Data: data})
			}
		}
	}
}
