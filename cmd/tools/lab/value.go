package lab

import (
	"encoding/base64"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/roundtabledb/roundtable/storage/item"
)

// moment matches a time relative to the start of a scenario. It expands to seconds since the Unix epoch, as in TTL
// attributes.
var moment = regexp.MustCompile(`\$start(?:\+([0-9a-z]+))?`)

// clock converts between relative times and numbers.
type clock struct{ start int64 }

// expand replaces the moments in a text.
func (c clock) expand(s string) (string, error) {
	var failed error
	s = moment.ReplaceAllStringFunc(s, func(m string) string {
		after := moment.FindStringSubmatch(m)[1]
		if after == "" {
			return strconv.FormatInt(c.start, 10)
		}
		d, err := time.ParseDuration(after)
		if err != nil {
			failed = fmt.Errorf("invalid time %s: expected a value such as $start+1h30m", m)
		}
		return strconv.FormatInt(c.start+int64(d/time.Second), 10)
	})
	return s, failed
}

// item reads an item whose values are plain: texts, numbers, true, null, lists and maps.
func (c clock) item(n *yaml.Node) (item.Item, error) {
	var attributes []item.Attribute
	err := pairs(n, func(key string, _, v *yaml.Node) error {
		value, err := c.value(v)
		attributes = append(attributes, item.Attribute{Name: key, Value: value})
		return err
	})
	return item.NewItem(attributes...), err
}

func (c clock) value(n *yaml.Node) (item.Value, error) {
	switch n.Kind {
	case yaml.ScalarNode:
		v, err := c.scalar(n)
		if err != nil {
			err = errorAt(n, "%w", err)
		}
		return v, err
	case yaml.SequenceNode:
		var all []item.Value
		err := elements(n, func(e *yaml.Node) error {
			v, err := c.value(e)
			all = append(all, v)
			return err
		})
		return item.List(all), err
	case yaml.MappingNode:
		if n.ShortTag() == "!!set" {
			return c.set(n)
		}
		doc, err := c.item(n)
		return item.Map(doc), err
	}
	return item.Value{}, errorAt(n, "YAML aliases are not supported: write the value out")
}

func (c clock) scalar(n *yaml.Node) (item.Value, error) {
	switch n.ShortTag() {
	case "!!null":
		return item.Null(), nil
	case "!!bool":
		return item.Bool(strings.EqualFold(n.Value, "true")), nil
	case "!!int", "!!float":
		number, err := item.ParseNumber(n.Value)
		return item.Num(number), err
	case "!!binary":
		b, err := base64.StdEncoding.DecodeString(n.Value)
		return item.Binary(b), err
	case "!!str":
		if n.Style == 0 && moment.FindString(n.Value) == n.Value && n.Value != "" {
			seconds, err := c.expand(n.Value)
			if err != nil {
				return item.Value{}, err
			}
			number, err := item.ParseNumber(seconds)
			return item.Num(number), err
		}
	}
	return item.String(n.Value), nil
}

// set reads the keys of a mapping that is tagged as a set.
func (c clock) set(n *yaml.Node) (item.Value, error) {
	var members []item.Value
	err := pairs(n, func(_ string, k, _ *yaml.Node) error {
		v, err := c.value(k)
		members = append(members, v)
		if err == nil && v.Kind() != members[0].Kind() {
			err = errorAt(k, "set members must have the same type")
		}
		return err
	})
	if err != nil {
		return item.Value{}, err
	}
	if len(members) == 0 {
		return item.Value{}, errorAt(n, "a set must not be empty")
	}
	kind, ok := map[item.Kind]item.Kind{item.S: item.SS, item.N: item.NS, item.B: item.BS}[members[0].Kind()]
	if !ok {
		return item.Value{}, errorAt(n, "set members must be strings, numbers or binary")
	}
	v, err := item.Set(kind, members)
	if err != nil {
		err = errorAt(n, "%w", err)
	}
	return v, err
}

// json converts a request's parameters, which are DynamoDB JSON written as YAML, to values for encoding/json. Where
// DynamoDB expects numbers as strings, plain numbers are accepted too.
func (c clock) json(n *yaml.Node, number bool) (any, error) {
	switch n.Kind {
	case yaml.MappingNode:
		all := map[string]any{}
		err := pairs(n, func(key string, _, v *yaml.Node) (err error) {
			all[key], err = c.json(v, key == "N" || key == "NS")
			return err
		})
		return all, err
	case yaml.SequenceNode:
		all := []any{}
		err := elements(n, func(e *yaml.Node) error {
			v, err := c.json(e, number)
			all = append(all, v)
			return err
		})
		return all, err
	case yaml.ScalarNode:
		var v any
		switch n.ShortTag() {
		case "!!null", "!!bool", "!!int", "!!float":
			if !number {
				err := n.Decode(&v)
				return v, err
			}
		}
		s, err := c.expand(n.Value)
		if err != nil {
			err = errorAt(n, "%w", err)
		}
		return s, err
	}
	return nil, errorAt(n, "YAML aliases are not supported: write the value out")
}

// word is a text that needs no quotes among other values.
var word = regexp.MustCompile(`^[\pL_][\pL\pN _./@-]*$`)

// text formats a value in approximately the syntax of a scenario. Equal values give equal strings.
func (c clock) text(v item.Value) string {
	switch v.Kind() {
	case item.S:
		if s := v.Str(); word.MatchString(s) && s != "true" && s != "false" && s != "null" {
			return s
		}
		return strconv.Quote(v.Str())
	case item.N:
		return c.numberText(v.Number())
	case item.B:
		return "!!binary " + base64.StdEncoding.EncodeToString([]byte(v.Str()))
	case item.BOOL:
		return strconv.FormatBool(v.Bool())
	case item.NULL:
		return "null"
	case item.M:
		return c.itemText(v.Doc(), nil)
	}
	var all []string
	for _, e := range v.Elems() {
		all = append(all, c.text(e))
	}
	if v.IsSet() {
		return "!!set {" + strings.Join(all, ", ") + "}"
	}
	return "[" + strings.Join(all, ", ") + "]"
}

// itemText is an item with some attributes first.
func (c clock) itemText(it item.Item, first []string) string {
	var all []string
	for _, name := range first {
		all = append(all, name+": "+c.text(it.Get(name)))
		it = it.Without(name)
	}
	for _, a := range it.All() {
		all = append(all, a.Name+": "+c.text(a.Value))
	}
	return "{" + strings.Join(all, ", ") + "}"
}

// numberText shows seconds that lie within a year from the start as a moment.
func (c clock) numberText(n item.Number) string {
	const year = 366 * 24 * 60 * 60
	if s, whole := n.Int64(); whole && s >= c.start && s < c.start+year {
		return "$start+" + shortly(time.Duration(s-c.start)*time.Second)
	}
	return n.String()
}

// shortly formats a duration without trailing zero units, and without milliseconds if it is long.
func shortly(d time.Duration) string {
	if d >= time.Minute {
		d = d.Round(time.Second)
	}
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}
