package group

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/storage/command"
)

// Load is what a peer has applied since it started.
type Load struct {
	// Bytes counts entries before compression.
	Commands, Bytes uint64
	// Applying is the time that it took. A group applies on one core.
	Applying time.Duration
	// Backlog is set if more commands wait now than fit in one entry.
	Backlog bool
}

type loadCounters struct {
	commands, bytes atomic.Uint64
	applying        atomic.Int64
}

func (c *loadCounters) add(logs []*raft.Log, results [][]command.Result, took time.Duration) {
	var commands, bytes int
	for i := range results {
		commands += len(results[i])
		bytes += command.PlainSize(logs[i].Data)
	}
	c.commands.Add(uint64(commands))
	c.bytes.Add(uint64(bytes))
	c.applying.Add(int64(took))
}

// Load returns the peer's counters.
func (g *Group) Load() Load {
	return Load{
		Commands: g.load.commands.Load(), Bytes: g.load.bytes.Load(),
		Applying: time.Duration(g.load.applying.Load()), Backlog: g.queue.backlog(),
	}
}

func (q *queue) backlog() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.mu.clients.waiting) > q.limits.batchCommands || q.mu.clients.bytes > q.limits.batchBytes
}
