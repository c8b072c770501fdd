package engine

// assemble gives the components that free disk space what they use. It follows openBadger and precedes
// every write. It copies only options and parts of the plan that do not change afterwards.
func (e *Engine) assemble() {
	e.estimator = estimator{
		tree: e.tree, levels: e.db.Levels,
		large: int64(e.opts.large), baseLevelSize: e.plan.badger.BaseLevelSize, disabled: e.opts.IgnoreDamage,
		maintenance: &e.maintenance, closing: &e.closing, discarded: &e.discarded, observe: e.observe,
		throttle: func() (pause, finish func()) {
			t := &throttle{engine: e}
			return func() { t.pause(false) }, t.unthrottled.finish
		},
	}
	e.reclaimer = reclaimer{
		tree: e.tree, estimator: &e.estimator, compactors: &e.compactors,
		lastLevel: e.plan.badger.MaxLevels - 1, blockSize: int64(e.plan.badger.BlockSize),
		maintenance: &e.maintenance, closing: &e.closing, discarded: &e.discarded,
		background: e.opts.Background, failure: e.failure, observe: e.observe,
		spareBytes: e.spareBytes, flushMemtable: e.flushMemtable, retryCompaction: e.retryCompaction,
	}
	e.collector = collector{
		sweep: int64(e.opts.sweep), earlyCheckpoint: int64(e.opts.earlyCheckpoint),
		discarded: &e.discarded, valuesDebt: &e.debt.values, viewUrgency: &e.debt.views,
	}
	e.sweeper = sweeper{
		collector: &e.collector, ctx: e.compactors.ctx, idle: e.reclaimer.idle, compress: e.opts.Compress,
		valueFile: int64(e.opts.valueFile), sweepWait: e.opts.sweepWait, yield: e.opts.Pause, background: e.opts.Background,
		maintenance: &e.maintenance, closing: &e.closing, fail: e.fail, observe: e.observe, failure: e.failure,
		spaceAfter: e.SpaceAfter, requireSpace: e.requireSpace, liveValues: e.liveValues, pointsTo: e.pointsTo, writeCopies: e.writeCopies,
		markUseless: func(file uint64) error { return e.moveValues(file, nil, nil) },
		steps:       make(chan func()),
	}
}
