package sim

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service"
)

// zeroETL loads each source into a warehouse, and keeps it current.
var zeroETL = &workloadKind{
	name: "zero-ETL", percent: 25, needs: []*workloadKind{archive},
	build: func(s *simulation) workload {
		sinks := s.destinations()
		return workload{
			configure: func(p *Process, c *process.Config) {
				c.Destinations.Warehouses.Custom = map[string]zeroetl.Warehouse{}
				for _, to := range sinks {
					c.Destinations.Warehouses.Custom[to.name] = func(context.Context, sqldb.Table) (zeroetl.Target, error) {
						return warehouseConn{sinkClient{s, p}, to.name}, nil
					}
				}
			},
			run:    func(context.Context) { s.createIntegrations() },
			check:  s.checkWarehouses,
			report: func() int { return s.countDelivered(func(to *sink) int { return len(to.warehouse.commits) }) },
		}
	},
}

// createIntegrations spreads them over the beginning of the storm, so that faults hit some of the loads.
func (s *simulation) createIntegrations() {
	ctx, cancel := s.outlastClients()
	defer cancel()
	var operators sync.WaitGroup
	defer operators.Wait()
	for i, to := range s.sinks {
		operators.Go(func() {
			loop.Sleep(ctx, time.Duration((int(s.plan.Seed)+i)%4)*s.plan.Storm/15)
			if err := s.at(ctx, to.region, func(ctx context.Context, p *Process) error {
				_, err := service.Use[*zeroetl.Service](p.server.Env()).Describe(ctx, to.name) // an earlier attempt may have succeeded
				if err != nil {
					_, err = service.Use[*zeroetl.Service](p.server.Env()).Create(ctx, zeroetl.Request{Name: to.name, Table: to.table, Warehouse: to.name}, func(*catalog.Table) error { return nil })
				}
				return err
			}); err != nil && s.life.Err() == nil {
				s.unexpected(fmt.Errorf("create the integration %s: %w", to.name, err))
			}
		})
	}
}

// checkWarehouses waits until they have caught up. It leaves their earlier versions to BackupRecord.Check.
func (s *simulation) checkWarehouses(ctx context.Context) error {
	return s.checkSinks(ctx, func(to *sink, h tableHistory) error {
		to.mu.Lock()
		defer to.mu.Unlock()
		if err := checkCommits(to.warehouse.commits, h.final); err != nil {
			return err
		}
		for _, c := range to.warehouse.commits {
			at := time.UnixMilli(c.watermark)
			s.rec.Backups.Restores = append(s.rec.Backups.Restores, &Restore{
				Time: at, name: "warehouse " + to.name + " at " + stamp(at), region: to.region, tables: map[string]map[string]string{to.table: c.rows},
			})
		}
		return nil
	})
}

// fakeWarehouse keeps every version of its one table.
type fakeWarehouse struct {
	state   sqldb.State
	staged  map[sqldb.Batch][]sqldb.Change
	commits []commit
}

// commit is a transaction that readers of a warehouse can see.
type commit struct {
	watermark int64
	load      bool
	// written has the rows that it wrote, and rows the whole table afterwards.
	written []change
	rows    map[string]string
}

func (w *fakeWarehouse) commit(c commit, changes []sqldb.Change) error {
	for _, row := range changes {
		written, err := imageOf(row.Item)
		if err != nil {
			return err
		}
		c.written = append(c.written, change{key: nameOfKey(row.Key), after: written.value()})
	}
	c.rows = applied(c.rows, c.written)
	w.commits, w.state.Watermark = append(w.commits, c), c.watermark
	w.state.Rows += int64(len(changes))
	return nil
}

// warehouseConn implements zeroetl.Target.
type warehouseConn struct {
	sinkClient
	name string
}

func (warehouseConn) Claim(context.Context) error         { return nil }
func (warehouseConn) Reclaim(context.Context) error       { return nil }
func (warehouseConn) Release(context.Context, bool) error { return nil }
func (warehouseConn) Close()                              {}

// transact refuses a stale writer, as sqldb does.
func (c warehouseConn) transact(ctx context.Context, from *sqldb.State, change func(*fakeWarehouse) error) (state sqldb.State, _ error) {
	if err := c.do(ctx, c.name, func(s *sink) error {
		if from != nil && *from != s.warehouse.state {
			return sqldb.ErrConflict
		}
		err := change(&s.warehouse)
		state = s.warehouse.state
		return err
	}); err != nil {
		return sqldb.State{}, err
	}
	return state, nil
}

func (c warehouseConn) State(ctx context.Context) (sqldb.State, error) {
	return c.transact(ctx, nil, func(*fakeWarehouse) error { return nil })
}

func (c warehouseConn) Apply(ctx context.Context, from sqldb.State, watermark int64, changes iter.Seq2[sqldb.Change, error]) (sqldb.State, error) {
	var all []sqldb.Change
	if changes != nil {
		for row, err := range changes {
			if err != nil {
				return from, err
			}
			all = append(all, row)
		}
	}
	return c.transact(ctx, &from, func(w *fakeWarehouse) error {
		return w.commit(commit{watermark: watermark, rows: w.commits[len(w.commits)-1].rows}, all)
	})
}

func (c warehouseConn) BeginLoad(ctx context.Context, from sqldb.State, load string) (sqldb.State, error) {
	return c.transact(ctx, &from, func(w *fakeWarehouse) error {
		w.state.Load, w.staged = load, map[sqldb.Batch][]sqldb.Change{}
		return nil
	})
}

func (c warehouseConn) Stage(ctx context.Context, b sqldb.Batch, items []sqldb.Change) error {
	_, err := c.transact(ctx, nil, func(w *fakeWarehouse) error {
		if w.state.Load != b.Load {
			return sqldb.ErrLoadLost
		}
		if _, ok := w.staged[b]; !ok {
			w.staged[b] = slices.Clone(items)
		}
		return nil
	})
	return err
}

func (c warehouseConn) StageAll(ctx context.Context, b sqldb.Batch, items iter.Seq2[sqldb.Change, error]) error {
	var all []sqldb.Change
	for change, err := range items {
		if err != nil {
			return err
		}
		all = append(all, change)
	}
	return c.Stage(ctx, b, all)
}

func (c warehouseConn) Publish(ctx context.Context, from sqldb.State, at sqldb.Position, count int64) (sqldb.State, error) {
	return c.transact(ctx, &from, func(w *fakeWarehouse) error {
		all := slices.Concat(slices.Collect(maps.Values(w.staged))...)
		if int64(len(all)) != count {
			return sqldb.ErrLoadLost
		}
		w.state.Position, w.state.Load, w.staged = at, "", nil
		return w.commit(commit{watermark: at.Watermark, load: true}, all)
	})
}
