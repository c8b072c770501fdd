package eventfilter

import (
	"encoding/json"
	"strings"
)

// value is a JSON value that is decoded one level at a time, when a pattern reaches it. Decoding a whole
// record can take 150 MB, because every element of a list is an object. nil is JSON's null.
type value struct {
	// text is a part of the record, which does not change during a match. It is nil once decoded.
	text    []byte
	decoded any
	// dotted has the siblings whose names begin with this value's and a dot, by the rest of their names.
	dotted map[string]*value
}

func (v *value) UnmarshalJSON(text []byte) error {
	v.text = text
	return nil
}

// decode returns a map[string]*value, a []*value or a leaf.
func (v *value) decode() any {
	if v == nil {
		return nil
	}
	if text := v.text; text != nil {
		switch v.text = nil; text[0] {
		case '{':
			v.decoded = nestDotted(decodeAs[map[string]*value](text))
		case '[':
			v.decoded = decodeAs[[]*value](text)
		default:
			v.decoded = decodeAs[any](text)
		}
	}
	if v.dotted != nil {
		v.adoptDotted()
	}
	return v.decoded
}

// nestDotted turns {"a.b": 1} into {"a": {"b": 1}}, because EventBridge does not tell them apart.
// It splits at the first dot only, and leaves the rest until a pattern reaches it.
func nestDotted(object map[string]*value) map[string]*value {
	for name, member := range object {
		first, rest, dotted := strings.Cut(name, ".")
		if !dotted {
			continue
		}
		if parent, present := object[first]; !present {
			object[first] = &value{decoded: map[string]*value{}}
		} else if parent == nil {
			object[first] = &value{}
		}
		if object[first].dotted == nil {
			object[first].dotted = map[string]*value{}
		}
		object[first].dotted[rest] = member
		delete(object, name)
	}
	return object
}

// adoptDotted makes the dotted siblings members. Two values with one path match like an array of both.
func (v *value) adoptDotted() {
	dotted := v.dotted
	v.dotted = nil
	object, ok := v.decoded.(map[string]*value)
	if !ok {
		v.decoded = []*value{{decoded: v.decoded}, {decoded: nestDotted(dotted)}}
		return
	}
	for name, member := range dotted {
		if other, present := object[name]; present {
			member = &value{decoded: []*value{other, member}}
		}
		object[name] = member
	}
	nestDotted(object)
}

func decodeAs[T any](text []byte) (decoded T) {
	_ = json.Unmarshal(text, &decoded) // the syntax has been checked
	return decoded
}
