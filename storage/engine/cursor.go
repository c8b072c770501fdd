package engine

import "bytes"

// cursor walks over the part of a layer that is in an iterator's range.
type cursor struct {
	layer layer
	// at is the current write, if valid.
	at    write
	valid bool
	// slot is the position of a forward cursor, and path that of a reverse one.
	slot slot
	path path
}

// seek finds the first write.
func (c *cursor) seek(i *Iterator) {
	keys := &c.layer.delta.keys
	if i.reverse {
		keys.descend(&c.path, maxHeight, i.hi)
		c.settleBackward(i.lo)
		return
	}
	keys.descend(&c.path, maxHeight, i.lo)
	c.slot = keys.slot(c.path[0])
	c.stepForward(i.hi)
}

func (c *cursor) next(i *Iterator) {
	if i.reverse {
		c.layer.delta.keys.stepBack(&c.path)
		c.settleBackward(i.lo)
	} else {
		c.stepForward(i.hi)
	}
}

// stepForward moves to the next write below hi.
func (c *cursor) stepForward(hi []byte) {
	for c.valid = false; !c.valid; c.at, c.valid = c.layer.at(c.slot) {
		if c.slot = c.layer.delta.keys.after(c.slot); c.slot == nil || bytes.Compare(c.slot.key(), hi) >= 0 {
			return
		}
	}
}

// settleBackward stays at the path's slot, or moves to the last one before it that has a write, but not below lo.
func (c *cursor) settleBackward(lo []byte) {
	keys := &c.layer.delta.keys
	for c.valid = false; c.path[0] != keys.head; keys.stepBack(&c.path) {
		s := keys.slot(c.path[0])
		if bytes.Compare(s.key(), lo) < 0 {
			return
		}
		if c.at, c.valid = c.layer.at(s); c.valid {
			return
		}
	}
}
