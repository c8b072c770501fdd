package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// image is an item in DynamoDB JSON. It has the types that workloads write.
type image map[string]attribute

type attribute struct {
	S, N string
	L    []attribute
}

func imageOf(e item.Encoded) (image, error) {
	if e == nil {
		return nil, nil
	}
	it, err := e.Decode()
	i := image{}
	for _, a := range it.All() {
		i[a.Name] = attributeOf(a.Value)
	}
	return i, err
}

func attributeOf(v item.Value) (a attribute) {
	switch v.Kind() {
	case item.S:
		a.S = v.Str()
	case item.N:
		a.N = v.Number().String()
	case item.L:
		for _, element := range v.Elems() {
			a.L = append(a.L, attributeOf(element))
		}
	}
	return a
}

func (a attribute) String() string {
	if a.L != nil {
		return fmt.Sprint(a.L)
	}
	return a.S + a.N
}

// name identifies an item. Only those of collections share a partition key.
func (i image) name() string {
	if strings.HasPrefix(i["id"].S, collectionPrefix) {
		return i["id"].S + " line " + i["line"].N
	}
	return i["id"].S
}

func nameOfKey(key item.Item) string {
	return image{"id": attributeOf(key.Get("id")), "line": attributeOf(key.Get("line"))}.name()
}

// value is what copies of an item are compared by, and is empty for an absent one. An item of the
// history has a single value. Any other is composite, and is represented by all its attributes.
func (i image) value() string {
	rest := maps.Clone(i)
	delete(rest, "id")
	delete(rest, "line")
	switch {
	case len(i) == 0:
		return ""
	case strings.HasPrefix(i.name(), accountPrefix):
		return i[attributeNumber].N
	case len(rest) == 1 && i[attributeValue].S != "":
		return i[attributeValue].S
	}
	return fmt.Sprint(rest)
}

func isComposite(value string) bool { return strings.HasPrefix(value, "map[") }

// composites returns the items of a table that are not the history's.
func composites(table map[string]string) map[string]string {
	table = maps.Clone(table)
	maps.DeleteFunc(table, func(_, value string) bool { return !isComposite(value) })
	return table
}

// images returns the items of a table.
func (p *Process) images(ctx context.Context, table string) ([]image, error) {
	t, err := p.items().Lookup(table)
	if err != nil {
		return nil, err
	}
	var all []image
	for req := (machine.PageRequest{}); ; {
		page, err := p.items().Page(ctx, t, req, true)
		if err != nil {
			return nil, err
		}
		for _, found := range page.Items {
			i, err := imageOf(found)
			if err != nil {
				return nil, err
			}
			all = append(all, i)
		}
		if !page.More {
			return all, nil
		}
		req.Lo = append(slices.Clone(page.Last), 0)
	}
}

// scan returns the values of a table by item name.
func (p *Process) scan(ctx context.Context, table string) (map[string]string, error) {
	all, err := p.images(ctx, table)
	values := map[string]string{}
	for _, i := range all {
		values[i.name()] = i.value()
	}
	return values, err
}

// scan repeats Process.scan in a region until it succeeds.
func (w *World) scan(ctx context.Context, s source) (values map[string]string, _ error) {
	err := w.at(ctx, s.region, func(ctx context.Context, p *Process) (err error) {
		values, err = p.scan(ctx, s.table)
		return err
	})
	return values, err
}

// checkReplicas passes the items of each replica of the shared table to a check, by name.
func (s *simulation) checkReplicas(ctx context.Context, check func(items map[string]image) error) error {
	for _, r := range s.holders() {
		items := map[string]image{}
		err := s.at(ctx, r.index, func(ctx context.Context, p *Process) error {
			all, err := p.images(ctx, s.plan.sharedTable())
			for _, i := range all {
				items[i.name()] = i
			}
			return err
		})
		if err == nil {
			err = check(items)
		}
		if err != nil {
			return labeled(r.Name, err)
		}
	}
	return nil
}
