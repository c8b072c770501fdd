package lab

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/roundtabledb/roundtable/storage/item"
)

// Scenario is a sequence of steps on tables in several regions. Only Parse creates one.
type Scenario struct {
	Title string
	// About describes what the scenario demonstrates. It may be empty.
	About   string
	Regions []string
	Tables  []*Table
	Steps   []Step

	clock clock
}

// Table is a table with a replica in each region.
type Table struct {
	Name string
	keys []keyAttribute
	// expires is the TTL attribute, or empty.
	expires string
	tags    map[string]string
	items   []item.Item
	strong  bool
	// in lists the regions in which the lab has created the table, and must delete it.
	in []*region
}

type keyAttribute struct{ name, kind string }

// keyNames are the attributes of the key, the partition's first.
func (t *Table) keyNames() []string {
	var names []string
	for _, k := range t.keys {
		names = append(names, k.name)
	}
	return names
}

// Step is one step of a scenario.
type Step struct {
	Line int
	// Comment is an optional comment on the step.
	Comment string

	name string // as the scenario has it
	act  action // nil for a step that only says something
}

// Read reads the scenario of a file.
func Read(file string) (*Scenario, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	s, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return s, nil
}

// Parse parses a scenario that is about to run: its relative times count from this call.
func Parse(text []byte) (*Scenario, error) {
	root, err := parse(text)
	if err != nil {
		return nil, err
	}
	s := &Scenario{clock: clock{start: time.Now().Unix()}}
	var steps *yaml.Node
	err = readers{
		"title":   into(&s.Title),
		"about":   into(&s.About),
		"regions": s.readRegions,
		"tables":  s.readTables,
		"steps":   func(n *yaml.Node) error { steps = n; return nil },
	}.read(root)
	switch {
	case err != nil:
		return nil, err
	case s.Title == "":
		return nil, errors.New("the scenario has no title")
	case len(s.Regions) < 2:
		return nil, errors.New("the scenario has no regions: list at least two")
	case len(s.Tables) == 0:
		return nil, errors.New("the scenario has no tables")
	case s.hasStrongTable() && len(s.Regions) != strongRegions:
		return nil, errors.New("a scenario with a strong table needs exactly three regions")
	case steps == nil:
		return nil, errors.New("the scenario has no steps")
	}
	p := &stepReader{Scenario: s, stopped: map[string]bool{}}
	return s, elements(steps, p.read)
}

func (s *Scenario) readRegions(n *yaml.Node) error {
	return elements(n, func(e *yaml.Node) error {
		var name string
		if err := into(&name)(e); err != nil {
			return err
		}
		if slices.Contains(s.Regions, name) {
			return errorAt(e, "duplicate region %s", name)
		}
		s.Regions = append(s.Regions, name)
		return nil
	})
}

func (s *Scenario) readTables(n *yaml.Node) error {
	return pairs(n, func(name string, k, v *yaml.Node) error {
		t := &Table{Name: name}
		s.Tables = append(s.Tables, t)
		var items *yaml.Node
		err := readers{
			"key":         t.readKey,
			"expires":     into(&t.expires),
			"consistency": t.readConsistency,
			"tags":        t.readTags,
			"items":       func(n *yaml.Node) error { items = n; return nil },
		}.read(v)
		if err == nil && t.keys == nil {
			err = errorAt(k, "table %s has no key: write it as \"key: {id: S}\"", name)
		}
		if err == nil && items != nil {
			t.items, err = s.readItems(t, items)
		}
		return err
	})
}

func (t *Table) readTags(n *yaml.Node) error {
	t.tags = map[string]string{}
	return pairs(n, func(key string, _, v *yaml.Node) error {
		var value string
		err := into(&value)(v)
		t.tags[key] = value
		return err
	})
}

func (t *Table) readKey(n *yaml.Node) error {
	err := pairs(n, func(name string, _, v *yaml.Node) error {
		if !slices.Contains([]string{"S", "N", "B"}, v.Value) {
			return errorAt(v, "the type of a key attribute is S, N or B")
		}
		t.keys = append(t.keys, keyAttribute{name, v.Value})
		return nil
	})
	if err == nil && len(t.keys) != 1 && len(t.keys) != 2 {
		err = errorAt(n, "a key has one attribute or two")
	}
	return err
}

