package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cmd/chaos/traffic"
)

// Delivery is one run of the features that follow a table's changes or its traffic. It uses the
// clients and the history of a run with backups.
type Delivery struct {
	Plan Plan
	// Long adds the 15 idle minutes that an incremental export and a scale-in need.
	Long    bool
	outages []outage

	*backupRun
	// stormBegan is nil before the storm.
	stormBegan atomic.Pointer[time.Time]
	sinks      []*sink
	meter      meter

	fullExports, incrementalExports atomic.Int64
}

// DrawDelivery makes the run of a seed. Successive seeds have a strong table, one region, and a global
// table. The faults are those of DrawBackups, outages of the destinations and, in half of the runs, splits.
func DrawDelivery(seed uint64, storm time.Duration) *Delivery {
	p := DrawBackups(seed, cmp.Or(storm, 45*time.Second))
	draw := drawer{Rand: rand.New(rand.NewPCG(seed, 0xde11)), plan: &p}
	if p.Strong == nil {
		p.Regions = int(seed % 3)
		p.Shared = min(p.Shared, p.Regions)
	}
	p.Events = slices.DeleteFunc(p.Events, func(e Event) bool {
		// A table with a stream cannot be converted.
		return e.Kind == Convert || e.Region >= p.Regions || e.Other >= p.Regions && e.Kind != Alter
	})
	if !p.has(PutBack) { // see diskBack
		for _, fault := range []func(at, end time.Duration){draw.kill, draw.cutNear} {
			at := draw.early()
			fault(at, min(at+draw.length(), p.Storm))
		}
	}
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	if draw.IntN(2) == 0 {
		p = p.withSplits(seed)
	}
	d := &Delivery{Plan: p, Long: draw.IntN(3*p.Regions) == 0}
	d.meter.maxUnits = []int{neededUnits - 2, neededUnits + 4}[draw.IntN(2)]
	for i, kind := range draw.Perm(len(outageKinds)) {
		share := p.Storm / time.Duration(len(outageKinds))
		from := time.Duration(i)*share + upTo(draw.Rand, share/2)
		d.outages = append(d.outages, outage{outageKinds[kind], from, min(from+share/2+draw.length(), p.Storm)})
	}
	return d
}

// Twist makes Run carry out d.
func (d *Delivery) Twist() Twist { return Twist{run: d.run} }

// Summary says how much work was checked.
func (d *Delivery) Summary() string {
	var invoked, streamed, commits int
	for _, s := range d.sinks {
		invoked, streamed, commits = invoked+len(s.invoked), streamed+len(s.kinesis.Records(s.name)), commits+len(s.warehouse.commits)
	}
	return fmt.Sprintf("%d writes, %d trigger records, %d Kinesis records, %d warehouse commits, %d full and %d incremental exports, %d refusals, capacities %v",
		d.rec.Writes(), invoked, streamed, commits, d.fullExports.Load(), d.incrementalExports.Load(), d.rec.Refused, d.meter.capacities)
}

func (d *Delivery) run(w *World, rec *Record, twist Twist) error {
	rec.Backups = &BackupRecord{plan: d.Plan, writes: map[traffic.Key][]write{}, seen: map[sighting]time.Time{}}
	d.backupRun, w.configure = &backupRun{World: w, rec: rec.Backups}, d.connect
	for _, s := range d.Plan.sources() {
		d.sinks = append(d.sinks, &sink{source: s, name: regionNames[s.region] + "-" + s.table, unordered: map[string]bool{}})
	}
	ctx, cancel := w.abortable(twist.Abort)
	defer w.tasks.Wait()
	defer d.operators.Wait()
	defer cancel()
	w.background(func() { d.sampleClocks(ctx) })
	if err := d.prepare(ctx, twist); err != nil {
		return err
	}
	if err := inOrder(ctx, d.subscribe, d.createMetered, d.startMetered); err != nil {
		return fmt.Errorf("before the storm: %w", err)
	}

	began := time.Now()
	d.stormBegan.Store(&began)
	w.log.Notef("the storm begins at %s: %+v, %+v, %v", stamp(began), *d.Plan.Backups, d.Plan.Strong, d.outages)
	healed := began.Add(d.Plan.Storm)
	operating, stop := context.WithDeadline(ctx, healed.Add(patience))
	defer stop()
	d.startIntegrations(operating)
	d.startExports(operating)
	if err := d.storm(ctx, healed); err != nil {
		return err
	}
	w.log.Notef("the storm is over")
	if err := d.calm(operating); err != nil {
		return err
	}
	d.operators.Wait()
	err := inOrder(operating, d.checkSinks, d.checkEnd, d.exportLatest, d.checkMetered)
	rec.Settling = time.Since(healed)
	return err
}

