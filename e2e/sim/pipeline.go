package sim

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/engine"
)

func (n *Node) freeSpace(string) (engine.Space, error) {
	space := engine.Space{Free: 1 << 40, Total: 1 << 40}
	if n.full.Load() {
		space.Free = 32 << 20
		n.region.world.notice(DiskFull, DisksFull)
	}
	return space, nil
}

func (r *Region) fillDisks(e Event, target *Node) {
	for _, n := range r.Nodes {
		n.full.Store(e.Kind == DisksFull || e.Kind == DiskFull && n == target)
	}
}

// storeLatency is that of a healthy object store.
const storeLatency = 10 * time.Millisecond

var errStoreDown = errors.New("simulated failure of the object store")

// faultyStore is the world's object store as one process reaches it.
type faultyStore struct{ process *Process }

// do carries out a request. One that was sent takes effect even if the process dies meanwhile.
func (s faultyStore) do(ctx context.Context, request func(objstore.Store) error) error {
	region := s.process.node.region
	fault, delay := Event{}, storeLatency
	if e := region.storeFault.Load(); e != nil {
		fault = *e
		region.world.notice(e.Kind)
	}
	if fault.Kind == StoreDown || s.process.ctx.Err() != nil {
		return errStoreDown
	}
	if fault.Kind == StoreSlow {
		delay += time.Duration(region.world.random.below(int64(fault.Amount) + 1))
	}
	time.Sleep(delay)
	err := request(region.world.objects)
	if err == nil && fault.Kind == StoreLossy && region.world.random.below(3) == 0 {
		return errStoreDown
	}
	return errors.Join(err, ctx.Err())
}

// Put implements objstore.Store.
func (s faultyStore) Put(ctx context.Context, key string, body io.ReadSeeker) error {
	return s.do(ctx, func(to objstore.Store) error { return to.Put(context.WithoutCancel(ctx), key, body) })
}

// Get implements objstore.Store.
func (s faultyStore) Get(ctx context.Context, key string, offset, length int64) (body io.ReadCloser, _ error) {
	err := s.do(ctx, func(from objstore.Store) (err error) {
		body, err = from.Get(ctx, key, offset, length)
		return err
	})
	return body, err
}

// List implements objstore.Store.
func (s faultyStore) List(ctx context.Context, prefix, after string, limit int) (page []objstore.Object, _ error) {
	err := s.do(ctx, func(from objstore.Store) (err error) {
		page, err = from.List(ctx, prefix, after, limit)
		return err
	})
	return page, err
}

// Delete implements objstore.Store.
func (s faultyStore) Delete(ctx context.Context, key string) error {
	return s.do(ctx, func(from objstore.Store) error { return from.Delete(context.WithoutCancel(ctx), key) })
}
