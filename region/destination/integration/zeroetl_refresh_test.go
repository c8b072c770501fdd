package integration

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const interval = 4 * time.Minute

// meter records when the warehouse is used. The target "second" has a fake of its own.
type meter struct {
	mu    sync.Mutex
	times []time.Time
	// These make batches and reads of the state fail after the connection has been made.
	brokenStage, brokenState atomic.Bool
}

func (m *meter) configure() func(*process.Config) {
	second := &fakeWarehouse{commits: map[string]int{}}
	return func(c *process.Config) {
		first := c.Destinations.Warehouses.Custom["reports"]
		c.Destinations.Warehouses.Custom["reports"] = func(ctx context.Context, table sqldb.Table) (zeroetl.Target, error) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.times = append(m.times, time.Now())
			if table.Name == "second" {
				return second.connect(ctx, table)
			}
			target, err := first(ctx, table)
			return metered{target, m}, err
		}
	}
}

// take returns the times of the connections since the last call.
func (m *meter) take() (times []time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	times, m.times = m.times, nil
	return times
}

type metered struct {
	zeroetl.Target
	*meter
}

func (m metered) State(ctx context.Context) (sqldb.State, error) {
	if m.brokenState.Load() {
		return sqldb.State{}, errors.New("permission denied")
	}
	return m.Target.State(ctx)
}

func (m metered) Stage(ctx context.Context, b sqldb.Batch, items []sqldb.Change) error {
	if m.brokenStage.Load() {
		return errors.New("the role cannot read the bucket")
	}
	return m.Target.Stage(ctx, b, items)
}

func (m metered) StageAll(ctx context.Context, b sqldb.Batch, items iter.Seq2[sqldb.Change, error]) error {
	if m.brokenStage.Load() {
		return errors.New("the role cannot read the bucket")
	}
	return m.Target.StageAll(ctx, b, items)
}

func (r *zeroETLRig) createRefreshed(name string, every time.Duration) error {
	request := zeroetl.Request{Name: name, Table: table, Warehouse: "reports", TargetTable: name, RefreshInterval: &every}
	_, err := r.node.Warehouses().Create(r.Context(), request, func(*catalog.Table) error { return nil })
	return err
}

// sinceRefresh returns the time since the last multiple of the interval.
func sinceRefresh(t time.Time) time.Duration { return time.Duration(t.UnixNano()) % interval }

// sleepUntil waits until the next time that lies an offset after a refresh.
func sleepUntil(offset time.Duration) {
	time.Sleep((offset - sinceRefresh(time.Now()) + interval) % interval)
}

// staysHealthy checks for a time that the integration is neither failing nor reported as behind.
func (r *zeroETLRig) staysHealthy(d time.Duration) (last *zeroetl.Description) {
	r.Helper()
	for until := time.Now().Add(d); time.Now().Before(until); time.Sleep(10 * time.Second) {
		last = r.awaitStatus("a description", func(*zeroetl.Description) bool { return true })
		if last.Failing || last.OverdueSeconds > 30 {
			r.Fatalf("the integration is reported as unhealthy: %+v", last)
		}
	}
	return last
}

