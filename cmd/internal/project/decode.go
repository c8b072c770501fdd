package project

import (
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// decode fills a struct of the AWS SDK, or a part of one. Like CloudFormation, it accepts numbers and
// booleans as text. It warns of the members that the struct lacks.
func (r *reader) decode(name string, n *node, into any) error {
	return r.decodeValue(name, n, reflect.ValueOf(into).Elem())
}

func (r *reader) decodeValue(name string, n *node, v reflect.Value) error {
	if n.absent() {
		return nil
	}
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return r.decodeValue(name, n, v.Elem())
	case reflect.Struct:
		return r.decodeStruct(name, n, v)
	case reflect.Slice:
		if !n.is(listKind) {
			return n.mismatch(name, "a list")
		}
		v.SetZero() // the API refuses an empty list of indexes, which templates may have
		for i, element := range n.children {
			v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
			if err := r.decodeValue("an element of "+name, element, v.Index(i)); err != nil {
				return err
			}
		}
	case reflect.String:
		if !n.scalar() {
			return n.mismatch(name, "a string")
		}
		v.SetString(n.text)
	case reflect.Bool:
		text := strings.ToLower(n.str())
		v.SetBool(slices.Contains([]string{"true", "yes", "on"}, text))
		if !v.Bool() && !slices.Contains([]string{"false", "no", "off"}, text) {
			return n.mismatch(name, "true or false")
		}
	case reflect.Int32, reflect.Int64:
		number, err := strconv.ParseFloat(n.str(), 64)
		if err != nil || math.Trunc(number) != float64(int64(number)) || v.OverflowInt(int64(number)) {
			return n.mismatch(name, "a whole number")
		}
		if v.SetInt(int64(number)); number != math.Trunc(number) {
			r.warnf(n.Position, "the fraction of %s is not applied: it is %d", name, v.Int())
		}
	default:
		r.warnf(n.Position, "%s is not applied", name)
	}
	return nil
}

func (r *reader) decodeStruct(name string, n *node, v reflect.Value) error {
	if !n.is(mapKind) {
		return n.mismatch(name, "an object")
	}
	n = r.distinct(n)
	for i, key := range n.keys {
		if field, known := v.Type().FieldByName(key.text); !known || !field.IsExported() {
			r.warnf(key.Position, "%s is not applied: %s has no such member", key.text, name)
		} else if err := r.decodeValue(key.text, n.children[i], v.FieldByIndex(field.Index)); err != nil {
			return err
		}
	}
	return nil
}

// distinct warns of the members of an object that later ones replace, and returns it without them.
func (r *reader) distinct(n *node) *node {
	if !n.is(mapKind) {
		return n
	}
	last := map[string]*node{}
	for _, key := range n.keys {
		last[key.text] = key
	}
	rest := &node{Position: n.Position, kind: mapKind}
	for i, key := range n.keys {
		if last[key.text] == key {
			rest.add(key, n.children[i])
		} else {
			r.warnf(key.Position, "%s is not applied, because it appears again in line %d", key.text, last[key.text].Line)
		}
	}
	return rest
}

// skip warns of those members that an object has, and returns it without them.
func (r *reader) skip(n *node, names ...string) *node {
	for i, key := range n.names() {
		if slices.Contains(names, key.text) && !n.children[i].absent() {
			r.warnf(key.Position, "%s is not applied", key.text)
		}
	}
	return n.without(names...)
}

// optional decodes a setting that a table can do without. If that fails, it warns and returns nil.
func optional[T any](r *reader, name string, n *node) (value *T) {
	if err := r.decode(name, n, &value); err != nil {
		r.Warnings = append(r.Warnings, err.Error()+"; "+name+" is not applied")
		return nil
	}
	return value
}
