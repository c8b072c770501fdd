package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
	"github.com/roundtabledb/roundtable/e2e/destinations/servers"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl"
)

// warehouse-lag: at half load, PostgreSQL trails the table by less than 60 s.

const (
	// warehouseLagTime is long enough for a warehouse that falls behind to miss the goal.
	warehouseLagTime = 3 * time.Minute
	// warehouseKeys are so many that a round of the integration can merge few puts.
	warehouseKeys    = 1_000_000
	warehouseClients = 32
	clockInterval    = 250 * time.Millisecond
)

// quickFraction shortens the warehouse benchmarks under -quick.
func (l *lab) quickFraction() int {
	if l.settings.quick {
		return 10
	}
	return 1
}

func (l *lab) warehouseLagTime() time.Duration {
	return l.scaled(warehouseLagTime / time.Duration(l.quickFraction()))
}

func durationOfWarehouseLag(l *lab) time.Duration { return l.warehouseLagTime() + time.Minute }

// warehouseRun is a region with an empty table, and a PostgreSQL server with its default settings.
type warehouseRun struct {
	endpoints
	sql *pgconn.PgConn
}

func (l *lab) startWarehouseRun(ctx context.Context) (*warehouseRun, error) {
	l.progress.say("start PostgreSQL")
	db, err := servers.StartPostgres(ctx)
	if err != nil {
		return nil, err
	}
	l.keep(db)
	r := &warehouseRun{}
	if r.sql, err = pgconn.Connect(ctx, db.URL); err != nil {
		return nil, err
	}
	l.keep(closer(func() error { return r.sql.Close(context.Background()) }))
	passwordFile := filepath.Join(l.dir, "warehouse-password")
	if err := os.WriteFile(passwordFile, []byte(db.Password), 0o600); err != nil {
		return nil, err
	}
	r.endpoints, err = l.start(ctx, setup{objectStore: true, arguments: []string{
		"--warehouse", "reports=" + strings.Replace(db.URL, ":"+db.Password, "", 1), "--warehouse-password-file", "reports=" + passwordFile,
	}})
	return r, err
}

// integrate creates an integration, and waits for its initial load.
func (r *warehouseRun) integrate(ctx context.Context) error {
	var d zeroetl.Description
	node := r.nodes.Nodes[0].Operations
	err := retry(ctx, func() (err error) {
		d, err = operations.Post[zeroetl.Description]("/integrations/%[1]s/create?warehouse=reports&source=%[1]s", table).Send(ctx, node)
		return err
	})
	if err != nil {
		return err
	}
	err = poll(ctx, func() (bool, error) {
		loop.Sleep(ctx, clockInterval)
		latest, err := operations.Get[zeroetl.Description]("/integrations/%s", table).Send(ctx, node)
		if err == nil {
			d = latest
		}
		return d.State == zeroetl.Active, err
	})
	if err != nil {
		return fmt.Errorf("initial load: %w; the integration's last error: %q", err, d.LastError)
	}
	return nil
}

// number runs a query that returns one integer.
func (r *warehouseRun) number(ctx context.Context, query string) (int64, error) {
	result := r.sql.ExecParams(ctx, query, nil, nil, nil, nil).Read()
	if result.Err != nil {
		return 0, result.Err
	}
	if len(result.Rows) != 1 {
		return 0, fmt.Errorf("%s: %d rows", query, len(result.Rows))
	}
	return strconv.ParseInt(string(result.Rows[0][0]), 10, 64)
}

func measureWarehouseLag(ctx context.Context, l *lab) error {
	r, err := l.startWarehouseRun(ctx)
	if err != nil {
		return err
	}
	rate, err := l.halfPutRate(ctx, r.endpoints)
	if err != nil {
		return err
	}
	if err := r.enablePITR(ctx); err != nil {
		return err
	}
	l.progress.say("wait for the initial load")
	if err := r.integrate(ctx); err != nil {
		return err
	}
	l.progress.say("put %.0f items/s for %v", rate, l.warehouseLagTime())
	probing, stop := context.WithCancel(ctx)
	var lags []float64
	var probe errgroup.Group
	probe.Go(func() (err error) {
		lags, err = r.probeLag(ctx, probing)
		return err
	})
	o := load.Options{Clients: warehouseClients, WarmUp: l.warmUp, Duration: l.warehouseLagTime()}
	puts, err := load.Run(ctx, o, r.scheduledPuts(rate))
	stop()
	if err := errors.Join(err, probe.Wait()); err != nil {
		return err
	}
	name := fmt.Sprintf("warehouse lag over %v at half load", o.Duration)
	l.tell(
		judge.Alone(l.goal, name+": median", "s", []float64{judge.Median(lags)}, judge.Target{}),
		judge.Alone(l.goal, name+": maximum", "s", []float64{slices.Max(lags)}, judge.Below(60)),
	)
	l.tellHalfLoad(series{puts}, rate)
	return nil
}

// scheduledPuts writes random keys at a total rate, and catches up after a stall. The workloads of
// cmd/tools/bench would first write every key at full speed.
func (r *warehouseRun) scheduledPuts(rate float64) func(int) (load.Client, error) {
	open := r.callers(func(c *caller) (string, func([]byte) error) {
		c.put(table, peer.Key(c.random.Uint64N(warehouseKeys)))
		return "PutItem", anything
	})
	interval := time.Duration(warehouseClients / rate * float64(time.Second))
	return func(n int) (load.Client, error) {
		client, err := open(n)
		return &scheduledClient{client, time.Now().Add(interval * time.Duration(n) / warehouseClients), interval}, err
	}
}

type scheduledClient struct {
	load.Client
	next     time.Time
	interval time.Duration
}

func (c *scheduledClient) Do(ctx context.Context) error {
	if !loop.Sleep(ctx, time.Until(c.next)) {
		return ctx.Err()
	}
	c.next = c.next.Add(c.interval)
	return c.Client.Do(ctx)
}

// probeLag writes the time to an item until probing ends, and samples the age in seconds of the time
// that SQL shows. It returns at least one sample.
func (r *warehouseRun) probeLag(ctx, probing context.Context) (lags []float64, _ error) {
	client := r.items(0)
	// Until the item arrives, the lag is the age of its first write.
	query := fmt.Sprintf(`SELECT coalesce(max(value->'v'->>'S'), '%d') FROM %s WHERE pk = 'clock'`, time.Now().UnixMilli(), table)
	for ok := true; ok; ok = loop.Sleep(probing, clockInterval) {
		if err := client.put(ctx, "clock", fmt.Sprint(time.Now().UnixMilli())); err != nil {
			return nil, err
		}
		written, err := r.number(ctx, query)
		if err != nil {
			return nil, err
		}
		lags = append(lags, time.Since(time.UnixMilli(written)).Seconds())
	}
	return lags, nil
}
