package format

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"

	"github.com/roundtabledb/roundtable/storage/item"
)

// mustDecode panics on a damaged item, as awsjson.AppendItem does: that is a broken invariant.
func mustDecode(err error) {
	if err != nil {
		panic(fmt.Sprintf("format: %v", err))
	}
}

func appendIonItem(dst []byte, it item.Encoded) []byte {
	fields, err := it.Fields()
	mustDecode(err)
	return appendIonStruct(dst, fields)
}

func appendIonStruct(dst []byte, fields item.Fields) []byte {
	dst = append(dst, '{')
	for separator := ""; fields.Next(); separator = "," {
		dst = append(dst, separator...)
		if needsQuotes(fields.Name) {
			dst = appendIonText(dst, fields.Name, '\'')
		} else {
			dst = append(dst, fields.Name...)
		}
		dst = appendIonValue(append(dst, ':'), fields.Value)
	}
	mustDecode(fields.Err())
	return append(dst, '}')
}

func needsQuotes(name []byte) bool {
	switch string(name) {
	case "", "null", "true", "false", "nan":
		return true
	}
	return name[0] == '$' || ionNumberStart[name[0]] || slices.ContainsFunc(name, func(c byte) bool { return !ionIdentifier[c] })
}

func appendIonValue(dst []byte, v item.Raw) []byte {
	switch v.Kind() {
	case item.S:
		return appendIonText(dst, v.Bytes(), '"')
	case item.N:
		n, err := v.Number()
		mustDecode(err)
		return appendIonDecimal(dst, n)
	case item.B:
		return appendIonBlob(dst, v.Bytes())
	case item.BOOL:
		return strconv.AppendBool(dst, v.Bool())
	case item.NULL:
		return append(dst, "null"...)
	case item.M:
		return appendIonStruct(dst, v.Fields())
	case item.SS, item.NS, item.BS:
		dst = append(dst, setAnnotation+v.Kind().String()+"::"...)
	}
	return appendIonList(dst, v)
}

func appendIonList(dst []byte, v item.Raw) []byte {
	dst = append(dst, '[')
	elements := v.Elements()
	for separator := ""; elements.Next(); separator = "," {
		dst = append(dst, separator...)
		switch v.Kind() {
		case item.SS:
			dst = appendIonText(dst, elements.Value, '"')
		case item.NS:
			n, err := elements.Number()
			mustDecode(err)
			dst = appendIonDecimal(dst, n)
		case item.BS:
			dst = appendIonBlob(dst, elements.Value)
		default:
			dst = appendIonValue(dst, elements.Value)
		}
	}
	mustDecode(elements.Err())
	return append(dst, ']')
}

// appendIonDecimal writes 103 as "103." and 600 as "6d2", as DynamoDB does. In Ion, trailing
// zeros would count towards the precision.
func appendIonDecimal(dst []byte, n item.Number) []byte {
	start := len(dst)
	dst = n.Append(dst)
	if bytes.IndexByte(dst[start:], '.') >= 0 {
		return dst
	}
	if trimmed := bytes.TrimRight(dst, "0"); len(trimmed) < len(dst) && !n.IsZero() {
		return strconv.AppendInt(append(trimmed, 'd'), int64(len(dst)-len(trimmed)), 10)
	}
	return append(dst, '.')
}

func appendIonBlob(dst, blob []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(dst, "{{"...), blob), "}}"...)
}

func appendIonText(dst, text []byte, quote byte) []byte {
	const hex = "0123456789abcdef"
	dst = append(dst, quote)
	from := 0
	for i, c := range text {
		if c >= ' ' && c != quote && c != '\\' {
			continue
		}
		dst, from = append(dst, text[from:i]...), i+1
		if c < ' ' {
			dst = append(dst, '\\', 'x', hex[c>>4], hex[c&15])
		} else {
			dst = append(dst, '\\', c)
		}
	}
	return append(append(dst, text[from:]...), quote)
}
