package items

import (
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The capacity that a write consumes in indexes depends on the old and the new item. Partitions do not return it,
// so this file computes it for requests that ask for consumed capacity.

// counted is a write to a table with indexes whose request asks for consumed capacity.
type counted struct {
	table   *catalog.Table
	cmd     *command.Command
	returns command.Return // what the client wants
}

// count prepares a write for computing its consumed capacity, if that is needed. The command then returns the old
// item, whatever ReturnValues the client asked for.
func count(t *catalog.Table, cmd *command.Command, mode awsjson.Text) *counted {
	if mode.Or("NONE") == "NONE" || len(t.Indexes)+len(t.VectorIndexes) == 0 {
		return nil
	}
	c := &counted{table: t, cmd: cmd, returns: cmd.Return}
	if len(t.Indexes) > 0 {
		cmd.Return = command.ReturnAllOld
	}
	return c
}

// end returns the capacity that the write consumed. It replaces the item in res with the image that the client
// asked for.
func (c *counted) end(res *command.Result) (units, error) {
	u := units{table: float64(res.WriteUnits())}
	if c == nil {
		return u, nil
	}
	for _, v := range vectorWrites(c.table, res) {
		u.addVector(v)
	}
	if len(c.table.Indexes) == 0 {
		return u, nil
	}
	before := res.Item
	if res.Existed && before == nil {
		// A transaction's result has room for 4 MB of old images. The write has happened, so
		// it is reported without its cost in indexes.
		return u, nil
	}
	after, err := c.after(before, res)
	if err != nil {
		return u, err
	}
	for i := range c.table.Indexes {
		x := &c.table.Indexes[i]
		n, err := entryUnits(c.table, x, c.cmd.Key, before, after, res)
		if err != nil {
			return u, err
		}
		u.addIndex(x, n)
	}
	res.Item, err = c.image(before, after)
	return u, err
}

// after returns the item after the write, or nil if there is none.
func (c *counted) after(before item.Encoded, res *command.Result) (item.Encoded, error) {
	switch {
	case res.NewSize == 0:
		return nil, nil
	case c.cmd.Kind == command.Put:
		return c.cmd.Item, nil
	}
	from := before
	if from == nil {
		from = c.cmd.Item // the key
	}
	if c.cmd.Update == nil {
		return from, nil
	}
	it, err := from.Decode()
	if err != nil {
		return nil, err
	}
	it, err = c.cmd.Update.Apply(it)
	return item.Encode(it), err
}

// image is the image that the client wants.
func (c *counted) image(before, after item.Encoded) (item.Encoded, error) {
	image := before
	switch c.returns {
	case command.ReturnNone:
		return nil, nil
	case command.ReturnAllNew, command.ReturnUpdatedNew:
		image = after
	}
	if c.returns != command.ReturnUpdatedOld && c.returns != command.ReturnUpdatedNew || image == nil {
		return image, nil
	}
	if c.cmd.Update == nil {
		return nil, nil
	}
	it, err := image.Decode()
	if err != nil {
		return nil, err
	}
	return item.Encode(c.cmd.Update.Updated(it)), nil
}

// entryUnits returns the write units that an item's change costs in an index: none if its projection is unchanged,
// and two writes if its index key has changed.
func entryUnits(t *catalog.Table, x *schema.Index, key []byte, before, after item.Encoded, res *command.Result) (float64, error) {
	var shown *expr.Projection
	if names := x.Projected(&t.Table); names != nil {
		var err error
		if shown, err = expr.ProjectionOf(distinct(names)); err != nil {
			return 0, err
		}
	}
	from, old, err := shownBy(x, key, before, shown)
	if err != nil {
		return 0, err
	}
	to, now, err := shownBy(x, key, after, shown)
	switch {
	case err != nil, string(old) == string(now):
		return 0, err
	}
	var sizes [2]int
	for i, shown := range [...]item.Encoded{old, now} {
		if shown == nil {
			continue
		}
		if sizes[i], err = shown.Size(); err != nil {
			return 0, err
		}
		if res.WriteSize > 0 { // the partition has charged vectors by their dimensions
			sizes[i] = t.WriteSize(shown)
		}
	}
	if from != "" && to != "" && from != to {
		return writeUnits(sizes[0], 0) + writeUnits(sizes[1], 0), nil
	}
	return writeUnits(sizes[0], sizes[1]), nil
}

// shownBy returns an item's index entry and its projection. Both are empty if the item is not indexed.
func shownBy(x *schema.Index, key []byte, it item.Encoded, shown *expr.Projection) (string, item.Encoded, error) {
	if it == nil {
		return "", nil, nil
	}
	d := index.Of(x)
	entry, ok, err := d.Entry(nil, it, key)
	if err != nil || !ok || d.Oversized(it) {
		return "", nil, err
	}
	if shown != nil {
		it, err = shown.Apply(it)
	}
	return string(entry), it, err
}
