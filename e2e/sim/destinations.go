package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/service/kinesis"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/pipeline/kinesis/kinesistest"
	"github.com/roundtabledb/roundtable/region/pipeline/warehouse"
	"github.com/roundtabledb/roundtable/region/pipeline/warehouse/sqldb"
	"github.com/roundtabledb/roundtable/region/process"
)

// outage is a fault of all destinations, in a period of the storm.
type outage struct {
	Kind     Kind
	From, To time.Duration
}

const (
	sinksDown    Kind = "destinations down"
	sinksSlow    Kind = "destinations slow"
	sinksLossy   Kind = "destinations lose acknowledgements"
	sinksPartial Kind = "destinations reject parts of batches"
)

var (
	outageKinds = []Kind{sinksDown, sinksSlow, sinksLossy, sinksPartial}
	errSinkDown = errors.New("simulated failure of a destination")
)

func (d *Delivery) suffers(kind Kind) bool {
	began := d.stormBegan.Load()
	return began != nil && slices.ContainsFunc(d.outages, func(o outage) bool {
		return o.Kind == kind && o.From <= time.Since(*began) && time.Since(*began) < o.To
	})
}

// sink is the function, the Kinesis stream and the warehouse of one table in one region.
type sink struct {
	source
	name, tableARN string
	// baseline is the table at Delivery.since, when all destinations were set up and no client was writing.
	baseline map[string]string

	mu      sync.Mutex
	invoked []change
	kinesis kinesistest.Service
	// unordered has the partition keys that occurred twice in one PutRecords call.
	unordered map[string]bool
	warehouse fakeWarehouse
}

// sinkClient is the destinations as one process reaches them.
type sinkClient struct {
	d       *Delivery
	process *Process
}

func (d *Delivery) connect(p *Process, c *process.Config) {
	client, to := sinkClient{d, p}, &c.Destinations
	c.MetricHistory = true
	to.Functions.Transport, to.Kinesis.Client, to.Warehouses.Custom = client, client, map[string]warehouse.Warehouse{}
	for _, s := range d.sinks {
		to.Functions.URLs = append(to.Functions.URLs, s.name+"=http://127.0.0.1/"+s.name)
		to.Warehouses.Custom[s.name] = func(context.Context, sqldb.Table) (warehouse.Target, error) {
			return warehouseConn{client, s.name}, nil
		}
	}
}

// do carries out a request under the sink's lock. One that was sent takes effect even if its sender
// has died or given up meanwhile.
func (c sinkClient) do(ctx context.Context, name string, request func(*sink) error) error {
	d, delay := c.d, storeLatency
	if d.suffers(sinksDown) || c.process.killed.Load() || ctx.Err() != nil {
		return errors.Join(errSinkDown, ctx.Err())
	}
	if d.suffers(sinksSlow) {
		delay += time.Duration(d.random.below(int64(5 * time.Second)))
	}
	time.Sleep(delay)
	s := d.sinks[slices.IndexFunc(d.sinks, func(s *sink) bool { return s.name == name })]
	s.mu.Lock()
	defer s.mu.Unlock()
	err := request(s)
	if d.suffers(sinksLossy) && d.random.below(2) == 0 {
		return errSinkDown
	}
	return cmp.Or(ctx.Err(), err)
}

// image is an item in DynamoDB JSON.
type image map[string]struct{ S, N string }

func (i image) name() string  { return i["id"].S }
func (i image) value() string { return cmp.Or(i[attributeNumber].N, i[attributeValue].S) }

type images struct{ Keys, OldImage, NewImage image }

func (i images) change(id string) change {
	return change{id: id, key: i.Keys.name(), before: i.OldImage.value(), after: i.NewImage.value()}
}

// streamRecord is what the records of triggers and of Kinesis have in common.
type streamRecord struct {
	EventID  string
	DynamoDB struct {
		images
		SequenceNumber string
	}
}

