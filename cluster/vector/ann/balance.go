package ann

import (
	"cmp"
	"math"
	"slices"
)

const (
	// A list splits when an insertion takes it beyond maxRows, and merges when a deletion takes it
	// below minRows. Reassignment may fill it up to overfullRows, so that splits do not cascade.
	maxRows      = 96
	minRows      = maxRows / 6
	overfullRows = maxRows * 3 / 2

	// When a centroid moves, its rows may go to the nearest pushLists lists. After a split, the rows
	// of the nearest pullLists may come to the two halves.
	pushLists = 48
	pullLists = 12

	twoMeansRounds = 5
)

// walkFrom starts t.walker at the lists that fit r best.
func (t *txn) walkFrom(g *group, r *row) {
	t.probe.setRow(r)
	t.walker.start(t, g, writeBreadth, func(l *list) []float64 { return t.config.Metric.gaps(&t.probe, l) })
}

// place adds a row to the nearest list of a level.
func (t *txn) place(g *group, level uint64, r *row) error {
	t.walkFrom(g, r)
	id, err := t.walker.first(level)
	if err != nil {
		return err
	}
	e, err := t.edit(id, level)
	if err != nil {
		return err
	}
	if err := t.add(e, r); err != nil {
		return err
	}
	for e.rows > maxRows {
		if e, err = t.split(g, e); err != nil {
			return err
		}
	}
	return nil
}

// mergeIfSmall distributes the rows of a small list among the others, and removes a needless root.
func (t *txn) mergeIfSmall(g *group, e *edit) error {
	if e.parent == 0 {
		return t.shrinkRoot(g, e)
	}
	if e.rows >= minRows {
		return nil
	}
	parent, err := t.edit(e.parent, e.level+1)
	if err != nil {
		return err
	}
	rows, err := t.dissolve(e)
	if err != nil {
		return err
	}
	if err := t.remove(parent, childKey(e.id)); err != nil {
		return err
	}
	for i := range rows {
		if err := t.place(g, e.level, &rows[i]); err != nil {
			return err
		}
	}
	return t.mergeIfSmall(g, parent)
}

func (t *txn) shrinkRoot(g *group, root *edit) error {
	if root.rows > min(root.level, 1) {
		return nil
	}
	rows, err := t.dissolve(root)
	if err != nil {
		return err
	}
	if len(rows) == 0 {
		*g = group{}
		t.state.groups--
		return nil
	}
	child, err := t.edit(rows[0].child, root.level-1)
	if err != nil {
		return err
	}
	child.parent, g.root, g.level = 0, child.id, child.level
	return t.shrinkRoot(g, child)
}

// dissolve deletes a list, and returns the rows that it had.
func (t *txn) dissolve(e *edit) ([]row, error) {
	l, err := t.read(e.id)
	if err != nil {
		return nil, err
	}
	rows := make([]row, l.len())
	for i := range rows {
		rows[i] = l.row(i)
		t.batch.Delete(t.rowKey(e.id, rows[i].key))
	}
	t.drop(e)
	return rows, nil
}

// neighbor is a list that rows may move to.
type neighbor struct {
	id       uint64
	centroid row
}

// neighbors returns the lists of e's level that are nearest to a centroid, without e.
func (t *txn) neighbors(g *group, e *edit, centroid *row) ([]neighbor, error) {
	var parents []*list
	t.probe.setRow(centroid)
	t.walker.start(t, g, writeBreadth, func(l *list) []float64 {
		if uint64(l.level) == e.level+1 {
			parents = append(parents, l)
		}
		return t.config.Metric.gaps(&t.probe, l)
	})
	var found []neighbor
	order := make(map[uint64]int, pushLists)
	for len(found) < pushLists {
		id, err := t.walker.next(e.level)
		if err != nil {
			return nil, err
		}
		if id == 0 {
			break
		}
		if id != e.id {
			order[id] = len(found)
			found = append(found, neighbor{id: id})
		}
	}
	for _, l := range parents {
		for i := range l.refs {
			if n, ok := order[l.refs[i].child]; ok {
				found[n].centroid = l.row(i)
			}
		}
	}
	return found, nil
}

// gapsTo returns the gaps of l's rows to a centroid. They are valid until the next use of t.probe.
func (t *txn) gapsTo(centroid *row, l *list) []float64 {
	t.probe.setRow(centroid)
	return t.config.Metric.gaps(&t.probe, l)
}

// assignment has the best list so far for each row of a list.
type assignment struct {
	target []uint64
	gap    []float64
}

func (t *txn) assignAll(l *list, to neighbor) assignment {
	return assignment{slices.Repeat([]uint64{to.id}, l.len()), slices.Clone(t.gapsTo(&to.centroid, l))}
}

// improve assigns rows to those of the candidates that are strictly nearer.
func (t *txn) improve(a assignment, l *list, candidates []neighbor) {
	for n := range candidates {
		for i, gap := range t.gapsTo(&candidates[n].centroid, l) {
			if gap < a.gap[i] {
				a.target[i], a.gap[i] = candidates[n].id, gap
			}
		}
	}
}

// move carries out an assignment of the rows l of a list. It neither empties nor overfills a list.
func (t *txn) move(id uint64, l *list, a assignment) error {
	var rows []row
	var targets []uint64
	for i, target := range a.target {
		if target != id && len(rows) < l.len()-1 {
			rows, targets = append(rows, l.row(i)), append(targets, target)
		}
	}
	level := uint64(l.level)
	for i := range rows {
		from, err := t.edit(id, level)
		if err != nil {
			return err
		}
		to, err := t.edit(targets[i], level)
		if err != nil {
			return err
		}
		if to.rows >= overfullRows {
			continue
		}
		if err := t.remove(from, rows[i].key); err != nil {
			return err
		}
		if err := t.add(to, &rows[i]); err != nil {
			return err
		}
	}
	return nil
}

