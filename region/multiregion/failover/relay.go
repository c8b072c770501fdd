package failover

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	// maxRelays bounds the relays that scan at once.
	maxRelays = 4
	// relayRetention is how long a relay that has finished or failed waits for the next request.
	relayRetention = time.Minute
)

// relayID names the relay of a table to a target. Its result holds for one evacuation and replica set.
type relayID struct{ evacuation, tableID, set, target string }

// relay passes on the writes of third regions. It outlives a request, because it scans the table.
type relay struct {
	cancel context.CancelFunc
	// began is the start of the last attempt in region time, and used when it succeeded or was last polled.
	began, used time.Time
	sent        int
	done        bool
	// err is why the previous attempt failed.
	err error
	// reachable has the third regions that responded since the relay was created.
	reachable map[string]bool
}

// abandoned spares a first attempt, which a repeated command can join.
func (r relay) abandoned() bool {
	return (r.done || r.err != nil) && time.Since(r.used) > relayRetention
}

func (r relay) progress() string {
	if r.err != nil {
		return fmt.Sprintf("relaying them failed, and is being retried: %v", r.err)
	}
	return fmt.Sprintf("comparing the replicas to relay them (%d items sent)", r.sent)
}

// relays is this node's relays. mu also guards their fields.
type relays struct {
	slots chan struct{}
	tasks sync.WaitGroup

	mu     sync.Mutex
	all    map[relayID]*relay
	closed bool
}

func (rs *relays) locked(do func()) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	do()
}

// drop stops and forgets the relays that match.
func (rs *relays) drop(match func(relayID, *relay) bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for id, r := range rs.all {
		if match(id, r) {
			r.cancel()
			delete(rs.all, id)
		}
	}
}

func (rs *relays) close() {
	rs.locked(func() { rs.closed = true })
	rs.drop(func(relayID, *relay) bool { return true })
	rs.tasks.Wait()
}

// pollRelay returns the state of a relay, which it starts if necessary. reachable says whether the
// source of the writes responds.
func (s *Service) pollRelay(w thirdWrites, reachable bool) relay {
	rs, id := &s.relays, w.relay
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.closed {
		return relay{}
	}
	// The last writes of a region that was lost meanwhile may have arrived behind the scan, and
	// nothing else is going to deliver them.
	if r := rs.all[id]; r != nil && r.done && r.reachable[w.source] && !reachable {
		r.cancel()
		delete(rs.all, id)
	}
	if rs.all[id] == nil {
		ctx, cancel := context.WithCancel(context.Background())
		r := &relay{cancel: cancel, reachable: map[string]bool{}}
		rs.all[id] = r
		rs.tasks.Go(func() { s.runRelay(ctx, r, w.table, id.target) })
	}
	if reachable {
		rs.all[id].reachable[w.source] = true
	}
	rs.all[id].used = time.Now()
	return *rs.all[id]
}

func (s *Service) runRelay(ctx context.Context, r *relay, t *catalog.Table, target string) {
	rs := &s.relays
	for retry := (loop.Backoff{Min: time.Second, Max: 30 * time.Second}); ; {
		select {
		case rs.slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		began := s.node.Now()
		err := s.env.Replicator.Repairer().Relay(ctx, t, target, func(items int) { rs.locked(func() { r.sent += items }) })
		<-rs.slots
		rs.locked(func() {
			if r.began, r.done, r.err = began, err == nil, err; r.done {
				r.used = time.Now()
			}
		})
		if err == nil {
			s.env.Logger.Info("failover: relayed the writes of third regions", "table", t.Name, "remote_region", target, "count", r.sent)
		}
		if err == nil || !retry.Sleep(ctx) {
			return
		}
	}
}

// pruneRelays drops the relays that no request can use any more.
func (s *Service) pruneRelays(context.Context) error {
	s.relays.drop(func(id relayID, r *relay) bool {
		state := s.state()
		t, ok := state.TableByID(id.tableID)
		return !ok || s.relayID(state, t, id.target) != id || r.abandoned()
	})
	return nil
}

// relayID returns the zero value unless the table is global and evacuated.
func (s *Service) relayID(state *catalog.State, t *catalog.Table, target string) relayID {
	e := state.Evacuation(s.env.Region, t.ID)
	if e == nil || t.Global == nil {
		return relayID{}
	}
	return relayID{e.ID, t.ID, t.Global.ReplicaSetID(), target}
}
