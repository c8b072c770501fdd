package engine

// CommitBulk is Commit for a large load. It writes straight to Badger, so it does not fill the delta
// and make other commits wait. The caller must be the only user of the keys, and must not have
// written them with Commit, whose values would hide these. ErrDiskFull says that nothing was written.
// It slows down while compactions are behind.
func (e *Engine) CommitBulk(b *Batch) error {
	if e.opts.InMemory || b.err != nil {
		return e.Commit(b)
	}
	if err := e.acquire(); err != nil {
		return err
	}
	defer e.release()
	e.debt.paceBulk(b.writtenBytes(), e.opts.Stopping)
	return e.onFlusher(func() error { return e.writeBulk(b) })
}

// writeBulk runs on the flusher's goroutine, so a checkpoint covers all of a batch or none of it.
func (e *Engine) writeBulk(b *Batch) error {
	if err := e.requireSpace(int64(b.Bytes())); err != nil {
		return err
	}
	defer e.opts.Background()()
	out := writer{engine: e}
	defer out.discard()
	for _, op := range b.ops {
		w := write{key: string(b.key(op)), value: b.value(op), deleted: op.kind.deletes()}
		e.cache.replace(&w)
		if err := out.write(&w); err != nil {
			return e.fail(convert("engine.CommitBulk", err))
		}
	}
	if err := out.commit(); err != nil {
		return e.fail(convert("engine.CommitBulk", err))
	}
	e.visible.Store(e.next - 1)
	return nil
}

// writtenBytes is the size of a batch that may share its buffer with others.
func (b *Batch) writtenBytes() (bytes int) {
	for _, op := range b.ops {
		bytes += op.end - op.start
	}
	return bytes
}