// split divides a list in two, reassigns the rows around it, and returns the parent.
func (t *txn) split(g *group, e *edit) (parent *edit, err error) {
	l, err := t.read(e.id)
	if err != nil {
		return nil, err
	}
	centroids, smaller := t.twoMeans(l)
	all := t.config.Metric.centroid(l, positions(l.len()))
	near, err := t.neighbors(g, e, &all)
	if err != nil {
		return nil, err
	}
	sibling := t.create(e.group, e.level)
	halves := []neighbor{{e.id, centroids[0]}, {sibling.id, centroids[1]}}
	if parent, err = t.linkHalves(g, e, sibling, halves); err != nil {
		return nil, err
	}

	a := t.assignAll(l, halves[0])
	t.improve(a, l, halves[1:])
	if !slices.Contains(a.target, e.id) || !slices.Contains(a.target, sibling.id) {
		// The codes do not tell the rows apart, so any division will do.
		a = t.assignAll(l, halves[0])
		for _, i := range smaller {
			a.target[i] = sibling.id
		}
	} else {
		// Each half keeps a row, even if a neighbor is nearer to it.
		a.gap[slices.Index(a.target, e.id)] = math.Inf(-1)
		a.gap[slices.Index(a.target, sibling.id)] = math.Inf(-1)
		t.improve(a, l, near)
	}
	if err := t.move(e.id, l, a); err != nil {
		return nil, err
	}
	for _, n := range near[:min(len(near), pullLists)] {
		if l, err = t.read(n.id); err != nil {
			return nil, err
		}
		a = t.assignAll(l, n)
		t.improve(a, l, halves)
		if err := t.move(n.id, l, a); err != nil {
			return nil, err
		}
	}
	return parent, t.recenter(e, centroids[0])
}

// linkHalves gives both halves of a split a parent, which is a new root if e was the root.
func (t *txn) linkHalves(g *group, e, sibling *edit, halves []neighbor) (parent *edit, err error) {
	if e.parent != 0 {
		parent, err = t.edit(e.parent, e.level+1)
	} else if e.level == maxLevel {
		err = corrupt("a tree has outgrown %d levels", maxLevel)
	} else {
		parent = t.create(e.group, e.level+1)
		g.root, g.level = parent.id, parent.level
		err = t.link(parent, e, halves[0].centroid)
	}
	if err != nil {
		return nil, err
	}
	return parent, t.link(parent, sibling, halves[1].centroid)
}

// recenter sets the centroid of a list, and lowers its maxNorm to what its rows need.
func (t *txn) recenter(e *edit, centroid row) error {
	l, err := t.read(e.id)
	if err != nil {
		return err
	}
	var norm float64
	for i := range l.refs {
		norm = max(norm, t.normOf(&l.refs[i], &l.scalars[i]))
	}
	e.maxNorm = math.Float64bits(min(norm*normHeadroom, math.Float64frombits(e.maxNorm)))
	if e.private && cap(l.refs) > l.grownCapacity()+l.len()/4 {
		l.reallocate(l.grownCapacity())
	}
	return t.setCentroid(e, centroid)
}

func positions(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}

// twoMeans returns the centroids of two clusters, the larger first, and the rows of the smaller.
func (t *txn) twoMeans(l *list) (centroids [2]row, smaller []int) {
	centroids[0] = l.row(0)
	gaps := t.gapsTo(&centroids[0], l)
	centroids[1] = l.row(slices.Index(gaps, slices.Max(gaps)))
	order, cut := positions(l.len()), 0
	for round := range twoMeansRounds {
		lean := slices.Clone(t.gapsTo(&centroids[0], l))
		first := 0
		for i, gap := range t.gapsTo(&centroids[1], l) {
			if lean[i] -= gap; lean[i] < 0 {
				first++
			}
		}
		slices.SortFunc(order, func(i, j int) int { return cmp.Compare(lean[i], lean[j]) })
		// In many dimensions, a centroid of few rows is far from all others and would stay alone.
		cut = min(max(first, minRows), l.len()-minRows)
		if round == 0 || first == 0 || first == l.len() {
			cut = l.len() / 2
		}
		centroids[0], centroids[1] = t.config.Metric.centroid(l, order[:cut]), t.config.Metric.centroid(l, order[cut:])
	}
	if cut < l.len()/2 {
		return [2]row{centroids[1], centroids[0]}, order[:cut]
	}
	return centroids, order[cut:]
}

// refine is one step of k-means for one list, if it still exists and is no root.
func (t *txn) refine(id, level uint64) error {
	if e := t.edits[id]; e != nil && e.dropped {
		return nil
	}
	if found, err := getFields(t.engine, t.numberedKey(kindHeader, id), new(header).fields()); !found {
		return err
	}
	e, err := t.edit(id, level)
	if err != nil || e.parent == 0 {
		return err
	}
	g, err := t.group(e.group)
	if err != nil {
		return err
	}
	if g.level <= level {
		return corrupt("list %d is not in its group", id)
	}
	if e.rows < minRows {
		return t.mergeIfSmall(g, e)
	}
	l, err := t.read(id)
	if err != nil {
		return err
	}
	self := neighbor{id, t.config.Metric.centroid(l, positions(l.len()))}
	near, err := t.neighbors(g, e, &self.centroid)
	if err != nil {
		return err
	}
	a := t.assignAll(l, self)
	t.improve(a, l, near)
	if err := t.move(id, l, a); err != nil {
		return err
	}
	return t.recenter(e, self.centroid)
}