func TestRefreshesAreSharedAndSkippedWhileIdle(t *testing.T) {
	var m meter
	runZeroETL(t, processtest.Options{Durable: true, Partitions: 1, Configure: m.configure()}, func(r *zeroETLRig) {
		r.put("loaded", "a")
		r.enablePITR()
		for _, bad := range []time.Duration{-time.Minute, 90 * time.Second, 13 * time.Hour} {
			r.refused(r.createRefreshed("copy", bad), "whole minutes")
		}
		must.Succeed(r.T, r.createRefreshed("copy", interval))
		time.Sleep(25 * time.Second)
		must.Succeed(r.T, r.createRefreshed("second", interval))
		time.Sleep(30 * time.Second)
		r.sync()

		m.take()
		r.d.Stop("eu")
		r.d.Start("eu")
		if d, used := r.staysHealthy(interval+10*time.Second), m.take(); d.LagSeconds > 45 || len(used) > 0 {
			r.Fatalf("an idle table has a lag of %v s, and used the warehouse at %v", d.LagSeconds, used)
		}

		sleepUntil(10 * time.Second)
		r.put("new", "a", "b")
		time.Sleep(30 * time.Second)
		r.d.Stop("eu")
		r.d.Start("eu")
		if d := r.staysHealthy(interval - time.Minute); d.LagSeconds < 180 || d.Rows != 1 {
			r.Fatalf("before the refresh: %+v", d)
		}
		if d := r.node.Status(r.Context()).Destinations[0]; d.RefreshInterval != interval || d.ExpectedLag != d.Lag {
			r.Errorf("the status has %+v", d)
		}
		if d := r.sync(); d.ReloadReason != "" || d.Rows != 3 {
			r.Fatalf("after the refresh: %+v", d)
		}
		if used := m.take(); len(used) != 2 || slices.ContainsFunc(used, func(t time.Time) bool { return sinceRefresh(t) > 5*time.Second }) {
			r.Fatalf("two integrations used the warehouse at %v", used)
		}

		r.put("at once", "a")
		began := time.Now()
		_, err := r.node.Warehouses().SetRefreshInterval(r.Context(), "copy", 0)
		must.Succeed(r.T, err)
		if r.sync(); time.Since(began) > time.Minute {
			r.Errorf("without an interval, a change took %v", time.Since(began))
		}
	})
}

func TestFailuresAreRetriedAtRefreshes(t *testing.T) {
	var m meter
	runZeroETL(t, processtest.Options{Partitions: 1, Configure: m.configure()}, func(r *zeroETLRig) {
		// staysPaused ends shortly before the next refresh.
		staysPaused := func(reason string) {
			r.Helper()
			r.awaitError(reason)
			sleepUntil(2 * time.Minute)
			m.take()
			sleepUntil(interval - time.Second)
			d := r.awaitStatus("a description", func(*zeroetl.Description) bool { return true })
			if used := m.take(); len(used) > 0 || !d.Failing || !strings.Contains(d.LastError, reason) {
				r.Fatalf("the warehouse was used at %v: %+v", used, d)
			}
		}
		r.put("loaded", "a")
		r.enablePITR()
		m.brokenStage.Store(true)
		must.Succeed(r.T, r.createRefreshed("copy", interval))
		staysPaused("cannot read the bucket")
		m.brokenStage.Store(false)
		r.sync()

		m.brokenState.Store(true)
		r.put("new", "a")
		staysPaused("permission denied")
		m.brokenState.Store(false)
		r.sync()
	})
}

func TestTrailingArchiveIsNoStall(t *testing.T) {
	slow := func(c *process.Config) { c.ObjectStore.PITRInterval = objstore.MaxPITRInterval }
	runZeroETL(t, processtest.Options{Partitions: 1, Configure: slow}, func(r *zeroETLRig) {
		r.enablePITR()
		must.Succeed(r.T, r.create("copy"))
		r.awaitStatus("the load", func(d *zeroetl.Description) bool { return d.State == zeroetl.Active && !d.NextRefresh.IsZero() })
		r.staysHealthy(6 * time.Minute)
		r.put("new", "a")
		if d := r.staysHealthy(11 * time.Minute); d.Rows != 1 {
			r.Fatalf("after two uploads: %+v", d)
		}
		r.d.Store.SetFault(func(_ context.Context, op objstore.Op, key string) error {
			if op == objstore.OpPut {
				return fmt.Errorf("%s is delayed", key)
			}
			return nil
		})
		if d := r.staysHealthy(5 * time.Minute); d.LagSeconds < 280 {
			r.Fatalf("the lag is %v s", d.LagSeconds)
		}
		time.Sleep(10 * time.Minute)
		r.awaitError("the point-in-time archive ends at")
	})
}
