package split_test

import (
	"fmt"
	"slices"
	"testing"
)

// This file model-checks a split on three nodes, in every interleaving, with one lost or rolled-back
// disk. The two children are independent, so the model has one. A group's log is reduced to how far
// each peer has it. A crash or leader change needs no step of its own: any step may be delayed for
// ever, and a proposal may arrive after its leader has been replaced.

// The progress of a node's peer of the parent.
const (
	lagging   = iota // needs a snapshot to catch up
	current          // has the prepare entry
	logged           // has the commit entry, and has not applied it
	applied          // has applied it, which created the child
	installed        // has the retired parent without its items, from a snapshot, or has destroyed it
)

// The progress of a node's peer of the child.
const (
	absent  = iota
	empty   // votes, and waits for a snapshot
	initial // has the initial state and an empty log
	written // has the child's first entry
)

// The parent's record in the catalog.
const (
	intended = iota
	canceled
	published
)

type modelNode struct {
	parent, child int8
	// items says that the child has the parent's items.
	items           bool
	lost, probation bool
}

type modelState struct {
	nodes   [3]modelNode
	catalog int8
	// proposed is set once the commit has been sent. ruledOut and retired are the log's decision.
	proposed, ruledOut, retired bool
	// acknowledged is set once the child has committed an entry.
	acknowledged bool
	faulted      bool
	violation    string
}

// modelFaults break one rule each.
type modelFaults struct {
	commitWithLaggingVoter, compactLog, moveMembers, publishEarly bool
	bootstrapChild, emptyBesideAncestor, skipProbation            bool
	cancelInCatalogOnly, commitAfterCancel                        bool
}

type modelStep struct {
	name  string
	next  modelState
	fault bool
}

// modelSteps collects the steps that one state allows.
type modelSteps struct {
	modelState
	faults modelFaults
	list   []modelStep
}

func (s *modelSteps) add(name string, enabled bool, change func(*modelState)) {
	if !enabled {
		return
	}
	next := s.modelState
	change(&next)
	if next.catalog == canceled && next.retired {
		next.violation = "the catalog names a retired group as the owner"
	}
	s.list = append(s.list, modelStep{name, next, next.faulted != s.faulted})
}

// count returns the number of nodes with a disk whose peer of the parent is at one of the stages.
func (s *modelSteps) count(stages ...int8) (n int) {
	for _, node := range s.nodes {
		if !node.lost && slices.Contains(stages, node.parent) {
			n++
		}
	}
	return n
}

func (s *modelSteps) coordinate() {
	s.add("propose the commit", s.catalog == intended && (s.count(current) == 3 || s.faults.commitWithLaggingVoter),
		func(m *modelState) { m.proposed = true })
	s.add("the commit reaches a quorum", !s.retired && s.count(logged) >= 2, func(m *modelState) { m.retired = true })
	s.add("a cancellation reaches a quorum", !s.retired, func(m *modelState) {
		m.ruledOut = true
		for i := range m.nodes {
			m.nodes[i].parent = min(m.nodes[i].parent, current) // it replaces uncommitted entries
		}
	})
	s.add("remove the intent", s.catalog == intended && (s.ruledOut || s.faults.cancelInCatalogOnly),
		func(m *modelState) { m.catalog = canceled })
	s.add("publish", s.catalog == intended && s.retired && (s.acknowledged || s.faults.publishEarly),
		func(m *modelState) { m.catalog = published })
}

func (s *modelSteps) parent(i int) {
	n, name := s.nodes[i], fmt.Sprintf("node %d ", i)
	valid := s.proposed && (!s.ruledOut || s.faults.commitAfterCancel)
	s.add(name+"catches up", n.parent == lagging && s.count(current, logged) > 0, func(m *modelState) { m.nodes[i].parent = current })
	s.add(name+"logs the commit", n.parent == current && valid && (!s.retired || s.count(logged, applied) > 0),
		func(m *modelState) { m.nodes[i].parent = logged })
	s.add(name+"applies the commit", n.parent == logged && s.retired, func(m *modelState) {
		m.nodes[i].parent, m.nodes[i].child, m.nodes[i].items = applied, initial, true
	})
	// A peer that was restored from a snapshot has no log to send when it leads.
	noLog := n.parent == lagging || s.count(installed) > 0 || s.faults.compactLog || s.catalog == published
	s.add(name+"installs the retired parent", n.parent < applied && noLog && s.count(applied, installed) > 0,
		func(m *modelState) { m.nodes[i].parent = installed })
	s.add(name+"is replaced in the parent", s.retired && (s.catalog == published || s.faults.moveMembers),
		func(m *modelState) { m.nodes[i].parent = installed })
}