// RoundTrip invokes a function.
func (c sinkClient) RoundTrip(req *http.Request) (*http.Response, error) {
	defer req.Body.Close()
	var event struct{ Records []streamRecord }
	if err := json.NewDecoder(req.Body).Decode(&event); err != nil {
		return nil, err
	}
	response := "{}"
	if err := c.do(req.Context(), req.URL.Path[1:], func(s *sink) error {
		for _, r := range event.Records {
			if c.d.suffers(sinksPartial) && c.d.random.below(3) == 0 {
				response = fmt.Sprintf(`{"batchItemFailures": [{"itemIdentifier": %q}]}`, r.DynamoDB.SequenceNumber)
				break
			}
			s.invoked = append(s.invoked, r.DynamoDB.change(r.EventID))
		}
		return nil
	}); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(response))}, nil
}

func (c sinkClient) DescribeStreamSummary(ctx context.Context, in *sdk.DescribeStreamSummaryInput, _ ...func(*sdk.Options)) (*sdk.DescribeStreamSummaryOutput, error) {
	return new(kinesistest.Service).DescribeStreamSummary(ctx, in)
}

func (c sinkClient) PutRecords(ctx context.Context, in *sdk.PutRecordsInput, _ ...func(*sdk.Options)) (out *sdk.PutRecordsOutput, _ error) {
	if err := c.do(ctx, *in.StreamName, func(s *sink) (err error) {
		s.kinesis.SetFault(kinesistest.Healthy)
		if c.d.suffers(sinksPartial) {
			s.kinesis.SetFault(kinesistest.Throttling)
		}
		count := map[string]int{}
		for _, r := range in.Records {
			if count[*r.PartitionKey]++; count[*r.PartitionKey] > 1 {
				s.unordered[*r.PartitionKey] = true
			}
		}
		out, err = s.kinesis.PutRecords(context.WithoutCancel(ctx), in)
		return err
	}); err != nil {
		return nil, err
	}
	return out, nil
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
		value, _, err := content(row.Item)
		if err != nil {
			return err
		}
		c.written = append(c.written, change{key: row.Key.Get("id").Str(), after: value})
	}
	c.rows = applied(c.rows, c.written)
	w.commits, w.state.Watermark = append(w.commits, c), c.watermark
	w.state.Rows += int64(len(changes))
	return nil
}

// warehouseConn implements warehouse.Target.
type warehouseConn struct {
	sinkClient
	name string
}

func (warehouseConn) Claim(context.Context) error         { return nil }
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

// subscribe gives every source a trigger and a Kinesis destination, and records its baseline.
func (d *Delivery) subscribe(ctx context.Context) error {
	time.Sleep(2 * time.Second) // for the last writes to replicate
	for i, s := range d.sinks {
		if err := d.createTrigger(ctx, s, int(d.Plan.Seed/3)+i); err != nil {
			return err
		}
		enable := fmt.Sprintf(`{"TableName": %q, "StreamArn": %q}`, s.table, kinesistest.ARNPrefix+s.name)
		err := d.request(ctx, s.region, dynamoDB+"EnableKinesisStreamingDestination", enable, nil)
		if err != nil {
			return err
		}
		if _, err := d.awaitKinesis(ctx, s); err != nil {
			return err
		}
		if s.baseline, err = d.scan(ctx, s.source); err != nil {
			return err
		}
	}
	d.since = time.Now().Truncate(time.Second)
	return nil
}

func (d *Delivery) createTrigger(ctx context.Context, s *sink, variant int) error {
	t, err := d.awaitActive(ctx, s.source)
	if err == nil && t.LatestStreamArn == "" && (s.region == 0 || s.table == Ledger) {
		err = d.request(ctx, s.region, dynamoDB+"UpdateTable",
			fmt.Sprintf(`{"TableName": %q, "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES"}}`, s.table), nil)
	}
	if err != nil {
		return err
	}
	s.tableARN = t.TableArn
	return d.at(ctx, s.region, func(ctx context.Context, p *Process) error {
		t, err := d.awaitActive(ctx, s.source)
		if err != nil {
			return err
		}
		return p.post(ctx, "/2015-03-31/event-source-mappings/", fmt.Sprintf(`{"EventSourceArn": %q, "FunctionName": %q, "StartingPosition": "LATEST",
			"BatchSize": %d, "ParallelizationFactor": %d, "BisectBatchOnFunctionError": %t, "FunctionResponseTypes": ["ReportBatchItemFailures"]}`,
			t.LatestStreamArn, s.name, []int{5, 100}[variant%2], 1+variant%3, variant%5 < 2), nil)
	})
}

