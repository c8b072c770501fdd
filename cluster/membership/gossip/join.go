package gossip

import (
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	// Seeds and lost nodes are retried with a backoff that doubles from firstRejoin to lastRejoin. memberlist
	// forgets dead nodes, so without this the two sides of a network partition would never reconnect.
	firstRejoin = time.Second
	lastRejoin  = 30 * time.Second
	// lostMemory is how long a lost node is retried.
	lostMemory = 24 * time.Hour
)

// join keeps contacting nodes that are missing from the member list, until this node leaves or closes.
func (m *Members) join() {
	backoff := loop.Backoff{Min: firstRejoin, Max: lastRejoin}
	for ; m.ctx.Err() == nil; loop.Wait(m.ctx, backoff.Next(), m.seeded) {
		select {
		case <-m.left:
			return
		default:
		}
		seeds, lost := m.missing()
		for _, seed := range seeds {
			addrs, err := resolve(m.ctx, seed, m.port)
			if err != nil {
				m.options.Logger.Debug("failed to resolve a seed", "seed", seed, "error", err)
			}
			lost = append(lost, addrs...)
		}
		for _, addr := range lost {
			if m.ctx.Err() != nil {
				return
			}
			if _, err := m.list.Join([]string{addr}); err != nil {
				m.options.Logger.Debug("failed to join gossip", "addr", addr, "error", err)
			}
		}
	}
}

// SetSeeds replaces Options.Seeds, and tries the new ones at once.
func (m *Members) SetSeeds(seeds []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.options.Seeds = seeds
	loop.Signal(m.seeded)
}

// missing returns the addresses to join: seeds that belong to no known live node, and those of lost nodes.
func (m *Members) missing() (seeds, lost []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	have := make(map[string]bool)
	for _, s := range m.mu.alive {
		have[s.addr] = true
	}
	for _, s := range m.options.Seeds {
		if !have[s] {
			have[s] = true
			seeds = append(seeds, s)
		}
	}
	for name, s := range m.mu.lost {
		if time.Since(s.at) > lostMemory || m.mu.latest[s.meta.NodeID].Boot > s.meta.Boot {
			delete(m.mu.lost, name)
			continue
		}
		if !have[s.addr] {
			have[s.addr] = true
			lost = append(lost, s.addr)
		}
	}
	slices.Sort(lost)
	return seeds, lost
}
