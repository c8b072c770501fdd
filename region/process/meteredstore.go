package process

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/dynamodb/quota"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/strong"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// meteredStore counts the write capacity that a node's clients consume of each table, without
// that of its indexes. It refuses the writes that a feature does not admit.
type meteredStore struct {
	*strong.Store
	region string
	state  func() *catalog.State
	units  sync.Map // the id of a table: *atomic.Uint64
	// requests counts reads and writes. Jobs slow down while it grows.
	requests atomic.Uint64
	clients  *clientTime
	services *service.Registry
	quotas   *quota.Service
}

// clientTime adds up how long clients' calls take. Replication is paced by it.
type clientTime struct{ calls, nanos atomic.Uint64 }

// measureClients returns a clientTime by which a node paces its background work.
func measureClients(config *node.Config) *clientTime {
	c := new(clientTime)
	config.Requests = c.calls.Load
	config.RequestTime = func() time.Duration { return time.Duration(c.nanos.Load()) }
	return c
}

func (c *clientTime) add(began time.Time) {
	c.nanos.Add(uint64(time.Since(began)))
	c.calls.Add(1)
}

func (c *clientTime) totals() (uint64, time.Duration) {
	return c.calls.Load(), time.Duration(c.nanos.Load())
}

// Get reads one item.
func (s *meteredStore) Get(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (item.Encoded, error) {
	defer s.clients.add(time.Now())
	s.requests.Add(1)
	return s.Store.Get(ctx, t, key, consistent)
}

// GetAll reads items as of one moment.
func (s *meteredStore) GetAll(ctx context.Context, keys []router.TableKey) ([]layout.Record, error) {
	defer s.clients.add(time.Now())
	s.requests.Add(1)
	return s.Store.GetAll(ctx, keys)
}

// Page reads a range of items.
func (s *meteredStore) Page(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error) {
	defer s.clients.add(time.Now())
	s.requests.Add(1)
	return s.Store.Page(ctx, t, req, consistent)
}

// SearchVectors searches a vector index.
func (s *meteredStore) SearchVectors(ctx context.Context, t *catalog.Table, q router.VectorQuery) (router.VectorResult, error) {
	defer s.clients.add(time.Now())
	s.requests.Add(1)
	return s.Store.SearchVectors(ctx, t, q)
}

// Execute carries out one command, exactly once.
func (s *meteredStore) Execute(ctx context.Context, t *catalog.Table, cmd *command.Command) (command.Result, error) {
	defer s.clients.add(time.Now())
	if err := s.admit(ctx, router.TableCommand{Table: t, Command: cmd}); err != nil {
		return command.Result{}, err
	}
	res, err := s.Store.Execute(ctx, t, cmd)
	if err == nil {
		s.count(t, &res, 1)
	}
	return res, err
}

// ExecuteAll carries out commands concurrently, in any order.
func (s *meteredStore) ExecuteAll(ctx context.Context, cmds []router.TableCommand) []router.Outcome {
	defer s.clients.add(time.Now())
	return s.executeAll(ctx, cmds, s.count)
}

// jobStore is a meteredStore for bulk puts. Their writes consume capacity, but must not count as the
// requests of clients, to which they yield.
type jobStore struct{ *meteredStore }

// ExecuteAll implements items.Store.
func (s jobStore) ExecuteAll(ctx context.Context, cmds []router.TableCommand) []router.Outcome {
	return s.executeAll(ctx, cmds, s.countUnits)
}

func (s *meteredStore) executeAll(ctx context.Context, cmds []router.TableCommand, count func(*catalog.Table, *command.Result, uint64)) []router.Outcome {
	if err := s.admit(ctx, cmds...); err != nil {
		return slices.Repeat([]router.Outcome{{Err: err}}, len(cmds))
	}
	outcomes := s.Store.ExecuteAll(ctx, cmds)
	for i := range outcomes {
		if outcomes[i].Err == nil {
			count(cmds[i].Table, &outcomes[i].Result, 1)
		}
	}
	return outcomes
}

// Transact carries out all commands or none, once for a token. Each counts twice, as on DynamoDB.
func (s *meteredStore) Transact(ctx context.Context, cmds []router.TableCommand, token *command.Txn) (command.Result, error) {
	defer s.clients.add(time.Now())
	if refusal := s.admit(ctx, cmds...); refusal != nil {
		// The client would repeat it in another region, even if an earlier attempt commits.
		if token != nil {
			if res, found, err := s.ReplayOrCancel(ctx, cmds, token); found || err != nil {
				return res, err
			}
		}
		return command.Result{}, refusal
	}
	res, err := s.Store.Transact(ctx, cmds, token)
	if repeated := token != nil && res.Err == nil && !res.Applied; err == nil && !repeated {
		for i := range res.Results {
			s.count(cmds[i].Table, &res.Results[i], 2)
		}
	}
	return res, err
}

// RefillError explains why a replica that is backfilled again serves no requests.
func (s *meteredStore) RefillError(t *catalog.Table) error {
	return globaltable.RefillError(t, s.region)
}

// admit refuses all commands if a feature does not admit the write of one, or if it may add bytes to an account that is full.
func (s *meteredStore) admit(ctx context.Context, cmds ...router.TableCommand) error {
	for _, c := range cmds {
		if c.Command.Kind == command.Check {
			continue
		}
		if err := s.services.AdmitWrite(ctx, c.Table); err != nil {
			return err
		}
		if c.Command.Kind == command.Delete {
			continue
		}
		if err := s.quotas.AdmitWrite(c.Table); err != nil {
			return err
		}
	}
	return nil
}

// count counts a write, also one whose condition did not hold.
func (s *meteredStore) count(t *catalog.Table, res *command.Result, times uint64) {
	s.requests.Add(1)
	s.countUnits(t, res, times)
}

func (s *meteredStore) countUnits(t *catalog.Table, res *command.Result, times uint64) {
	if res.Err != nil && res.Err.Kind != storage.ConditionalCheckFailed {
		return
	}
	units, ok := s.units.Load(t.ID)
	if !ok {
		s.pruneDeleted()
		units, _ = s.units.LoadOrStore(t.ID, new(atomic.Uint64))
	}
	units.(*atomic.Uint64).Add(times * res.WriteUnits())
}

func (s *meteredStore) pruneDeleted() {
	for id := range s.units.Range {
		if _, ok := s.state().TableByID(id.(string)); !ok {
			s.units.Delete(id)
		}
	}
}

func (s *meteredStore) consumed(t *catalog.Table) uint64 {
	units, ok := s.units.Load(t.ID)
	if !ok {
		return 0
	}
	return units.(*atomic.Uint64).Load()
}

// feature exports CloudWatch's ConsumedWriteCapacityUnits.
func (s *meteredStore) feature(env *service.Env) (service.Service, error) {
	m := metrics.NewSet(env.Meters, "node")
	counter := m.IntCounter("roundtable.table.write.units", "{unit}", "Write capacity units consumed through this node, by table and source: Customer for client writes, GlobalTable for replicated writes.")
	m.OnScrape(func(_ context.Context, o metric.Observer) {
		for name, t := range s.state().Tables {
			o.ObserveInt64(counter, int64(s.consumed(t)), labels("", name, "Customer"))
		}
		// By region, or the sum would fall when one of them leaves.
		for _, in := range env.Replicator.Metrics().Incoming {
			o.ObserveInt64(counter, int64(in.WriteUnits), labels(in.Region, in.Table, "GlobalTable"))
		}
	})
	return service.Service{Metrics: m}, nil
}

func labels(region, table, source string) metric.MeasurementOption {
	return metric.WithAttributes(attribute.String("remote_region", region), attribute.String("table", table), attribute.String("source", source))
}
