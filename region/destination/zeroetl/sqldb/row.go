package sqldb

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
)

// Change is the latest state of one key.
type Change struct {
	// Key has the key attributes.
	Key item.Item
	// Item is nil if the item was deleted.
	Item item.Encoded
}

// row returns the parameters for Table.columns, with nil for NULL. altered says that the database
// cannot hold the item as it is.
func (d *dialect) row(t Table, c Change) (params [][]byte, altered bool, err error) {
	// Rows are identified by a hash, because a key may be too long for an index or unfit for its column.
	var identity []byte
	for _, column := range t.Keys {
		v := c.Key.Get(column.Attribute)
		identity = item.AppendValue(identity, v)
		param := d.keyParam(v)
		params, altered = append(params, param), altered || param == nil
	}
	hash := sha256.Sum256(identity)

	value, original := []byte("{}"), []byte(nil)
	if c.Item == nil {
		altered = false
	} else {
		if _, err := c.Item.Size(); err != nil { // AppendItem would panic
			return nil, false, err
		}
		exact := awsjson.AppendItem(nil, c.Item)
		if value, err = d.fit(t, c.Item, exact); err != nil {
			return nil, false, err
		}
		if !bytes.Equal(value, exact) {
			altered = true
			if original = d.escapeRejected(exact); len(original) > d.maxText {
				original = nil
			}
		}
	}
	return append(params, value, hex.AppendEncode(nil, hash[:]), strconv.AppendBool(nil, altered), original), altered, nil
}

// keyParam returns nil for a key that its column cannot hold. An approximation could equal another key.
func (d *dialect) keyParam(v item.Value) []byte {
	switch v.Kind() {
	case item.N:
		text := v.Number().String()
		integer, fraction, _ := strings.Cut(strings.TrimPrefix(text, "-"), ".")
		if len(integer) > d.integerDigits || len(fraction) > d.fractionDigits {
			return nil
		}
		return []byte(text)
	case item.B:
		return hex.AppendEncode(nil, []byte(v.Str()))
	}
	if d.replaceRejected(v.Str()) != v.Str() {
		return nil
	}
	return []byte(v.Str())
}

// fit returns the JSON that the database can hold for an item whose exact JSON is given.
func (d *dialect) fit(t Table, e item.Encoded, exact []byte) ([]byte, error) {
	if len(exact) <= d.maxText && !bytes.Contains(exact, []byte(`\u0000`)) && !bytes.ContainsFunc(exact, d.rejects) {
		return exact, nil
	}
	it, err := e.Decode()
	if err != nil {
		return nil, err
	}
	if it, err = d.cleanItem(it); err != nil {
		return nil, err
	}
	if text := itemJSON(it); len(text) <= d.maxValue && d.holds(item.Map(it)) {
		return text, nil
	}
	return itemJSON(d.shrink(t, it)), nil
}

// holds reports whether all strings in a value's JSON are within maxText.
func (d *dialect) holds(v item.Value) bool {
	switch v.Kind() {
	case item.S:
		return len(v.Str()) <= d.maxText
	case item.B:
		return base64.StdEncoding.EncodedLen(len(v.Str())) <= d.maxText
	case item.M:
		return !slices.ContainsFunc(v.Doc().All(), func(a item.Attribute) bool { return len(a.Name) > d.maxText || !d.holds(a.Value) })
	case item.L, item.SS, item.BS:
		return !slices.ContainsFunc(v.Elems(), func(e item.Value) bool { return !d.holds(e) })
	}
	return true
}

func itemJSON(it item.Item) []byte { return awsjson.AppendItem(nil, item.Encode(it)) }

// shrink keeps the key attributes, and as many of the others as fit, smallest first.
func (d *dialect) shrink(t Table, it item.Item) item.Item {
	type sized struct {
		item.Attribute
		size int
	}
	var kept []item.Attribute
	var others []sized
	free := d.maxValue
	for _, a := range it.All() {
		size := len(itemJSON(item.NewItem(a)))
		if slices.ContainsFunc(t.Keys, func(c Column) bool { return c.Attribute == a.Name }) {
			kept, free = append(kept, a), free-size
		} else if len(a.Name) <= d.maxText && d.holds(a.Value) {
			others = append(others, sized{a, size})
		}
	}
	slices.SortStableFunc(others, func(a, b sized) int { return cmp.Compare(a.size, b.size) })
	for _, a := range others {
		if free -= a.size; free >= 0 {
			kept = append(kept, a.Attribute)
		}
	}
	return item.NewItem(kept...)
}

func (d *dialect) replaceRejected(s string) string {
	return strings.Map(func(r rune) rune {
		if d.rejects(r) {
			return utf8.RuneError
		}
		return r
	}, s)
}

// escapeRejected rewrites JSON so that a text column holds it. JSON has U+0000 escaped already.
func (d *dialect) escapeRejected(text []byte) (escaped []byte) {
	for _, r := range string(text) {
		if d.rejects(r) {
			escaped = strconv.AppendInt(append(escaped, `\u`...), int64(r), 16)
		} else {
			escaped = utf8.AppendRune(escaped, r)
		}
	}
	return escaped
}

// cleanDistinct replaces the rejected characters of distinct strings, and keeps them distinct with
// a suffix. Strings that need no change keep their text.
func (d *dialect) cleanDistinct(texts []string) {
	taken := make(map[string]bool, len(texts))
	for _, s := range texts {
		taken[s] = true
	}
	suffix := 1
	for i, s := range texts {
		base := d.replaceRejected(s)
		if base == s {
			continue
		}
		for texts[i] = base; taken[texts[i]]; {
			suffix++
			texts[i] = base + "~" + strconv.Itoa(suffix)
		}
		taken[texts[i]] = true
	}
}

func (d *dialect) cleanItem(it item.Item) (_ item.Item, err error) {
	attributes := slices.Clone(it.All())
	names := make([]string, len(attributes))
	for i, a := range attributes {
		names[i] = a.Name
	}
	d.cleanDistinct(names)
	for i, a := range attributes {
		attributes[i].Name = names[i]
		if attributes[i].Value, err = d.cleanValue(a.Value); err != nil {
			return it, err
		}
	}
	return item.NewItem(attributes...), nil
}

func (d *dialect) cleanValue(v item.Value) (_ item.Value, err error) {
	switch v.Kind() {
	case item.S:
		return item.String(d.replaceRejected(v.Str())), nil
	case item.SS:
		var members []string
		for _, m := range v.Elems() {
			members = append(members, m.Str())
		}
		d.cleanDistinct(members)
		return item.StringSet(members)
	case item.M:
		doc, err := d.cleanItem(v.Doc())
		return item.Map(doc), err
	case item.L:
		elements := slices.Clone(v.Elems())
		for i, e := range elements {
			if elements[i], err = d.cleanValue(e); err != nil {
				return v, err
			}
		}
		return item.List(elements), nil
	}
	return v, nil
}
