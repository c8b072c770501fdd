package sim

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/region/destination/kinesis/kinesistest"
)

// The faults of all destinations. They last for Event.Amount.
const (
	destinationsDown    Kind = "destinations down"
	destinationsSlow    Kind = "destinations slow"
	destinationsLossy   Kind = "destinations lose acknowledgements"
	destinationsPartial Kind = "destinations reject parts of batches"
)

var (
	destinationFaults = []Kind{destinationsDown, destinationsSlow, destinationsLossy, destinationsPartial}
	errSinkDown       = errors.New("simulated failure of a destination")
)

func (w *World) beginTimedFault(e Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.timedFaults[e.Kind] = time.Now().Add(e.Amount)
}

// faultActive reports whether a request meets a timed fault.
func (w *World) faultActive(kind Kind) bool {
	w.mu.Lock()
	active := time.Now().Before(w.mu.timedFaults[kind])
	w.mu.Unlock()
	if active {
		w.notice(kind)
	}
	return active
}

// destinations returns a sink for each source of the history.
func (s *simulation) destinations() []*sink {
	if s.sinks == nil {
		for _, from := range s.plan.sources() {
			s.sinks = append(s.sinks, &sink{source: from, name: regionNames[from.region] + "-" + from.table, unordered: map[string]bool{}})
		}
	}
	return s.sinks
}

// checkSinks waits until a check accepts each destination, given the history of its table.
func (s *simulation) checkSinks(ctx context.Context, check func(*sink, tableHistory) error) error {
	for _, to := range s.sinks {
		if err := poll(ctx, patience, func() error {
			final, err := s.scan(ctx, to.source)
			if err != nil {
				return err
			}
			return check(to, s.history.historyOf(to.source, final))
		}); err != nil {
			return labeled(to.name, err)
		}
	}
	return nil
}

// countDelivered adds up a count over all destinations, once the run has ended.
func (s *simulation) countDelivered(count func(*sink) int) (sum int) {
	for _, to := range s.sinks {
		sum += count(to)
	}
	return sum
}

// sink is the function, the Kinesis stream and the warehouse of one table in one region.
type sink struct {
	source
	name string

	mu      sync.Mutex
	invoked []change
	kinesis kinesistest.Service
	// unordered has the partition keys that occurred twice in one PutRecords call.
	unordered map[string]bool
	warehouse fakeWarehouse
}

// sinkClient is the destinations as one process reaches them.
type sinkClient struct {
	s       *simulation
	process *Process
}

// do carries out a request under the sink's lock. One that was sent takes effect even if its sender
// has died or given up meanwhile.
func (c sinkClient) do(ctx context.Context, name string, request func(*sink) error) error {
	delay := storeLatency
	if c.s.faultActive(destinationsDown) || c.process.killed.Load() || ctx.Err() != nil {
		return errors.Join(errSinkDown, ctx.Err())
	}
	if c.s.faultActive(destinationsSlow) {
		delay += time.Duration(c.s.random.below(int64(5 * time.Second)))
	}
	time.Sleep(delay)
	s := c.s.sinks[slices.IndexFunc(c.s.sinks, func(s *sink) bool { return s.name == name })]
	s.mu.Lock()
	defer s.mu.Unlock()
	err := request(s)
	if c.s.faultActive(destinationsLossy) && c.s.random.below(2) == 0 {
		return errSinkDown
	}
	return cmp.Or(ctx.Err(), err)
}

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
