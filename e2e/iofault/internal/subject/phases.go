package main

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/e2e/iofault/internal/plan"
)

const (
	keys = 64
	// The sizes of values go with those of storage/internal/miniature. Large ones are in the value log.
	deleted, small, medium, large = 0, 100, 1500, 5000
)

// A phase is a part of the workload. Its cases start from the directory that setup has left, so they
// need not repeat the earlier parts.
type phase struct {
	setup, work func(*region)
	replicated  bool
}

var phases = map[string]phase{
	"bootstrap": {setup: func(*region) {}, work: func(r *region) {
		r.event(plan.Begin)
		r.start()
		r.write(span{0, 4, small})
	}},
	"memtable": {setup: fillAndClose, work: running(func(r *region) {
		r.write(span{0, 4, small}, span{4, 6, deleted}, span{50, 51, large})
		r.checkpoint()
		r.check()
	})},
	"compaction": {setup: fillAndClose, work: running(func(r *region) {
		r.write(span{0, 12, medium}, span{12, 14, deleted})
		r.checkpoint()
		r.check()
		r.write(span{8, 20, medium}, span{20, 22, deleted})
		r.checkpoint()
	})},
	"reclaim": {setup: fillAndClose, work: running(func(r *region) {
		r.write(span{0, 30, deleted}, span{50, 52, deleted}, span{53, 54, large})
		for range 3 { // so small a value log is collected only once the store is idle
			r.checkpoint()
		}
		r.check()
	})},
	"wal": {setup: fillAndClose, work: func(r *region) {
		r.tuning = group.Tuning{SnapshotInterval: 100 * time.Millisecond, SnapshotThreshold: 1, TrailingLogs: 1}
		r.start()
		r.write(span{0, 2, small})
		time.Sleep(300 * time.Millisecond)
		r.event(plan.Begin)
		r.checkpoint()
		for range 3 {
			r.write(span{56, 57, 6 * large})
		}
		time.Sleep(10 * time.Millisecond) // for the cleaner
	}},
	"scrub": {setup: fillAndClose, work: running((*region).verify)},
	"shutdown": {setup: fillAndClose, work: running(func(r *region) {
		r.write(span{0, 4, small}, span{4, 6, deleted})
		r.close()
		r.event(plan.End)
		r.start()
	})},
	"restart": {
		// The process ends with a flush and a write that no checkpoint covers.
		setup: func(r *region) {
			fill(r)
			r.write(span{0, 4, small}, span{4, 6, deleted}, span{50, 51, 28 * large})
			time.Sleep(time.Millisecond)
			r.write(span{6, 8, small}, span{50, 51, large})
		},
		work: func(r *region) {
			r.event(plan.Begin)
			r.start()
			r.check()
		},
	},
	"install": {replicated: true, setup: fillAndClose, work: running(func(r *region) {
		r.snapshot(subject)
		time.Sleep(100 * time.Millisecond) // for the drop of the replaced copy
	})},
	"send": {replicated: true, setup: fillAndClose, work: running(func(r *region) { r.snapshot(partner) })},
}

// fill leaves overwritten and deleted items in a lower level, where a lost SSTable would expose them.
func fill(r *region) {
	r.start()
	r.write(span{0, 24, medium}, span{50, 54, large})
	r.checkpoint()
	r.write(span{24, 48, medium})
	r.checkpoint()
	r.write(span{40, 44, small}, span{44, 46, deleted})
	r.checkpoint()
}

func fillAndClose(r *region) {
	fill(r)
	r.close()
}

// running returns work that begins on a node that has started without a fault.
func running(work func(*region)) func(*region) {
	return func(r *region) {
		r.start()
		r.step("become ready", r.nodes[subject].Ready)
		time.Sleep(10 * time.Millisecond)
		r.event(plan.Begin)
		work(r)
	}
}

// finalChecks follows the fault. The node must work again, and its files must hold what it serves.
func finalChecks(r *region) {
	r.write(span{keys - 2, keys - 1, small}, span{keys - 1, keys, large}) // no phase has these keys
	r.check()
	r.step("become ready", r.nodes[subject].Ready)
	if len(r.nodes) > 1 {
		r.verify()
	}
	r.step("finish repairs", r.checkFindings)
	r.close()
	if findings, err := node.VerifyDir(ctx, r.config(subject), nil); err != nil || len(findings) > 0 {
		fail("the stopped node does not verify: %+v, %v", findings, err)
	}
	if r.run.Mode == plan.Work { // its answers may have come from memory
		r.start()
		r.check()
	}
}