// awaitKinesis waits until the destination is ACTIVE, and returns the gap that it reports, if any.
func (d *Delivery) awaitKinesis(ctx context.Context, s *sink) (gap string, _ error) {
	err := d.at(ctx, s.region, func(ctx context.Context, p *Process) error {
		var out struct {
			KinesisDataStreamDestinations []struct{ DestinationStatus, DestinationStatusDescription string }
		}
		err := p.post(ctx, dynamoDB+"DescribeKinesisStreamingDestination", fmt.Sprintf(`{"TableName": %q}`, s.table), &out)
		if all := out.KinesisDataStreamDestinations; len(all) == 1 && all[0].DestinationStatus == "ACTIVE" {
			gap = all[0].DestinationStatusDescription
			return nil
		}
		return cmp.Or(err, fmt.Errorf("%s has %+v", s.name, out))
	})
	return gap, err
}

// startIntegrations creates the integrations around the storm's beginning, so that faults hit some of the loads.
func (d *Delivery) startIntegrations(ctx context.Context) {
	for i, s := range d.sinks {
		d.operators.Go(func() {
			time.Sleep(time.Duration((int(d.Plan.Seed)+i)%4) * 3 * time.Second)
			if err := d.at(ctx, s.region, func(ctx context.Context, p *Process) error {
				_, err := p.server.Warehouses().Describe(ctx, s.name) // an earlier attempt may have succeeded
				if err != nil {
					_, err = p.server.Warehouses().Create(ctx, warehouse.Request{Name: s.name, Table: s.table, Warehouse: s.name}, func(*catalog.Table) error { return nil })
				}
				return err
			}); err != nil {
				d.unexpected(fmt.Errorf("create the integration %s: %w", s.name, err))
			}
		})
	}
}

// checkSinks waits until every destination has caught up. It leaves the warehouses' versions to BackupRecord.Check.
func (d *Delivery) checkSinks(ctx context.Context) error {
	for _, s := range d.sinks {
		if err := poll(ctx, patience, func() error { return d.checkSink(ctx, s) }); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		s.mu.Lock()
		for _, c := range s.warehouse.commits {
			at := time.UnixMilli(c.watermark)
			d.rec.Restores = append(d.rec.Restores, &Restore{
				Time: at, name: "warehouse " + s.name + " at " + stamp(at), region: s.region, tables: map[string]map[string]string{s.table: c.rows},
			})
		}
		s.mu.Unlock()
	}
	return nil
}

func (d *Delivery) checkSink(ctx context.Context, s *sink) error {
	final, scanErr := d.scan(ctx, s.source)
	gap, err := d.awaitKinesis(ctx, s)
	if err := errors.Join(scanErr, err); err != nil {
		return err
	}
	if gap != "" && !d.gapExplained(s.region) {
		return fmt.Errorf("no fault explains the gap in Kinesis: %s", gap)
	}
	h := d.historyOf(s, final)
	s.mu.Lock()
	defer s.mu.Unlock()
	var streamed []change
	for _, entry := range s.kinesis.Records(s.name) {
		var r streamRecord
		if err := json.Unmarshal(entry.Data, &r); err != nil {
			return err
		}
		c := r.DynamoDB.change(r.EventID)
		c.sharedCall = s.unordered[*entry.PartitionKey]
		streamed = append(streamed, c)
	}
	return errors.Join(
		labeled("trigger", h.checkRecords(s.invoked, false)),
		labeled("Kinesis", h.checkRecords(streamed, gap != "")),
		labeled("warehouse", checkCommits(s.warehouse.commits, final)),
	)
}

func (d *Delivery) gapExplained(region int) bool {
	d.rec.mu.Lock()
	defer d.rec.mu.Unlock()
	return d.rec.explainsGap(region)
}

func labeled(label string, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", label, err)
	}
	return nil
}