func (s *modelSteps) child(i int) {
	n, name := s.nodes[i], fmt.Sprintf("node %d ", i)
	s.add(name+"creates a child", n.child == absent && s.retired && (n.parent >= applied || s.faults.emptyBesideAncestor),
		func(m *modelState) {
			m.nodes[i].child = empty
			if s.faults.bootstrapChild {
				m.nodes[i].child = initial
			}
		})
	for j, voter := range s.nodes {
		if j == i || voter.lost || voter.child == absent || n.child < initial {
			continue
		}
		s.add(fmt.Sprintf("%sleads the child and writes to node %d", name, j), s.votes(n, n) && s.votes(voter, n), func(m *modelState) {
			if !n.items || s.acknowledged && n.child < written {
				m.violation = "the child's leader lacks acknowledged writes"
			}
			m.nodes[j].items = voter.items || voter.child == empty // only an empty peer gets a snapshot
			m.nodes[i].child, m.nodes[j].child, m.acknowledged = written, written, true
		})
	}
}

// votes reports whether a peer of the child votes for a candidate. On probation it votes only for the
// longest log.
func (s *modelSteps) votes(voter, candidate modelNode) bool {
	if voter.probation && slices.ContainsFunc(s.nodes[:], func(n modelNode) bool { return n.child > candidate.child }) {
		return false
	}
	return candidate.child >= voter.child
}

func (s *modelSteps) disk(i int) {
	name := fmt.Sprintf("node %d ", i)
	s.add(name+"loses its disk", !s.faulted, func(m *modelState) { m.nodes[i], m.faulted = modelNode{lost: true}, true })
	for stage := range min(s.nodes[i].parent, logged) + 1 {
		if s.nodes[i].parent == installed && stage > lagging {
			break
		}
		s.add(fmt.Sprintf("%sis rolled back to stage %d", name, stage), !s.faulted, func(m *modelState) {
			m.nodes[i], m.faulted = modelNode{parent: stage, probation: !s.faults.skipProbation}, true
		})
	}
}

func stepsOf(state modelState, faults modelFaults) []modelStep {
	s := modelSteps{modelState: state, faults: faults}
	s.coordinate()
	for i, n := range state.nodes {
		if !n.lost {
			s.parent(i)
			s.child(i)
			s.disk(i)
		}
	}
	return s.list
}

// available reports whether a group that the catalog names owns the keys and has a quorum with data.
func (m *modelState) available() bool {
	copies := 0
	for _, n := range m.nodes {
		if n.items && n.child == written {
			copies++
		}
	}
	return m.catalog == canceled || m.catalog == published && copies >= 2
}

// checkModel returns the number of states, and the shortest trace to a violation, if any. A state from
// which the table cannot become available again is a violation too.
func checkModel(faults modelFaults) (int, []string) {
	start := modelState{nodes: [3]modelNode{{parent: current}, {parent: current}, {parent: lagging}}}
	traces, queue := map[modelState][]string{start: nil}, []modelState{start}
	predecessors := map[modelState][]modelState{}
	for i := 0; i < len(queue); i++ {
		state := queue[i]
		if state.violation != "" {
			return len(queue), append(traces[state], state.violation)
		}
		for _, step := range stepsOf(state, faults) {
			if !step.fault {
				predecessors[step.next] = append(predecessors[step.next], state)
			}
			if _, seen := traces[step.next]; !seen {
				traces[step.next] = append(slices.Clone(traces[state]), step.name)
				queue = append(queue, step.next)
			}
		}
	}
	recovers := map[modelState]bool{}
	todo := slices.DeleteFunc(slices.Clone(queue), func(m modelState) bool { return !m.available() })
	for i := 0; i < len(todo); i++ {
		if !recovers[todo[i]] {
			recovers[todo[i]] = true
			todo = append(todo, predecessors[todo[i]]...)
		}
	}
	for _, state := range queue {
		if !recovers[state] {
			return len(queue), append(traces[state], "the table can never be available again")
		}
	}
	return len(queue), nil
}

func TestModel(t *testing.T) {
	states, trace := checkModel(modelFaults{})
	if trace != nil {
		t.Fatalf("%q", trace)
	}
	t.Logf("%d states", states)
}

func TestModelNeedsEveryRule(t *testing.T) {
	for name, faults := range map[string]modelFaults{
		"all voters are current before the commit":          {commitWithLaggingVoter: true},
		"the parent keeps its log until publication":        {compactLog: true},
		"the parent keeps its members until publication":    {moveMembers: true},
		"publication waits for the child's first entry":     {publishEarly: true},
		"a child is never bootstrapped":                     {bootstrapChild: true},
		"no empty child is created beside its ancestor":     {emptyBesideAncestor: true},
		"a child inherits probation":                        {skipProbation: true},
		"only the parent's log cancels":                     {cancelInCatalogOnly: true},
		"a delayed commit of a canceled attempt is refused": {commitAfterCancel: true},
	} {
		t.Run(name, func(t *testing.T) {
			_, trace := checkModel(faults)
			if trace == nil {
				t.Fatal("the model holds without this rule")
			}
			t.Logf("%q", trace)
		})
	}
}