// readItems parses items of a table, whose keys must be distinct.
func (s *Scenario) readItems(t *Table, n *yaml.Node) ([]item.Item, error) {
	all := []item.Item{}
	seen := map[string]bool{}
	err := elements(n, func(e *yaml.Node) error {
		it, err := s.clock.item(e)
		if err != nil {
			return err
		}
		for _, k := range t.keys {
			if got := it.Get(k.name).Kind(); got.String() != k.kind {
				return errorAt(e, "an item of %s needs %s, of type %s", t.Name, k.name, k.kind)
			}
		}
		if key := string(t.keyOf(it)); seen[key] {
			return errorAt(e, "duplicate item key")
		} else {
			seen[key] = true
		}
		all = append(all, it)
		return nil
	})
	return all, err
}

// keyOf is the key of an item, encoded.
func (t *Table) keyOf(it item.Item) item.Encoded {
	var key []item.Attribute
	for _, k := range t.keys {
		key = append(key, item.Attribute{Name: k.name, Value: it.Get(k.name)})
	}
	return item.Encode(item.NewItem(key...))
}

func (s *Scenario) table(name string) *Table {
	for _, t := range s.Tables {
		if t.Name == name {
			return t
		}
	}
	return nil
}

// stepReader parses steps in order, and tracks which regions earlier steps have stopped.
type stepReader struct {
	*Scenario
	stopped map[string]bool
}

func (p *stepReader) read(n *yaml.Node) error {
	step, err := p.step(n)
	p.Steps = append(p.Steps, step)
	return err
}

func (p *stepReader) step(n *yaml.Node) (Step, error) {
	step := Step{Line: n.Line}
	var where, fails string
	all := readers{
		"say":   into(&step.Comment),
		"in":    into(&where),
		"fails": into(&fails),
	}
	for name, read := range p.actions() {
		all[name] = func(v *yaml.Node) (err error) {
			if step.act != nil {
				return errorAt(n, "%q and %q are two steps", step.name, name)
			}
			step.name = name
			step.act, err = read(v)
			return err
		}
	}
	if err := all.read(n); err != nil {
		return step, err
	}
	if step.act == nil && (step.Comment == "" || where != "" || fails != "") {
		return step, errorAt(n, "the step has no action")
	}
	return step, p.complete(n, step.act, where, fails)
}

// complete applies a step's sibling keys: its region, and its expected failure.
func (p *stepReader) complete(n *yaml.Node, a action, where, fails string) error {
	switch a := a.(type) {
	case *request:
		a.in, a.fails = where, fails
		if where == "" {
			return errorAt(n, "the step needs a region, such as \"in: %s\"", p.Regions[0])
		}
		return p.runs(n, where)
	case *expect:
		if where != "" {
			a.in = []string{where}
			if err := p.runs(n, where); err != nil {
				return err
			}
		}
	default:
		if where != "" {
			return errorAt(n, "\"in\" belongs to a request or to \"expect\"")
		}
	}
	if fails != "" {
		return errorAt(n, "\"fails\" belongs to a request")
	}
	return nil
}

// runs rejects a region that does not exist, or that is stopped at this step.
func (p *stepReader) runs(n *yaml.Node, region string) error {
	if !slices.Contains(p.Regions, region) {
		return errorAt(n, "unknown region %q, expected one of %s", region, strings.Join(p.Regions, ", "))
	}
	if p.stopped[region] {
		return errorAt(n, "%s is stopped at this step", region)
	}
	return nil
}

// actions returns the parser of each action, by its name in scenarios.
func (p *stepReader) actions() map[string]func(*yaml.Node) (action, error) {
	all := map[string]func(*yaml.Node) (action, error){
		"statement":   p.readStatement,
		"transaction": p.readTransaction,
		"together":    p.readTogether,
		"expect":      p.readExpect,
		"wait":        p.readWait,
		"clock":       p.readClock,
		"fault":       p.readFault,
	}
	for _, operation := range operations {
		all[operation] = func(n *yaml.Node) (action, error) { return p.readOperation(operation, n) }
	}
	for _, name := range []string{"cut", "heal"} {
		all[name] = func(n *yaml.Node) (action, error) { return p.readCut(name, n) }
	}
	for name := range changes {
		all[name] = func(n *yaml.Node) (action, error) { return p.readChange(name, n) }
	}
	return all
}

// readNames reads a region or a list of them.
func (p *stepReader) readNames(n *yaml.Node) ([]string, error) {
	list := n
	if n.Kind == yaml.ScalarNode {
		list = &yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{n}}
	}
	names := map[string]bool{}
	err := elements(list, func(e *yaml.Node) error {
		if e.Kind != yaml.ScalarNode || !slices.Contains(p.Regions, e.Value) {
			return errorAt(e, "unknown region %q, expected one of %s", e.Value, strings.Join(p.Regions, ", "))
		}
		names[e.Value] = true
		return nil
	})
	if err == nil && len(names) == 0 {
		err = errorAt(n, "name a region")
	}
	return slices.Sorted(maps.Keys(names)), err
}
