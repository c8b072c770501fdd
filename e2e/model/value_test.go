package model

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// value is an attribute value. It is kept as JSON because the worst cases have
// hundreds of thousands of elements, and the test only sends and compares them.
type value struct {
	kind  string
	json  string // canonical (RFC 8785)
	size  int    // by DynamoDB's rules
	depth int
}

func (v value) MarshalJSON() ([]byte, error) { return []byte(v.json), nil }

// matches reports whether the server's JSON encodes v.
func (v value) matches(got jsontext.Value) bool {
	return string(got) == v.json || canonical(got) == v.json
}

// canonical returns "" for invalid JSON, which matches no value.
func canonical(v jsontext.Value) string {
	if v = v.Clone(); v.Canonicalize() != nil {
		return ""
	}
	return string(v)
}

func scalar(kind, json string, size int) value {
	return value{kind, `{"` + kind + `":` + json + `}`, size, 1}
}

var (
	null = scalar("NULL", "true", 1)
	// tinySet has the worst ratio of encoded bytes to counted bytes.
	tinySet = scalar("SS", `[""]`, 0)
)

func str(s string) value {
	quoted, err := jsontext.AppendQuote(nil, s)
	if err != nil {
		panic(err)
	}
	return scalar("S", string(quoted), len(s))
}

func letters(n int) string { return strings.Repeat("x", n) }

func padded(prefix string, n int) string { return prefix + letters(n-len(prefix)) }

func binary(s string) value {
	return scalar("B", `"`+base64.StdEncoding.EncodeToString([]byte(s))+`"`, len(s))
}

// decimal takes a non-negative integer, or a fraction below one, without an exponent.
func decimal(s string) value {
	return scalar("N", `"`+s+`"`, 1+(len(strings.Trim(s, "0."))+1)/2)
}

func number(n int) value { return decimal(strconv.Itoa(n)) }

// list is n copies of an element.
func list(element value, n int) value {
	elements := strings.TrimSuffix(strings.Repeat(element.json+",", n), ",")
	return value{"L", `{"L":[` + elements + `]}`, 3 + n*(1+element.size), 1 + element.depth}
}

// nested is a value of the given depth that alternates maps and lists.
func nested(depth int) value {
	v := null
	for v.depth < depth {
		if v.depth%2 == 0 {
			v = list(v, 1)
		} else {
			v = value{"M", `{"M":{"m":` + v.json + `}}`, v.size + 5, v.depth + 1}
		}
	}
	return v
}

// An encoding builds a value of nearly the given size, and no more.
type encoding struct {
	name  string
	build func(size int) value
}

func listOf(name string, element value) encoding {
	return encoding{name, func(size int) value { return list(element, (size-3)/(1+element.size)) }}
}

var (
	plain     = encoding{"letters", func(n int) value { return str(letters(n)) }}
	tinySets  = listOf("tiny sets", tinySet)
	encodings = []encoding{
		plain,
		tinySets,
		{"NUL characters", func(n int) value { return str(strings.Repeat("\x00", n)) }},
		{"4-byte characters", func(n int) value { return str(strings.Repeat("\U0001F600", n/4)) }},
		{"0xFF bytes", func(n int) value { return binary(strings.Repeat("\xff", n)) }},
		listOf("NULLs", null),
		listOf("empty strings", str("")),
		listOf("zeros", number(0)),
		listOf("nested values", nested(maxDepth-1)),
	}
)

type item map[string]value

func (it item) size() (n int) {
	for name, v := range it {
		n += len(name) + v.size
	}
	return n
}

func (it item) jsonBytes() (n int) {
	for name, v := range it {
		n += len(name) + len(v.json)
	}
	return n
}

func (it item) names() []string { return slices.Sorted(maps.Keys(it)) }

func (it item) with(name string, v value) item {
	it = maps.Clone(it)
	it[name] = v
	return it
}

func (it item) only(names []string) item {
	it = maps.Clone(it)
	maps.DeleteFunc(it, func(name string, _ value) bool { return !slices.Contains(names, name) })
	return it
}

// grown returns the item with attributes that bring it to exactly the given size.
func (it item) grown(size int, e encoding) item {
	it = it.with("v", str("")).with("pad", str(""))
	it["v"] = e.build(size - it.size())
	it["pad"] = str(letters(size - it.size()))
	return it
}

// rawItem is an item as the server returned it.
type rawItem map[string]jsontext.Value

// compare describes the first difference. A nil item is an absent one.
func (it item) compare(got rawItem) error {
	for name, v := range it {
		if !v.matches(got[name]) {
			return fmt.Errorf("attribute %.40q is [%.80s] (%d bytes), want %.80s (%d bytes)", name, got[name], len(got[name]), v.json, len(v.json))
		}
	}
	for name, v := range got {
		if _, ok := it[name]; !ok {
			return fmt.Errorf("unexpected attribute %.40q: %.80s", name, v)
		}
	}
	return nil
}
