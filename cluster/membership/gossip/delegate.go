package gossip

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
)

// delegate is what memberlist calls. It does so under its own locks, so nothing
// here calls memberlist or waits.
type delegate struct{ m *Members }

var (
	_ memberlist.Delegate      = delegate{}
	_ memberlist.EventDelegate = delegate{}
	_ memberlist.AliveDelegate = delegate{}
)

// NodeMeta implements memberlist.Delegate.
func (d delegate) NodeMeta(int) []byte {
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	return d.m.mu.encoded
}

// NotifyMsg implements memberlist.Delegate. There are no messages of ours.
func (d delegate) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (d delegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (d delegate) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (d delegate) MergeRemoteState([]byte, bool) {}

// NotifyAlive implements memberlist.AliveDelegate: what it returns an error for
// does not enter the list, and is not passed on.
func (d delegate) NotifyAlive(n *memberlist.Node) error {
	if n.Name == d.m.name {
		return nil
	}
	meta, err := decodeMeta(n.Meta)
	if err == nil {
		err = d.m.options.Stranger(meta)
	}
	if err != nil {
		d.m.passOver(n, err)
	}
	return err
}

// NotifyJoin implements memberlist.EventDelegate.
func (d delegate) NotifyJoin(n *memberlist.Node) { d.saw(n) }

// NotifyUpdate implements memberlist.EventDelegate.
func (d delegate) NotifyUpdate(n *memberlist.Node) { d.saw(n) }

func (d delegate) saw(n *memberlist.Node) {
	m := d.m
	meta, err := decodeMeta(n.Meta)
	if err != nil {
		return // NotifyAlive has seen to it
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.alive[n.Name] = seen{meta: meta, addr: n.Address()}
	delete(m.mu.lost, n.Name)
	m.preferNewestLocked(meta.NodeID, &meta)
	loop.Signal(m.changed)
}

// preferNewestLocked makes the live process with the most starts a node's latest. A lost one does not
// compete, because it may have run from a copy of the disk that has had more starts.
func (m *Members) preferNewestLocked(id cluster.NodeID, newest *Meta) {
	for _, s := range m.mu.alive {
		if s.meta.NodeID == id && (newest == nil || s.meta.Boot > newest.Boot) {
			newest = &s.meta
		}
	}
	if newest != nil {
		m.mu.latest[id] = *newest
	}
}

// NotifyLeave implements memberlist.EventDelegate.
func (d delegate) NotifyLeave(n *memberlist.Node) {
	m := d.m
	m.mu.Lock()
	defer m.mu.Unlock()
	if s, ok := m.mu.alive[n.Name]; ok {
		delete(m.mu.alive, n.Name)
		// Dead or gone on purpose: memberlist does not say here.
		s.at = time.Now()
		m.mu.lost[n.Name] = s
		m.preferNewestLocked(s.meta.NodeID, nil)
	}
	loop.Signal(m.changed)
}

// logWriter passes memberlist's log lines on. They look like
// "[WARN] memberlist: Refuting a suspect message".
//
// Most are of the comings and goings of nodes, which package transport tells, or of
// probes and joins that failed: the node lives with that, as gossip is a hint. What
// memberlist calls an error and the network did not do is for operators to mend, such
// as a wrong key. It comes with every message, and is told once a minute.
type logWriter struct {
	log  *slog.Logger
	said *atomic.Int64 // when an error was told last, in Unix seconds
}

// passing is what errors of the network have in them.
var passing = [][]byte{
	[]byte("dial "), []byte("timeout"), []byte("refused"), []byte("reset by peer"), []byte("broken pipe"),
	[]byte("EOF"), []byte("no route to host"), []byte("unreachable"), []byte("closed"), []byte("deadline"),
}

func (w logWriter) Write(line []byte) (int, error) {
	text, level := bytes.TrimSpace(line), slog.LevelDebug
	if end := bytes.Index(text, []byte("] ")); end > 0 && text[0] == '[' {
		if bytes.HasPrefix(text, []byte("[ERR")) && !slices.ContainsFunc(passing, func(words []byte) bool { return bytes.Contains(text, words) }) {
			level = w.errorLevel()
		}
		text = text[end+2:]
	}
	w.log.Log(context.Background(), level, string(text))
	return len(line), nil
}

// errorLevel lets an error a minute be seen.
func (w logWriter) errorLevel() slog.Level {
	now, said := time.Now().Unix(), w.said.Load()
	if now-said >= 60 && w.said.CompareAndSwap(said, now) {
		return slog.LevelWarn
	}
	return slog.LevelDebug
}
