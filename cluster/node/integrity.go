package node

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/repair/diskrepair"
	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	defaultScrubEvery        = 7 * 24 * time.Hour
	defaultComparePeersEvery = 24 * time.Hour
)

// IntegrityConfig schedules the background checks. 0 means the default, and less than 0 never.
type IntegrityConfig struct {
	ScrubEvery, ComparePeersEvery time.Duration
}

// Verify scrubs the nodes of this node's cluster and compares the peers of its groups, now. With
// tableIDs it covers only the groups of those tables and the nodes that hold them. progress is
// called about once a second, on the caller's goroutine. The findings are those of this call and all
// earlier ones that are not repaired. If ctx ends, Verify returns the result so far and an error.
//
// With o.Keep, it resolves each comparison that has no winner by overwriting the other peers with the
// copy on that node, whose counts are corrected if they do not match. A group in which that copy
// cannot be kept is left alone, and listed as unchecked with the reason.
func (n *Node) Verify(ctx context.Context, tableIDs []string, o integrity.VerifyOptions, progress func(integrity.Verification)) (integrity.Verification, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(n.ctx, func() { cancel(storage.Errorf(storage.Unavailable, "node %s is stopping", n.config.ID)) })()
	return n.Checker.Verify(ctx, tableIDs, o, progress)
}

// AdmitBackfill returns nil if a local peer's items match their counts, so that a backfill may read
// them. It does not wait for a large peer to be counted: the error then matches errcode.CountPending.
func (n *Node) AdmitBackfill(m *machine.Partition) error {
	return n.Checker.AdmitCopy(m, 10*time.Millisecond)
}

func (n assembler) wireIntegrity() {
	dir := n.config.Dir
	if n.config.InMemory {
		dir = ""
	}
	n.scrubber = &diskrepair.Scrubber{Disk: n.disk, Engine: n.engine, Sealer: n.sealer, Fatal: n.config.Fatal, Events: n.emit}
	n.scrubber.Log = diskrepair.NewLogRepair(n.disk, n.host.DiscardLost, n.config.Fatal, n.emit)
	n.Checker = integrity.New(integrity.Options{
		ID:           n.config.ID,
		Dir:          dir,
		Events:       n.emit,
		ScrubEvery:   max(0, cmp.Or(n.config.Integrity.ScrubEvery, defaultScrubEvery)),
		CompareEvery: max(0, cmp.Or(n.config.Integrity.ComparePeersEvery, defaultComparePeersEvery)),
		Catalog:      n.catalog,
		Host:         n.host,
		Transport:    n.transport,
		Peer:         n.Peer,
		Scrub:        n.scrubber.Scrub,
		ScrubBytes:   n.scrubber.Bytes,
		Damage:       func() []finding.Finding { return slices.Concat(n.disk.Findings(), n.peerRepairs.Findings()) },
		Now:          n.time.bestTime,
		Budget:       n.BackgroundBudget(),
		Go:           n.task,
		Logger:       n.logger,
	})
	n.Dispatcher.GuardBackups(func(m *machine.Partition) error { return n.Checker.AdmitCopy(m, time.Second) })
	integrity.Method.Handle(n.transport, n.Checker.Serve)
}
