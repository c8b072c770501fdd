package insights

import (
	"encoding/base64"
	"slices"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/region/dynamodb/insights/hotkey"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// ellipsis follows a value of which only the beginning is known.
const ellipsis = "..."

// keyValue is one attribute of a key.
type keyValue struct {
	schema.KeyAttribute
	// text is the value as DynamoDB JSON has it: a string, a number, or base64.
	text      string
	truncated bool
}

// decodeKey returns a value for each attribute of the rule's keys.
func (r rule) decodeKey(key hotkey.Key) []keyValue {
	partition, sort := r.keySchema(r.kind)
	return append(decodeValues(partition, key.Partition), decodeValues(sort, key.Sort)...)
}

func decodeValues(attributes []schema.KeyAttribute, encoded []byte) (values []keyValue) {
	for _, attribute := range attributes {
		value, rest, err := item.DecodeKey(encoded, attribute.Kind)
		if err != nil {
			value = decodePrefix(encoded, attribute.Kind)
		}
		values = append(values, keyValue{attribute, valueText(value), err != nil})
		encoded = rest
	}
	return values
}

// decodePrefix returns the beginning of a truncated string or binary value, and the zero value for
// a truncated number.
func decodePrefix(encoded []byte, k item.Kind) item.Value {
	if k == item.N {
		return item.Value{}
	}
	// The encoding of the empty string is the terminator. The cut may have split an escape sequence.
	terminator := item.AppendKey(nil, item.String(""))
	for _, prefix := range [][]byte{encoded, encoded[:max(len(encoded)-1, 0)]} {
		if value, _, err := item.DecodeKey(slices.Concat(prefix, terminator), k); err == nil {
			return value
		}
	}
	return item.Value{}
}

func valueText(v item.Value) string {
	switch v.Kind() {
	case item.S:
		return strings.ToValidUTF8(v.Str(), "")
	case item.N:
		return v.Number().String()
	case item.B:
		return base64.StdEncoding.EncodeToString([]byte(v.Str()))
	}
	return ""
}

// describeKey fills in the forms of a key, without its load.
func describeKey(values []keyValue) Key {
	key := Key{Key: []byte{'{'}}
	var words []string
	for i, v := range values {
		if i > 0 {
			key.Key = append(key.Key, ',')
		}
		key.Key = awsjson.AppendString(key.Key, v.Name)
		key.Key = append(key.Key, `:{"`+v.Kind.String()+`":`...)
		key.Key = append(awsjson.AppendString(key.Key, v.text), '}')

		name, text := v.Name, v.text
		if !isPlain(name) {
			name = strconv.Quote(name)
		}
		if v.Kind == item.S {
			text = strconv.Quote(text)
		}
		if v.truncated {
			text += ellipsis
			key.Truncated = true
		}
		words = append(words, name+"="+text)
	}
	key.Key = append(key.Key, '}')
	key.Text = strings.Join(words, " ")
	return key
}

// isPlain reports whether an attribute's name is unambiguous and printable without quotes.
func isPlain(name string) bool {
	return strconv.Quote(name) == `"`+name+`"` && !strings.ContainsAny(name, " =")
}
