package eventfilter

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

func parse(text string) (*pattern, error) {
	if utf8.RuneCountInString(text) > MaxPatternLength {
		return nil, fmt.Errorf("the pattern is longer than %d characters", MaxPatternLength)
	}
	var value any
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		return nil, fmt.Errorf("the pattern is not valid JSON: %w", err)
	}
	if object, ok := value.(map[string]any); ok && len(object) == 0 {
		return &pattern{}, nil
	}
	p := &pattern{}
	return p, p.addFields([]byte(text))
}

type member struct {
	name string
	text json.RawMessage
}

// membersOf returns the members of a valid JSON object in order, and only the last of a name.
func membersOf(text []byte) (members []member) {
	d := json.NewDecoder(bytes.NewReader(text))
	if start, _ := d.Token(); start != json.Delim('{') {
		return nil
	}
	for d.More() {
		name, err := d.Token()
		m := member{name: fmt.Sprint(name)}
		if err != nil || d.Decode(&m.text) != nil {
			return nil
		}
		members = append(slices.DeleteFunc(members, func(old member) bool { return old.name == m.name }), m)
	}
	return members
}

func (p *pattern) addFields(text []byte) error {
	members := membersOf(text)
	if len(members) == 0 {
		return errors.New("expected an object with at least one field")
	}
	for _, m := range members {
		if err := p.add(m.name, m.text); err != nil {
			return fmt.Errorf("%q: %w", m.name, err)
		}
	}
	return nil
}

// add compiles a member. As in EventBridge, a dot stands for nesting, and the last values of a path count.
func (p *pattern) add(path string, text []byte) error {
	if path == "$or" {
		return p.addAlternatives(text)
	}
	names := strings.Split(path, ".")
	last := len(names) - 1
	for _, name := range names[:last] {
		p = p.field(name, true).nested
	}
	if text[0] == '{' {
		return p.field(names[last], true).nested.addFields(text)
	}
	return p.field(names[last], false).setRules(decodeAs[any](text))
}

// field finds or adds the nested pattern or the leaf of a name.
func (p *pattern) field(name string, nested bool) *field {
	i := slices.IndexFunc(p.fields, func(f field) bool { return f.name == name && (f.nested != nil) == nested })
	if i < 0 {
		i = len(p.fields)
		if p.fields = append(p.fields, field{name: name}); nested {
			p.fields[i].nested = &pattern{}
		}
	}
	return &p.fields[i]
}

func (p *pattern) addAlternatives(text []byte) error {
	list := decodeAs[[]json.RawMessage](text)
	if len(list) < 2 {
		return errors.New("expected an array of at least two patterns")
	}
	or := make([]*pattern, len(list))
	for i, element := range list {
		or[i] = &pattern{}
		if err := or[i].addFields(element); err != nil {
			return err
		}
	}
	p.alternatives = append(p.alternatives, or)
	return nil
}

func (f *field) setRules(value any) error {
	f.rules, f.absent = nil, false
	list, _ := value.([]any)
	if len(list) == 0 {
		return errors.New(`expected an object, or an array of at least one value such as ["INSERT"]`)
	}
	for _, element := range list {
		switch element := element.(type) {
		case []any:
			return errors.New("arrays cannot be nested")
		case map[string]any:
			if element["exists"] == false && len(element) == 1 {
				f.absent = true
				continue
			}
			r, err := compileOperator(element)
			if err != nil {
				return err
			}
			f.rules = append(f.rules, r)
		default:
			f.rules = append(f.rules, func(leaf any) bool { return leaf == element })
		}
	}
	return nil
}
