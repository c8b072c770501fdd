package lab

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/roundtabledb/roundtable/storage/item"
)

// action is what happens in a step.
type action interface {
	// describe describes the action, as lines of text.
	describe() []string
	do(ctx context.Context, r *replay, report *Report) error
}

// controlled is an action that needs a Control.
type controlled interface{ needsControl() }

// operations are those that a scenario may name, with their parameters.
var operations = []string{"PutItem", "UpdateItem", "DeleteItem", "GetItem", "Query", "BatchWriteItem", "TransactWriteItems", "ExecuteTransaction"}

// request is sent to a region.
type request struct {
	in, operation, body string
	// text is how a person would write it.
	text string
	// fails is the exception that it must end with, empty for none.
	fails string
}

// partiQL returns a statement as it is shown, and as it is sent.
func (p *stepReader) partiQL(n *yaml.Node) (text, statement string, err error) {
	if err := into(&text)(n); err != nil {
		return "", "", err
	}
	text = strings.Join(strings.Fields(text), " ")
	if statement, err = p.clock.expand(text); err != nil {
		return "", "", errorAt(n, "%w", err)
	}
	return text, statement, nil
}

func (p *stepReader) readStatement(n *yaml.Node) (action, error) {
	text, statement, err := p.partiQL(n)
	if err != nil {
		return nil, err
	}
	parameters := object{"Statement": statement}
	if strings.EqualFold(strings.Fields(text)[0], "select") {
		parameters["ConsistentRead"] = true
	}
	body, err := json.Marshal(parameters)
	return &request{operation: "ExecuteStatement", body: string(body), text: text}, err
}

