package clients

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

func startMoto(t *testing.T) string {
	p, err := local.Start("moto", "", "env", "PYTHONPATH="+libraries(t, "moto", "python3"), "AWS_PROFILE=old", "python3", "moto/serve.py")
	must(t, err)
	t.Cleanup(func() { t.Log(p.Tail(40)); must(t, p.Kill()) })
	var url string
	must(t, local.Until(within(t, 2*time.Minute), "moto to listen", func(context.Context) (bool, error) {
		url = regexp.MustCompile(`http://127\.0\.0\.1:\d+`).FindString(p.Output())
		return url != "", nil
	}))
	return url
}

// writers put, update and delete the items of importOrders.
type writers struct {
	migration
	count atomic.Int64
	stop  func()
}

func (m migration) startWriters(table string) *writers {
	ctx, cancel := context.WithCancel(m.Context())
	var wg sync.WaitGroup
	w := &writers{migration: m, stop: func() { cancel(); wg.Wait() }}
	m.Cleanup(w.stop)
	for _, write := range [][2]string{
		{"PutItem", `{"TableName":%q,"Item":{%s,"b":{"B":"AP8="},"s":{"NS":["0.50","%d"]}}}`},
		{"UpdateItem", `{"TableName":%q,"Key":{%s},"UpdateExpression":"ADD c :c","ExpressionAttributeValues":{":c":{"N":"%d"}}}`},
		{"DeleteItem", `{"TableName":%[1]q,"Key":{%[2]s}}`},
	} {
		wg.Go(func() {
			for r := rand.New(rand.NewPCG(1, uint64(write[0][0]))); loop.Sleep(ctx, 20*time.Millisecond); {
				key := fmt.Sprintf(`"id":{"S":"k%d"},"n":{"N":"1"}`, r.IntN(1+r.IntN(200)))
				if status, body := m.call(write[0], fmt.Sprintf(write[1], table, key, w.count.Add(1))); status == http.StatusBadRequest {
					m.Errorf("%s: %s", write[0], body)
				}
			}
		})
	}
	return w
}

// advance waits for some more writes.
func (w *writers) advance() {
	goal := w.count.Load() + 30
	must(w.T, local.Until(within(w.T, time.Minute), "writes", func(context.Context) (bool, error) { return w.count.Load() >= goal, nil }))
}

// migrateLive moves a table under writes, with a kill -9 of the copy, and then back. It calls disturb
// once while the copy runs and once while it is down.
func migrateLive(from, to migration, disturb func()) {
	state := filepath.Join(to.dir, "state")
	follow := []string{"copy", "orders", "--source", from.url, "--follow", "--checkpoint", state, "--parallel", "2"}
	compare := []string{"compare", "orders", "--source", from.url, "--recheck", "0", "--parallel", "2"}
	cutover := func(args ...string) {
		p := harness.Run(to.T, "cutover", append([]string{"cutover", state, "--timeout", "1m", "--settle", "0"}, args...)...)
		must(to.T, p.Wait(to.Context()))
	}
	finish := func(w *writers, copying *local.Process) {
		cutover("--ready")
		w.advance()
		w.stop()
		cutover()
		must(to.T, copying.Wait(within(to.T, time.Minute)))
		if got, want := to.items("orders"), from.items("orders"); len(want) < 100 || !slices.Equal(got, want) {
			to.Fatalf("the tables differ:\n%v\n%v", got, want)
		}
		to.run(true, "no differences", compare...)
	}

	from.importOrders()
	w := from.startWriters("orders")
	p := to.start(follow...)
	cutover("--ready")
	disturb()
	w.advance()
	must(to.T, p.Kill())
	w.advance()
	disturb()
	finish(w, to.start(follow...))

	to.run(false, "was cut over", follow...)
	w = to.startWriters("orders")
	to.expect("PutItem", `{"TableName":"orders","Item":{"id":{"S":"new"},"n":{"N":"1"}}}`)
	to.run(false, `{"Kind":"extra","Key":{"id":{"S":"new"},"n":{"N":"1"}}}`, append(compare, "--max-listed", "1000")...)
	finish(w, to.start(append(follow, "--reverse")...))
}

func TestMigrateLive(t *testing.T) {
	migrationKeys(t)
	side := func(t *testing.T, url string) migration { return migration{t, url, t.TempDir()} }
	var wg sync.WaitGroup // t.Parallel is not allowed after t.Setenv
	defer wg.Wait()
	run := func(name string, test func(*testing.T)) { wg.Go(func() { t.Run(name, test) }) }
	run("across splits", func(t *testing.T) {
		from, partitions := side(t, development(t, "--in-memory")), 1
		migrateLive(from, side(t, development(t, "--in-memory")), func() {
			partitions *= 2
			must(t, harness.Split(t.Context(), &local.Node{Operations: strings.TrimPrefix(from.url, "http://")}, "orders", partitions))
		})
	})
	run("from moto", func(t *testing.T) {
		harness.SoakOnly(t)
		migrateLive(side(t, startMoto(t)), side(t, development(t, "--in-memory")), func() {})
	})
	run("to moto", func(t *testing.T) {
		harness.SoakOnly(t)
		migrateLive(side(t, development(t, "--in-memory")), side(t, startMoto(t)), func() {})
	})
	run("purged", func(t *testing.T) {
		m := side(t, development(t, "--in-memory"))
		m.importOrders()
		state := filepath.Join(m.dir, "state")
		follow := []string{"copy", "orders", "--source", m.url, "--target-table", "moved", "--follow", "--checkpoint", state}
		p := m.start(follow...)
		must(t, harness.Run(t, "cutover", "cutover", state, "--ready").Wait(within(t, time.Minute)))
		must(t, p.Kill())
		m.expect("DeleteItem", `{"TableName":"orders","Key":{"id":{"S":"k1"},"n":{"N":"1"}}}`, "{}")
		saved, err := os.ReadFile(state)
		must(t, err)
		expired := regexp.MustCompile(`"iterator":"[^"]+",`).ReplaceAllString(string(saved), "")

		m.file("state", expired)
		p = m.start(follow...)
		must(t, local.Until(within(t, time.Minute), "the delete", func(context.Context) (bool, error) { return len(m.items("moved")) == 299, nil }))
		must(t, p.Kill())

		must(t, harness.Run(t, "purge", "purge", "orders", "--stream", "--yes", "--endpoint", m.url).Wait(within(t, time.Minute)))
		m.expect("DeleteItem", `{"TableName":"orders","Key":{"id":{"S":"k2"},"n":{"N":"1"}}}`, "{}")
		for _, checkpoint := range []string{string(saved), expired} {
			m.file("state", checkpoint)
			m.run(false, "trimmed past the copy's position", follow...)
		}
	})
}
