// Package rollback detects that a disk was restored from an earlier copy, and repairs the
// consequences.
//
// Nodes record each other's incarnation (boot count and log position) and exchange it in the
// handshake. A node that learns of an incarnation missing from its own history has been rolled back
// and may have forgotten votes and entries. It persists that fact, continues its boot count after
// the forgotten starts, and package host keeps its peers on probation until they have caught up.
package rollback

import (
	"context"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

const (
	// restartCheckInterval is how often restarts of other nodes are persisted.
	restartCheckInterval = time.Second
	// positionSaveInterval is how often their log positions are persisted.
	positionSaveInterval = 10 * time.Second
)

// DetectorOptions configures a Detector.
type DetectorOptions struct {
	ID cluster.NodeID
	// Process distinguishes this process from others started from the same disk or a copy.
	Process   uint64
	Identity  *datadir.Identity
	Catalog   Catalog
	Transport Transport
	Log       Log
	// Fatal stops the node.
	Fatal  func(error)
	Logger *slog.Logger
}

// Detector compares incarnations with other nodes.
type Detector struct {
	opts      DetectorOptions
	suspected atomic.Bool
	// detected wakes Repairer.Run.
	detected chan struct{}
}

// NewDetector returns a Detector.
func NewDetector(o DetectorOptions) *Detector {
	det := &Detector{opts: o, detected: make(chan struct{}, 1)}
	if o.Identity.Read().RolledBack {
		det.suspected.Store(true)
		loop.Signal(det.detected)
	}
	return det
}

// RecordStart persists a new incarnation. Call it with the directory locked, before any handshake.
func RecordStart(id *datadir.Identity, process, position uint64) error {
	return id.Update(func(f *datadir.Record) {
		f.Boot++
		f.AddStart(datadir.Start{Boot: f.Boot, Process: process, Position: position})
	})
}

// Suspected reports whether this disk may lack something that the node has acknowledged.
func (det *Detector) Suspected() bool { return det.suspected.Load() }

// Observe checks an incarnation of this node that another node has seen.
func (det *Detector) Observe(by cluster.NodeID, l transport.Incarnation) {
	now := det.opts.Identity.Read()
	if l.Store != now.Store || now.Includes(l, now.Boot, det.opts.Log.Position()) {
		return
	}
	det.suspected.Store(true) // takes effect before it is durable
	err := det.opts.Identity.Update(func(f *datadir.Record) {
		if f.Includes(l, f.Boot, det.opts.Log.Position()) {
			return
		}
		f.RolledBack = true
		f.Boot = max(f.Boot, l.Boot) + 1
		f.Starts = nil
		f.AddStart(datadir.Start{Boot: f.Boot, Process: det.opts.Process, Position: det.opts.Log.Position()})
	})
	if err != nil {
		det.opts.Fatal(err)
		return
	}
	det.opts.Logger.Error("disk rollback detected: acknowledged writes are missing; this node will not vote until it has caught up",
		"start", now.Boot, "known", l.Boot, "by", by)
	loop.Signal(det.detected)
}

// clear ends the suspicion, on disk first.
func (det *Detector) clear() error {
	if err := det.opts.Identity.Update(func(f *datadir.Record) { f.RolledBack = false }); err != nil {
		return err
	}
	det.suspected.Store(false)
	return nil
}

// LastSeen is the latest known incarnation of another node.
func (det *Detector) LastSeen(id cluster.NodeID) transport.Incarnation {
	l := transport.Latest(det.opts.Transport.LastIncarnation(id), det.opts.Identity.Read().Incarnations[id])
	if known, ok := det.opts.Catalog.State().Nodes[id]; ok {
		l = transport.Latest(l, IncarnationOf(known))
	}
	return l
}

// IncarnationOf is the incarnation in a node's catalog record.
func IncarnationOf(known *catalog.Node) transport.Incarnation {
	return transport.Incarnation{Store: known.Store, Boot: known.Boot, Process: known.Process}
}

// Save persists the other nodes' incarnations if one has restarted or, with all set, if any log has
// advanced.
func (det *Detector) Save(all bool) error {
	before := det.opts.Identity.Read().Incarnations
	seen := maps.Clone(before)
	if seen == nil {
		seen = map[cluster.NodeID]transport.Incarnation{}
	}
	changed := false
	for id := range det.opts.Catalog.State().Nodes {
		if l := transport.Latest(det.opts.Transport.LastIncarnation(id), before[id]); id != det.opts.ID && l != before[id] {
			seen[id] = l
			changed = changed || all || l.Boot != before[id].Boot || l.Store != before[id].Store
		}
	}
	if !changed {
		return nil
	}
	return det.opts.Identity.Update(func(f *datadir.Record) { f.Incarnations = seen })
}

// Run saves incarnations periodically until ctx ends.
func (det *Detector) Run(ctx context.Context) {
	noted := time.Now()
	for ctx.Err() == nil {
		loop.Sleep(ctx, restartCheckInterval)
		all := time.Since(noted) >= positionSaveInterval
		if all {
			noted = time.Now()
		}
		if err := det.Save(all); err != nil {
			det.opts.Fatal(err)
			return
		}
	}
}
