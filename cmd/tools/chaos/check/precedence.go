package check

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// before is an edge of the graph, to the node to, with the reason for the order.
type before struct {
	to  int
	why string
}

// graph is the precedence graph of a history. Its first nodes are the transactions, and the others are the times at
// which one ended. Each time precedes the next time and the transactions that start after it. That encodes the
// real-time order without an edge for every pair.
type graph struct {
	after [][]before
}

func (g *graph) add(from, to int, why string) {
	if from != to {
		g.after[from] = append(g.after[from], before{to, why})
	}
}

// precedence builds the precedence graph of a history.
func precedence(history []Transaction, lists map[string]*list) *graph {
	g := &graph{after: make([][]before, len(history))}
	happened := happenedOf(history, lists)
	for name, l := range lists {
		for i, n := range l.order {
			if i > 0 {
				g.add(l.writer[l.order[i-1]], l.writer[n], "appended before, to "+name)
			}
		}
		for _, t := range l.unseen {
			if last := len(l.order) - 1; last >= 0 {
				g.add(l.writer[l.order[last]], t, "appended before, to "+name)
			}
		}
	}
	for i, t := range history {
		if happened[i] {
			g.addReadEdges(i, t.Accesses, lists)
		}
	}
	g.addTimes(history, happened)
	return g
}

// happenedOf finds the transactions that took effect: the acknowledged ones, and those of unknown outcome with an
// observed append. It records their unobserved appends in the lists.
func happenedOf(history []Transaction, lists map[string]*list) []bool {
	happened := make([]bool, len(history))
	for i, t := range history {
		happened[i] = t.Outcome == Done
	}
	for _, l := range lists {
		for _, n := range l.order {
			happened[l.writer[n]] = true
		}
	}
	for i, t := range history {
		for _, v := range t.Accesses {
			if l := lists[v.List]; happened[i] && v.Append != 0 && !slices.Contains(l.order, v.Append) {
				l.unseen = append(l.unseen, i)
			}
		}
	}
	return happened
}

// addReadEdges adds the edges for a transaction's reads: from the appends that it saw, and to those that it did not.
func (g *graph) addReadEdges(t int, visits []ListAccess, lists map[string]*list) {
	for _, v := range visits {
		l := lists[v.List]
		if !v.Saw || v.Length > len(l.order) {
			continue
		}
		if v.Length > 0 {
			g.add(l.writer[l.order[v.Length-1]], t, "was seen at "+v.List+" by")
		}
		if v.Length < len(l.order) {
			g.add(t, l.writer[l.order[v.Length]], "did not see at "+v.List)
			continue
		}
		for _, later := range l.unseen {
			g.add(t, later, "did not see at "+v.List)
		}
	}
}

// addTimes adds the real-time edges. A transaction of unknown outcome has no end time.
func (g *graph) addTimes(history []Transaction, happened []bool) {
	var ended []int
	for i, t := range history {
		if t.Outcome == Done {
			ended = append(ended, i)
		}
	}
	slices.SortStableFunc(ended, func(a, b int) int { return cmp.Compare(history[a].End, history[b].End) })
	first := len(g.after)
	g.after = append(g.after, make([][]before, len(ended))...)
	for at, i := range ended {
		g.add(i, first+at, "ended before")
		if at > 0 {
			g.add(first+at-1, first+at, "")
		}
	}
	for i, t := range history {
		at, _ := slices.BinarySearchFunc(ended, t.Start, func(e int, start time.Duration) int { return cmp.Compare(history[e].End, start) })
		if happened[i] && at > 0 {
			g.add(first+at-1, i, "")
		}
	}
}

// shortestCycle returns a shortest cycle, or nil if there is none.
func (g *graph) shortestCycle() (shortest []int) {
	for _, start := range g.cyclicNodes() {
		if way := g.cycleThrough(start); way != nil && (shortest == nil || len(way) < len(shortest)) {
			shortest = way
		}
	}
	return shortest
}

// cyclicNodes returns the nodes that remain after repeatedly removing those without predecessors. It is empty if the
// graph is acyclic.
func (g *graph) cyclicNodes() []int {
	waits := make([]int, len(g.after))
	for _, edges := range g.after {
		for _, e := range edges {
			waits[e.to]++
		}
	}
	var free []int
	for n, w := range waits {
		if w == 0 {
			free = append(free, n)
		}
	}
	for ; len(free) > 0; free = free[1:] {
		for _, e := range g.after[free[0]] {
			if waits[e.to]--; waits[e.to] == 0 {
				free = append(free, e.to)
			}
		}
	}
	var rest []int
	for n, w := range waits {
		if w > 0 {
			rest = append(rest, n)
		}
	}
	return rest
}

// cycleThrough returns a shortest cycle through a node, without repeating the node at its end.
func (g *graph) cycleThrough(start int) []int {
	from := map[int]int{}
	for queue := []int{start}; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		for _, e := range g.after[at] {
			if e.to == start {
				way := []int{at}
				for ; at != start; way = append(way, at) {
					at = from[at]
				}
				slices.Reverse(way)
				return way
			}
			if _, known := from[e.to]; !known {
				from[e.to] = at
				queue = append(queue, e.to)
			}
		}
	}
	return nil
}

// describe formats a cycle, omitting its time nodes.
func (g *graph) describe(history []Transaction, circle []int) string {
	text := strings.Builder{}
	text.WriteString("these came each before the next, and the last before the first:")
	for i, n := range circle {
		if n >= len(history) {
			continue
		}
		next := circle[(i+1)%len(circle)]
		e := slices.IndexFunc(g.after[n], func(e before) bool { return e.to == next })
		text.WriteString("\n    " + history[n].String() + "\n      " + g.after[n][e].why)
	}
	return text.String()
}