func (p *stepReader) readTransaction(n *yaml.Node) (action, error) {
	lines := []string{"in one transaction"}
	var statements []object
	err := elements(n, func(e *yaml.Node) error {
		text, statement, err := p.partiQL(e)
		lines, statements = append(lines, text), append(statements, object{"Statement": statement})
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(statements) == 0 {
		return nil, errorAt(n, "a transaction needs at least one statement")
	}
	body, err := json.Marshal(object{"TransactStatements": statements})
	return &request{operation: "ExecuteTransaction", body: string(body), text: strings.Join(lines, "\n    ")}, err
}

func (p *stepReader) readOperation(name string, n *yaml.Node) (action, error) {
	parameters, err := p.clock.json(n, false)
	if err != nil {
		return nil, err
	}
	if _, ok := parameters.(map[string]any); !ok {
		return nil, errorAt(n, "%s needs its parameters", name)
	}
	// Expressions have characters that HTML would have escaped.
	var body bytes.Buffer
	e := json.NewEncoder(&body)
	e.SetEscapeHTML(false)
	err = e.Encode(parameters)
	text := strings.TrimSpace(body.String())
	return &request{operation: name, body: text, text: name + " " + text}, err
}

func (q *request) describe() []string { return strings.Split(q.in+": "+q.text, "\n") }

func (q *request) do(ctx context.Context, r *replay, report *Report) error {
	var response struct {
		Item  json.RawMessage
		Items []json.RawMessage
	}
	err := r.region(q.in).call(ctx, q.operation, q.body, &response)
	refused, ok := err.(*exception)
	switch {
	case err == nil && q.fails != "":
		report.fail("%s: it went through, and %s was expected", q.in, q.fails)
	case ok && refused.name != q.fails:
		report.fail("%s: %v", q.in, refused)
	case ok:
		report.Responses = append(report.Responses, fmt.Sprintf("%s refuses: %v", q.in, refused))
	case err != nil:
		return err
	}
	if response.Item != nil {
		response.Items = append(response.Items, response.Item)
	}
	for _, text := range response.Items {
		it, err := decode(text)
		if err != nil {
			return err
		}
		report.Responses = append(report.Responses, q.in+" answers: "+r.scenario.clock.itemText(it, nil))
	}
	return nil
}

// together is a set of concurrent requests: each region executes its own before it receives those of the others.
type together []*request

func (p *stepReader) readTogether(n *yaml.Node) (action, error) {
	if p.hasStrongTable() {
		return nil, errorAt(n, "\"together\" isolates every region, which leaves a strong table without a quorum: use \"cut\"")
	}
	var all together
	err := elements(n, func(e *yaml.Node) error {
		step, err := p.step(e)
		if err != nil {
			return err
		}
		q, ok := step.act.(*request)
		if !ok || step.Comment != "" {
			return errorAt(e, "only requests can be sent together")
		}
		all = append(all, q)
		return nil
	})
	if err == nil && len(all) < 2 {
		err = errorAt(n, "\"together\" needs at least two requests")
	}
	return all, err
}

func (t together) describe() []string {
	var lines []string
	for _, q := range t {
		lines = append(lines, q.describe()...)
	}
	return lines
}

// tick is the delay between two requests, so that they get different timestamps.
const tick = 2 * time.Millisecond

func (t together) do(ctx context.Context, r *replay, report *Report) error {
	if err := r.separate(ctx, func(*region) bool { return true }); err != nil {
		return err
	}
	var asked []string
	answered := map[string]time.Time{}
	for _, q := range t {
		time.Sleep(tick)
		if err := q.do(ctx, r, report); err != nil {
			return err
		}
		if answered[q.in].IsZero() {
			asked = append(asked, q.in)
		}
		answered[q.in] = time.Now()
	}
	before := r.held()
	for _, name := range asked {
		if err := r.look(ctx, r.region(name), answered[name]); err != nil {
			return err
		}
	}
	report.Isolated = r.changed(before)
	return r.separate(ctx, (*region).cutOff)
}

// cut cuts regions off, or heals that.
type cut struct {
	name    string
	regions []string
}

func (p *stepReader) readCut(name string, n *yaml.Node) (action, error) {
	regions, err := p.readNames(n)
	return &cut{name, regions}, err
}

func (c *cut) describe() []string { return []string{c.name + " " + strings.Join(c.regions, ", ")} }

func (c *cut) do(ctx context.Context, r *replay, _ *Report) error {
	for _, name := range c.regions {
		r.region(name).isolated = c.name == "cut"
	}
	return r.separate(ctx, (*region).cutOff)
}

// changes holds the actions on a whole region.
var changes = map[string]func(context.Context, Control, *region) error{
	"stop": func(_ context.Context, c Control, r *region) error {
		r.stopped = true
		return c.Stop(r.name)
	},
	"start": func(ctx context.Context, c Control, r *region) error {
		r.stopped = false
		return c.Start(ctx, r.name)
	},
}

type change struct {
	name    string
	regions []string
}

func (p *stepReader) readChange(name string, n *yaml.Node) (action, error) {
	regions, err := p.readNames(n)
	for _, region := range regions {
		switch {
		case name == "stop" && p.stopped[region]:
			return nil, errorAt(n, "%s is already stopped", region)
		case name == "start" && !p.stopped[region]:
			return nil, errorAt(n, "%s is already running", region)
		}
		p.stopped[region] = name == "stop"
	}
	return &change{name, regions}, err
}

func (c *change) needsControl() {}

func (c *change) describe() []string { return []string{c.name + " " + strings.Join(c.regions, ", ")} }

func (c *change) do(ctx context.Context, r *replay, _ *Report) error {
	for _, name := range c.regions {
		if err := changes[c.name](ctx, r.options.Control, r.region(name)); err != nil {
			return err
		}
	}
	return nil
}

// wait advances the clocks of all regions, without waiting in real time.
type wait time.Duration

const maxWait = 30 * 24 * time.Hour

func (p *stepReader) readWait(n *yaml.Node) (action, error) {
	d, err := time.ParseDuration(n.Value)
	if err != nil || d <= 0 || d > maxWait {
		return nil, errorAt(n, "invalid duration %q: expected a value such as 1h30m, up to %s", n.Value, shortly(maxWait))
	}
	return wait(d), nil
}

func (w wait) needsControl() {}

func (w wait) describe() []string { return []string{shortly(time.Duration(w)) + " later"} }

func (w wait) do(ctx context.Context, r *replay, _ *Report) error {
	r.waited += time.Duration(w)
	if err := r.setClocks(ctx); err != nil {
		return err
	}
	return r.awaitExpiry(ctx)
}

// skew sets the clock skew of regions.
type skew map[string]time.Duration

// maxSkew bounds the skew. A region defers a write that is more than half a second in the future until that time,
// so the replay would have to wait as long.
const maxSkew = 5 * time.Second

func (p *stepReader) readClock(n *yaml.Node) (action, error) {
	s := skew{}
	err := pairs(n, func(name string, k, v *yaml.Node) error {
		if !slices.Contains(p.Regions, name) {
			return errorAt(k, "unknown region %q, expected one of %s", name, strings.Join(p.Regions, ", "))
		}
		d, err := time.ParseDuration(v.Value)
		if err != nil || d.Abs() > maxSkew {
			return errorAt(v, "invalid clock offset %q: expected a value such as -2s, up to %s", v.Value, maxSkew)
		}
		s[name] = d
		return nil
	})
	return s, err
}

func (s skew) needsControl() {}

func (s skew) describe() []string {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(s)) {
		switch d := s[name]; {
		case d == 0:
			lines = append(lines, "the clocks of "+name+" are right")
		case d < 0:
			lines = append(lines, fmt.Sprintf("the clocks of %s are %s behind", name, -d))
		default:
			lines = append(lines, fmt.Sprintf("the clocks of %s are %s ahead", name, d))
		}
	}
	return lines
}

func (s skew) do(ctx context.Context, r *replay, _ *Report) error {
	for name, d := range s {
		r.region(name).skew = d
	}
	return r.setClocks(ctx)
}

// expect lists the complete expected content of tables, in the given regions or in all running ones.
type expect struct {
	in     []string
	tables map[*Table][]item.Item
}

func (p *stepReader) readExpect(n *yaml.Node) (action, error) {
	x := &expect{tables: map[*Table][]item.Item{}}
	for _, name := range p.Regions {
		if !p.stopped[name] {
			x.in = append(x.in, name)
		}
	}
	return x, pairs(n, func(name string, k, v *yaml.Node) error {
		t := p.table(name)
		if t == nil {
			return errorAt(k, "there is no table %q", name)
		}
		var err error
		x.tables[t], err = p.readItems(t, v)
		return err
	})
}

func (x *expect) describe() []string { return nil } // only its findings are reported

func (x *expect) do(_ context.Context, r *replay, report *Report) error {
	for _, t := range r.scenario.Tables {
		want, ok := x.tables[t]
		if !ok {
			continue
		}
		wanted := r.texts(want, t)
		otherwise := map[string][]string{} // regions by what they hold instead
		for _, name := range x.in {
			if !r.serves(r.region(name), t) {
				report.fail("%s: %s cannot be read without a quorum", name, t.Name)
			} else if has := r.texts(r.region(name).itemsOf(t), t); has != wanted {
				otherwise[has] = append(otherwise[has], name)
			}
		}
		for _, has := range slices.Sorted(maps.Keys(otherwise)) {
			report.fail("%s: %s has %s; expected was %s", strings.Join(otherwise[has], ", "), t.Name, has, wanted)
		}
	}
	found := "as expected in "
	if report.Failed != "" {
		found = "not " + found
	}
	report.Do = []string{found + strings.Join(x.in, ", ")}
	return nil
}
