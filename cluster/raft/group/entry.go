package group

import (
	"bytes"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// The bytes reserved in an entry for the batch header, and for the length prefix of each command and prior.
const (
	entryOverhead   = 48
	commandOverhead = 5
	priorOverhead   = 2
)

// maxEntryCommands is the number of commands whose length prefixes fit in an entry.
const maxEntryCommands = (limits.MaxEntryBytes - limits.MaxCommandBytes - entryOverhead) / commandOverhead

// clusterVersion returns the cluster version at which this peer writes entries as leader. That is the region's version, or a
// higher one that an entry of this group already used: the leader that wrote it knew that every node in the region
// can read it.
func (g *Group) clusterVersion() command.ClusterVersion {
	return min(max(g.opts.Level(), g.opts.Machine.Meta().ClusterVersion), command.NewestVersion)
}

// unwritable returns an error for a command that the cluster version does not allow, or that this binary does not
// know. If it were logged, all peers would reject it permanently. A later leader or a higher cluster version may
// accept it.
func (g *Group) unwritable(cmd []byte) error {
	if needs := command.RequiredVersion(cmd); needs > command.MinVersion && needs > g.clusterVersion() {
		return storage.Errorf(storage.Unavailable, "this request requires a higher cluster version: finish upgrading the region's nodes")
	}
	return nil
}

// timestamp reads the hybrid clock, which follows a reset of the partition's versions. Apply ignores
// the old time only while it is far away: in its last minute, versions would be ahead again.
func (p *proposer) timestamp(nowMillis int64) hlc.Timestamp {
	t, limit := p.clock.Now(nowMillis), nowMillis+command.FutureMillis
	if t.Millis() <= limit {
		return t
	}
	if latest := p.opts.Machine.Meta().MaxTime; latest.Millis() <= limit {
		p.clock = hlc.Clock{}
		p.clock.Observe(latest)
		return p.clock.Now(nowMillis)
	}
	return t
}

// entry encodes the log entry for a batch that is being proposed.
func (p *proposer) entry(batch []proposal, now time.Time) []byte {
	size := entryOverhead
	p.cmds = p.cmds[:0]
	for i := range batch {
		size += len(batch[i].cmd) + commandOverhead
		p.cmds = append(p.cmds, batch[i].cmd)
	}
	entry := command.Batch{
		Level:      p.clusterVersion(),
		Time:       p.timestamp(now.UnixMilli()),
		WallMillis: now.UnixMilli(),
		Writer:     p.writer,
		Commands:   p.cmds,
	}
	if p.opts.UnconfirmedSince != nil {
		entry.UnconfirmedSince, entry.Start = p.opts.UnconfirmedSince(p.opts.ID, entry.Time)
	}
	if len(p.pipeline.batches) == 0 { // priors hold only if all earlier entries have been applied here
		entry.Priors = p.opts.Machine.Priors(p.cmds, p.opts.Tuning.AlwaysPriors)
	}
	for _, prior := range entry.Priors.Of {
		size += len(prior) + priorOverhead
	}
	if size > limits.MaxEntryBytes {
		entry.Priors = command.Priors{} // they are only hints, and the commands fit without them
	}
	// The log and the peers' senders keep the entry, so its memory is not reused.
	plain := entry.Append(make([]byte, 0, size))
	data := entry.Compress(plain)
	clear(p.cmds)
	if len(data) < len(plain) {
		p.compressed.Store(&compressedEntry{data: data, plain: plain})
	}
	return data
}

// compressedEntry is both forms of an entry's data.
type compressedEntry struct{ data, plain []byte }

// machineEntry converts an entry for the machine. It spares a leader decoding what it has just compressed.
func (g *Group) machineEntry(l *raft.Log) machine.Entry {
	e := machine.Entry{Index: l.Index, Term: l.Term, Configuration: l.Type == raft.LogConfiguration, Data: l.Data}
	if last := g.compressed.Load(); last != nil && bytes.Equal(last.data, l.Data) {
		e.Data = last.plain
	}
	return e
}
