package expr

import (
	"bytes"
	"hash"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/item"
)

// A placeholder takes three bytes of an expression and can stand for megabytes, so
// version 1 of the encoding can be a thousand times as long as its request. Version 2,
// the shared encoding, writes each name and value once. It differs in two rules:
//
//	operand  also operandRepeat, number      the value with that number
//	step     name: length·4, bytes; repeated name: number·4 + 2; index: index·2 + 1
//
// Values are numbered from 0 in the order in which one Encoder writes them, across all
// its trees, and so are names.
const (
	sharedVersion = 2
	operandRepeat = 0x80
)

// An Encoder encodes the trees of one operation. The zero Encoder writes version 1.
type Encoder struct {
	// Shared selects the shared encoding, which needs cluster version 7.
	Shared bool
	// Hash, if set, receives the output whenever a name or value is added. The methods
	// then return only the part that it has not received.
	Hash hash.Hash

	names  numbering[string]
	values numbering[valueKey]
}

// numbering numbers keys in the order of their first use.
type numbering[K comparable] map[K]int

func (n *numbering[K]) add(key K) (number int, repeated bool) {
	if number, repeated = (*n)[key]; repeated {
		return number, true
	}
	if *n == nil {
		*n = numbering[K]{}
	}
	number = len(*n)
	(*n)[key] = number
	return number, false
}

// valueKey is the same for all uses of one placeholder. It identifies a container by
// its memory, so that a use does not cost a pass over the elements.
type valueKey struct {
	kind   item.Kind
	flag   bool
	text   string
	number item.Number
	elems  *item.Value
	attrs  *item.Attribute
	length int
}

func valueKeyOf(v item.Value) valueKey {
	id := valueKey{kind: v.Kind(), flag: v.Bool(), text: v.Str(), number: v.Number()}
	if elems := v.Elems(); len(elems) > 0 {
		id.elems, id.length = &elems[0], len(elems)
	}
	if attrs := v.Doc().All(); len(attrs) > 0 {
		id.attrs, id.length = &attrs[0], len(attrs)
	}
	return id
}

func versionOf(shared bool) byte {
	if shared {
		return sharedVersion
	}
	return treeVersion
}

// value appends an operand that is a value.
func (e *Encoder) value(dst []byte, v item.Value) []byte {
	if e.Shared {
		if n, repeated := e.values.add(valueKeyOf(v)); repeated {
			return appendCount(append(dst, operandRepeat), n)
		}
	}
	return e.flush(item.AppendValue(append(dst, byte(operandValue)), v))
}

// name appends a step by name.
func (e *Encoder) name(dst []byte, name string) []byte {
	head := len(name) * 2
	if e.Shared {
		if n, repeated := e.names.add(name); repeated {
			return appendCount(dst, n*4+2)
		}
		head *= 2
	}
	return e.flush(append(appendCount(dst, head), name...))
}

func (e *Encoder) flush(dst []byte) []byte {
	if e.Hash == nil {
		return dst
	}
	e.Hash.Write(dst)
	return dst[:0]
}

// A Decoder decodes the trees that one Encoder wrote, in the same order. The trees do
// not refer to the input.
type Decoder struct {
	// Shared must be set as it was for the Encoder.
	Shared bool

	names  []string
	values []item.Value
	// inline holds the values of a long version 1 input by the hash of their bytes. A
	// decoded list can take a hundred times its encoding, so repeats share one.
	inline map[uint64]decodedValue
}

type decodedValue struct {
	encoded []byte
	value   item.Value
}

// shortInput is the length up to which repeats in version 1 are not worth finding.
const shortInput = 4 << 10

// value reads a value that is written out.
func (d *decoder) value() item.Value {
	if !d.Shared && len(d.Rest) > shortInput {
		return codec.Read(&d.Reader, d.inlineValue)
	}
	v := codec.Read(&d.Reader, item.DecodeValue)
	if d.Shared {
		d.values = append(d.values, v)
	}
	return v
}

func (d *Decoder) inlineValue(b []byte) (item.Value, []byte, error) {
	n, err := item.ValueLength(b)
	if err != nil {
		return item.Value{}, nil, err
	}
	sum := xxhash.Sum64(b[:n])
	if known := d.inline[sum]; bytes.Equal(known.encoded, b[:n]) {
		return known.value, b[n:], nil
	}
	v, rest, err := item.DecodeValue(b)
	if err != nil {
		return item.Value{}, nil, err
	}
	if d.inline == nil {
		d.inline = map[uint64]decodedValue{}
	}
	d.inline[sum] = decodedValue{b[:n], v}
	return v, rest, nil
}

// name reads the name of a step that begins with head.
func (d *decoder) name(head uint64) string {
	switch {
	case !d.Shared:
		return string(d.Take(head / 2))
	case head%4 == 2:
		return earlier(d, d.names, head/4)
	}
	name := string(d.Take(head / 4))
	d.names = append(d.names, name)
	return name
}

func earlier[T any](d *decoder, all []T, number uint64) (found T) {
	if number >= uint64(len(all)) {
		d.Fail("bad reference")
		return found
	}
	return all[number]
}