func inOrder(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// poll is retry for checks that are too expensive to repeat at every glance.
func poll(ctx context.Context, limit time.Duration, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := check()
	for err != nil && duty.Sleep(ctx, 2*time.Second) {
		if next := check(); next == nil || ctx.Err() == nil {
			err = next
		}
	}
	return err
}

// dynamoDB is the prefix of DynamoDB's operations.
const dynamoDB = "DynamoDB_20120810."

// apiError is an error response.
type apiError struct {
	Type    string `json:"__type"`
	Message string
	status  int
}

func (e *apiError) Error() string { return e.Type + ": " + e.Message }

func isException(err error, name string) bool {
	e, ok := errors.AsType[*apiError](err)
	return ok && strings.HasSuffix(e.Type, name)
}

// post sends one request to the process's API port. The operation is an X-Amz-Target or a path.
func (p *Process) post(ctx context.Context, operation, body string, out any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.node.apiAddress(), strings.NewReader(body))
	if err != nil {
		return err
	}
	if strings.HasPrefix(operation, "/") {
		req.URL.Path, req.URL.RawQuery, _ = strings.Cut(operation, "?")
	} else {
		req.Header.Set("X-Amz-Target", operation)
	}
	req.Host = "localhost" // the simulated client runs on the node's machine, as an operator would
	req.Header.Set("Content-Type", "application/x-amz-json-1.0")
	transport := http.Transport{DisableKeepAlives: true, DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
		return p.node.region.world.net.Dial(ctx, "127.0.0.1", address)
	}}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusMultipleChoices {
		refusal := &apiError{Type: resp.Status, status: resp.StatusCode}
		return fmt.Errorf("%s: %w", operation, errors.Join(refusal, json.NewDecoder(resp.Body).Decode(refusal)))
	}
	return json.NewDecoder(resp.Body).Decode(&out)
}

// request repeats a request at the nodes of a region until it succeeds.
func (d *Delivery) request(ctx context.Context, region int, operation, body string, out any) error {
	return d.at(ctx, region, func(ctx context.Context, p *Process) error { return p.post(ctx, operation, body, out) })
}

type tableDescription struct {
	TableArn, TableStatus, LatestStreamArn string
	ProvisionedThroughput                  struct{ WriteCapacityUnits int }
}

// awaitActive describes a table once it is ACTIVE.
func (d *Delivery) awaitActive(ctx context.Context, s source) (tableDescription, error) {
	var out struct{ Table tableDescription }
	err := d.at(ctx, s.region, func(ctx context.Context, p *Process) error {
		err := p.post(ctx, dynamoDB+"DescribeTable", fmt.Sprintf(`{"TableName": %q}`, s.table), &out)
		if err == nil && out.Table.TableStatus != "ACTIVE" {
			return fmt.Errorf("%v is %s", s, out.Table.TableStatus)
		}
		return err
	})
	return out.Table, err
}

func (d *Delivery) scan(ctx context.Context, s source) (values map[string]string, _ error) {
	err := d.at(ctx, s.region, func(ctx context.Context, p *Process) (err error) {
		values, err = p.scan(ctx, s.table)
		return err
	})
	return values, err
}
