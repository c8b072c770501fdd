package engine

import "bytes"

// View is the store as it was when View was called. It is not safe for
// concurrent use, and must be closed: until then, what it sees is kept, on the
// disk and in memory.
type View struct {
	engine *Engine
	// layers are of the deltas, the newest first. Each hides what is below.
	layers   [2]layer
	shard    *viewShard
	ts       uint64
	discards *discard
	closed   bool
}

// View opens a view of the newest commit. On a closed engine, every call on
// the view returns ErrClosed.
func (e *Engine) View() *View {
	if err := e.acquire(); err != nil {
		return &View{engine: e, closed: true}
	}
	e.pacing.noteUse()
	v := &View{engine: e, discards: e.discards.Load()}
	v.shard = e.views.add(v.takeSnapshot)
	return v
}

// takeSnapshot sets the layers and the timestamp, which it returns.
func (v *View) takeSnapshot() uint64 {
	for e := v.engine; ; {
		d, ts := e.deltas.Load(), e.visible.Load()
		v.layers, v.ts = [...]layer{d.active.layer(), d.frozen.layer()}, ts
		// Otherwise the timestamp and the layers may be of different moments.
		if e.deltas.Load() == d && e.visible.Load() == ts {
			return v.ts
		}
	}
}

// Close ends the view. Its iterators must be closed before.
func (v *View) Close() {
	if v.closed {
		return
	}
	v.closed = true
	v.layers = [2]layer{}
	v.shard.remove(v.ts)
	v.engine.release()
}

// Get returns a copy of the value at key, or ErrNotFound.
func (v *View) Get(key []byte) ([]byte, error) {
	if v.closed {
		return nil, ErrClosed
	}
	if w, ok := v.findInLayers(key); ok {
		value, err := w.result()
		return bytes.Clone(value), err
	}
	value, err := v.engine.get(v.ts, key)
	if lost := v.discards.check(key, nil); lost != nil {
		return nil, lost
	}
	return value, v.engine.observe(err)
}

// Unflushed returns the value at key if it has not been flushed yet. It is valid until Close, and must not be changed.
func (v *View) Unflushed(key []byte) (value []byte, ok bool) {
	w, ok := v.findInLayers(key)
	return w.value, ok && !w.deleted
}

// findInLayers returns the newest write of a key that is not in Badger yet.
func (v *View) findInLayers(key []byte) (w write, ok bool) {
	if w, ok = v.layers[0].find(key); !ok {
		w, ok = v.layers[1].find(key)
	}
	return w, ok
}
