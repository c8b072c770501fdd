package failover

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/duty"
)

const (
	// maxRelays bounds the relays that scan at once.
	maxRelays = 4
	// relayRetention is how long the result of a relay waits for the next request.
	relayRetention = time.Minute
)

// relayID names the relay of a table to a target. Its result holds for one evacuation and replica set.
type relayID struct{ evacuation, tableID, set, target string }

// relay passes on the writes of third regions. It outlives a request, because it scans the table.
type relay struct {
	cancel context.CancelFunc
	// began is the start of the last attempt in region time, and used when it ended or was last polled.
	began, used time.Time
	sent        int
	done        bool
	// err is why the previous attempt failed.
	err error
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

// pollRelay returns the state of a relay, which it starts if necessary.
func (s *Service) pollRelay(id relayID, t *catalog.Table) relay {
	rs := &s.relays
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.closed {
		return relay{}
	}
	if rs.all[id] == nil {
		ctx, cancel := context.WithCancel(context.Background())
		r := &relay{cancel: cancel}
		rs.all[id] = r
		rs.tasks.Go(func() { s.runRelay(ctx, r, t, id.target) })
	}
	rs.all[id].used = time.Now()
	return *rs.all[id]
}

func (s *Service) runRelay(ctx context.Context, r *relay, t *catalog.Table, target string) {
	rs := &s.relays
	for retry := (duty.Backoff{Min: time.Second, Max: 30 * time.Second}); ; {
		select {
		case rs.slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		began := s.node.Now()
		err := s.env.Replicator.Repairer().Relay(ctx, t, target, func(items int) { rs.locked(func() { r.sent += items }) })
		<-rs.slots
		rs.locked(func() { r.began, r.used, r.done, r.err = began, time.Now(), err == nil, err })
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
		return !ok || s.relayID(state, t, id.target) != id || r.done && time.Since(r.used) > relayRetention
	})
	return nil
}

// relayID returns the zero value unless the table is global and evacuated.
func (s *Service) relayID(state *catalog.State, t *catalog.Table, target string) relayID {
	e := state.Evacuation(s.env.Region, t.ID)
	if e == nil || t.Global == nil {
		return relayID{}
	}
	return relayID{e.ID, t.ID, t.Global.Set(), target}
}
