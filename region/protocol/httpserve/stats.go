package httpserve

import "sync"

// Stats counts connections.
type Stats struct {
	// Open is the current number, and Limit the maximum, 0 for none.
	Open, Limit int64
	// Waited counts the connections that had to wait at the limit, and Paced those that Server.Pace delayed.
	Waited, Paced int64
}

// Monitor adds up the Stats of servers. The zero value is ready, and safe for concurrent use.
type Monitor struct {
	mu      sync.Mutex
	servers []*Server
}

// Add includes a server, after its MaxConns. It does nothing if m is nil.
func (m *Monitor) Add(s *Server) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.servers = append(m.servers, s)
}

// Stats returns the sum over all servers.
func (m *Monitor) Stats() (total Stats) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.servers {
		total.Open += int64(s.open())
		total.Limit += int64(s.maxConns)
		total.Waited += s.waited.Load()
		total.Paced += s.delayed.Load()
	}
	return total
}
