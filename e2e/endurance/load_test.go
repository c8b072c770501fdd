package endurance

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// clientPause is the mean time between the requests of a client that merges or transfers.
const clientPause = time.Second

// load is the clients that run throughout: a writer for each table and region, and two applications of `roundtable chaos`.
type load struct {
	writers   []*writer
	merge     *traffic.Merge
	transfers *traffic.Transfers
	// acknowledged counts the writers' puts since start.
	acknowledged atomic.Int64

	seed    uint64
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	// transferring is set once the transfers have started.
	transferring bool
	unexpected   atomic.Pointer[error]
}

func newLoad(t *testing.T, regions []*local.Region, tables []*table, seed uint64) *load {
	l := &load{seed: seed}
	l.ctx, l.cancel = context.WithCancel(t.Context())
	t.Cleanup(l.stop)
	call := must.Get(sdk.NewCall(l.ctx, regions))
	l.merge = &traffic.Merge{Table: mergingTable, Regions: local.Regions, Call: call}
	l.transfers = &traffic.Transfers{Table: strongTable, Regions: local.Regions, Call: call, Key: func(name string) (string, string) {
		return fmt.Sprintf(`"id": {"S": %q}`, name), fmt.Sprintf("id = '%s'", name)
	}}
	for _, table := range tables {
		for region := range regions {
			random := rand.New(rand.NewPCG(seed, uint64(len(l.writers))))
			l.writers = append(l.writers, &writer{load: l, table: table, region: region, call: call, random: random, numbers: map[string]int{}})
		}
	}
	return l
}

// fill writes every item once, so that the tables keep their size from then on.
func (l *load) fill(ctx context.Context) error {
	for _, w := range l.writers {
		if err := w.fill(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (l *load) start() {
	for _, w := range l.writers {
		l.running.Go(func() { w.run(l.ctx) })
	}
	l.merge.Start(l.ctx, l.seed, clientPause)
	l.atStop(l.merge.Stop)
}

func (l *load) startTransfers() {
	l.transferring = true
	l.transfers.Start(l.ctx, l.seed, clientPause)
	l.atStop(l.transfers.Stop)
}

func (l *load) atStop(do func()) {
	l.running.Go(func() {
		<-l.ctx.Done()
		do()
	})
}

func (l *load) stop() {
	l.cancel()
	l.running.Wait()
}

// progress waits until every table has taken writes in every region, and the strong table transactions.
func (l *load) progress(ctx context.Context) error {
	errs := loop.Map(l.writers, func(w *writer) error {
		before := w.batches.Load()
		return local.Until(ctx, fmt.Sprintf("a write to %s in %s", w.table.name, local.Regions[w.region]), func(context.Context) (bool, error) {
			return w.batches.Load() > before, nil
		})
	})
	if l.transferring {
		errs = append(errs, l.transfers.Progress(ctx))
	}
	return errors.Join(errs...)
}

// failure returns the first wrong response to a writer since the last call.
func (l *load) failure() error {
	if err := l.unexpected.Swap(nil); err != nil {
		return *err
	}
	return nil
}
