package sim

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
)

// preload enables TTL, and fills the orders with items that do not compress.
func (r *replicaRun) preload(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	first := r.Regions[0]
	if err := r.retry(ctx, func(ctx context.Context) error {
		return first.Change(ctx, func(t *catalog.Table) { t.Expires = attributeExpiry })
	}); err != nil {
		return fmt.Errorf("enable TTL: %w", err)
	}
	random := rand.New(rand.NewPCG(r.plan.Seed, 0x10ad))
	var writers sync.WaitGroup
	for i := range r.plan.Replicas.Items {
		value := make([]byte, r.plan.Replicas.ItemBytes*3/4)
		for j := range value {
			value[j] = byte(random.Uint32())
		}
		name := fmt.Sprint("preloaded-", i)
		op := traffic.Operation{Key: traffic.Key{Table: Orders, Name: name}, Kind: check.Write, Tag: name, Value: base64.StdEncoding.EncodeToString(value)}
		expiry := r.drawExpiry(random)
		writers.Go(func() { r.write(ctx, first.Nodes[0], op, expiry) })
	}
	writers.Wait()
	if r.writes.tally.Done != r.plan.Replicas.Items {
		return fmt.Errorf("preload: %+v", r.writes.tally)
	}
	return r.retry(ctx, func(context.Context) error { return r.agreed(nil) })
}

// drawExpiry returns no expiry, one during the run, or one after it that a fast clock has already passed.
func (r *replicaRun) drawExpiry(random *rand.Rand) time.Time {
	switch random.IntN(8) {
	case 0:
		return time.Now().Add(upTo(random, 20*time.Second)).Truncate(time.Second)
	case 1:
		return time.Now().Add(90 * time.Minute).Truncate(time.Second)
	}
	return time.Time{}
}

// writer is the client of a region. It writes new items, and overwrites and deletes a few of its own and
// a few that all regions share. It knows nothing of replica changes.
func (r *replicaRun) writer(ctx context.Context, region *Region) {
	random := rand.New(rand.NewPCG(r.plan.Seed, uint64(region.index)))
	for n := 0; ctx.Err() == nil; n++ {
		time.Sleep(upTo(random, 2*r.plan.Pause))
		tag := fmt.Sprintf("%s.%d", region.Name, n)
		op := traffic.Operation{Key: traffic.Key{Table: Orders, Name: tag}, Kind: check.Write, Tag: tag, Value: tag}
		expiry := r.drawExpiry(random)
		if random.IntN(2) == 0 {
			op.Key.Name = fmt.Sprintf("%s-%d", []string{"shared", region.Name}[random.IntN(2)], random.IntN(8))
			op.Kind, expiry = []check.Kind{check.Write, check.Write, check.Delete}[random.IntN(3)], time.Time{}
		}
		r.write(ctx, region.Nodes[random.IntN(nodesPerRegion)], op, expiry)
	}
}

// write carries out an operation if the node's API would accept it.
func (r *replicaRun) write(ctx context.Context, n *Node, op traffic.Operation, expiry time.Time) {
	p, ok := n.Up()
	if !ok || !p.servesOrders() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	a := Store{process: p, expiry: expiry}.Do(ctx, op)
	r.writes.add(n.region, op, expiry, a)
	if ahead := time.Until(time.UnixMilli(a.State.Version.Time.Millis())); ahead > time.Minute {
		r.futureVersions.Store(true)
		if n.region.index != r.plan.Replicas.WrongClock || r.plan.regionsStayConnected() {
			r.violated(NoFutureVersions, "%s wrote %s with a version that is %v ahead", n.host, op.Key.Name, ahead)
		}
	}
}

func (p *Process) servesOrders() bool {
	t, ok := p.Node.Router().Table(Orders)
	return ok && t.Status != catalog.Creating && t.Status != catalog.Deleting && !t.Closed(p.node.region.Name)
}

// watchExpiry looks every second for unexpired items that a region with a right clock has deleted.
func (r *replicaRun) watchExpiry(ctx context.Context) {
	_ = r.Await(ctx, time.Second, func() bool {
		for _, region := range r.Regions {
			if up := region.processes(); len(up) > 0 && region.index != r.plan.Replicas.WrongClock {
				if err := r.checkUnexpired(ctx, up[0]); err != nil {
					r.violated(NoEarlyExpiry, "%s: %v", up[0].node.host, err)
					return true
				}
			}
		}
		return false
	})
}

func (r *replicaRun) checkUnexpired(ctx context.Context, p *Process) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	t, ok := p.Node.Router().Table(Orders)
	if !ok {
		return nil
	}
	var early []error
	for name, expiry := range r.writes.unexpired() {
		key, err := t.EncodeKey(keyOf(&t.Table, name))
		if err != nil {
			return err
		}
		stored, err := p.Node.Router().Stored(ctx, t, key, false)
		if err != nil {
			break // the next round reads again
		}
		if left := time.Until(expiry); stored.Tombstone && left > 0 {
			early = append(early, fmt.Errorf("%s is deleted %v before its expiry", name, left))
		}
	}
	return errors.Join(early[:min(len(early), 3)]...)
}
