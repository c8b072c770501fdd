package engine

import "bytes"

// View is the store as it was when View was called. It is not safe for
// concurrent use, and must be closed: until then, what it sees is kept, on the
// disk and in memory.
type View struct {
	engine *Engine
	// layers are of the deltas, the newest first. Each hides what is below.
	layers   []*layer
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
	// The lock makes reading visible and registering it one step: discarding,
	// under the same lock, sees the view or is not beyond it.
	e.views.Lock()
	e.mu.Lock()
	v.ts = e.visible.Load()
	for _, l := range [...]*layer{e.mu.active.layer(false), e.mu.frozen.layer(true)} {
		if l != nil {
			v.layers = append(v.layers, l)
		}
	}
	e.mu.Unlock()
	e.views.open[v.ts]++
	e.views.Unlock()
	return v
}

// Close ends the view. Its iterators must be closed before.
func (v *View) Close() {
	if v.closed {
		return
	}
	v.closed = true
	v.layers = nil
	e := v.engine
	e.views.Lock()
	if e.views.open[v.ts]--; e.views.open[v.ts] == 0 {
		delete(e.views.open, v.ts)
	}
	e.views.Unlock()
	e.release()
}

// Get returns a copy of the value at key, or ErrNotFound.
func (v *View) Get(key []byte) ([]byte, error) {
	if v.closed {
		return nil, ErrClosed
	}
	if w := v.findInLayers(key); w != nil {
		value, err := w.result()
		return bytes.Clone(value), err
	}
	value, err := v.engine.get(v.ts, key)
	if lost := v.discards.check(key, nil); lost != nil {
		return nil, lost
	}
	return value, v.engine.observe(err)
}

// findInLayers returns the newest write of a key that is not in Badger yet, or nil.
func (v *View) findInLayers(key []byte) *write {
	for _, l := range v.layers {
		if s, ok := l.order.Get(&slot{key: string(key)}); ok {
			return l.at(s)
		}
	}
	return nil
}
