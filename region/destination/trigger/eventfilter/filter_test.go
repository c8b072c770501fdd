package eventfilter

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

const record = `{"eventName":"MODIFY","userIdentity":null,"nested":[[{"a":1},{"a":2}]],"dynamodb":{"SizeBytes":26,
	"NewImage":{"city":{"S":"Kraków"},"note":{"S":""},"total":{"N":"5"},"paid":{"BOOL":true},"tags":{"SS":["a","b"]},
	"lines":{"L":[{"M":{"sku":{"S":"x"}}},{"M":{"sku":{"S":"y"}}}]}}}}`

func image(pattern string) string { return `{"dynamodb":{"NewImage":{` + pattern + `}}}` }

func size(rule string) string { return `{"dynamodb":{"SizeBytes":[` + rule + `]}}` }

var matches = map[string]bool{
	`{}`:                                true,
	`{"eventName":["INSERT","MODIFY"]}`: true,
	`{"eventName":["modify"]}`:          false,
	`{"eventName":["MODIFY"],"missing":["x"]}`:    false,
	`{"userIdentity":[null]}`:                     true,
	`{"missing":[null]}`:                          false,
	`{"userIdentity":{"type":["Service"]}}`:       false,
	`{"userIdentity":[{"exists":true}]}`:          true,
	`{"nested":{"a":[2]}}`:                        true,
	`{"missing":{"x":[{"exists":false}]}}`:        true,
	`{"eventName":[{"exists":false}]}`:            false,
	`{"eventName":[{"exists":false},"MODIFY"]}`:   true,
	`{"missing":[{"anything-but":"x"}]}`:          false,
	`{"eventName":[{"anything-but":"REMOVE"}]}`:   true,
	`{"eventName":[{"anything-but":["MODIFY"]}]}`: false,

	`{"eventName":[{"anything-but":{"prefix":["IN","MO"]}}]}`:              false,
	`{"eventName":[{"anything-but":{"suffix":"ERT"}}]}`:                    true,
	`{"eventName":[{"anything-but":{"equals-ignore-case":"modify"}}]}`:     false,
	`{"$or":[{"eventName":["REMOVE"]},{"dynamodb":{"SizeBytes":[26]}}]}`:   true,
	`{"$or":[{"eventName":["REMOVE"]},{"dynamodb":{"SizeBytes":[27]}}]}`:   false,
	`{"x":["y"],"$or":[{"eventName":["MODIFY"]},{"userIdentity":[null]}]}`: false,

	size(`26.0`):                            true,
	size(`"26"`):                            false,
	size(`{"numeric":["=",26]}`):            true,
	size(`{"numeric":[">",0,"<=",26]}`):     true,
	size(`{"numeric":[">=",0,"<",26]}`):     false,
	size(`{"numeric":[">",26]}`):            false,
	size(`{"anything-but":[1,26]}`):         false,
	size(`{"prefix":"2"}`):                  false,
	image(`"note":{"S":[""]}`):              true,
	image(`"paid":{"BOOL":[true]}`):         true,
	image(`"paid":{"BOOL":["true"]}`):       false,
	image(`"tags":{"SS":["b"]}`):            true,
	image(`"total":{"N":["5"]}`):            true,
	image(`"city":[{"exists":true}]`):       false, // exists applies to leaves only
	image(`"city":{"S":[{"exists":true}]}`): true,

	image(`"total":{"N":[{"numeric":["=",5]}]}`):                      false, // N is a string
	image(`"tags":{"SS":[{"anything-but":"a"}]}`):                     true,
	image(`"lines":{"L":{"M":{"sku":{"S":["y"]}}}}`):                  true,
	image(`"city":{"S":[{"prefix":"Krakó"}]}`):                        true,
	image(`"city":{"S":[{"prefix":"krak"}]}`):                         false,
	image(`"city":{"S":[{"prefix":"Kraków!"}]}`):                      false,
	image(`"city":{"S":[{"suffix":"ów"}]}`):                           true,
	image(`"city":{"S":[{"suffix":"Kr"}]}`):                           false,
	image(`"city":{"S":[{"equals-ignore-case":"KRAKÓW"}]}`):           true,
	image(`"city":{"S":[{"prefix":{"equals-ignore-case":"kRAKÓ"}}]}`): true,
	image(`"city":{"S":[{"suffix":{"equals-ignore-case":"ÓW"}}]}`):    true,
}

func TestMatch(t *testing.T) {
	for pattern, want := range matches {
		// The first pattern never matches, so the second decides.
		f, err := Compile([]string{`{"eventName":["none"]}`, pattern})
		if err != nil {
			t.Errorf("%s: %v", pattern, err)
		} else if got := f.Match([]byte(record)); got != want {
			t.Errorf("%s: got %v", pattern, got)
		}
	}
	if f, err := Compile(nil); err != nil || !f.Match([]byte(record)) {
		t.Errorf("no patterns must match everything: %v", err)
	}
}

func TestDottedNamesWildcardsAndCIDR(t *testing.T) {
	const record = `{"a":{"b":{"c":"x*y.png"},"b.d":1,"b.c":"other","b.c.e":2},"ip.v4":"10.0.0.7","v6":"2001:db8::1","l":[{"x":1,"y":2},{"x":3,"y":4}]}`
	for pattern, want := range map[string]bool{
		`{"a.b.c":["x*y.png"]}`:                  true,
		`{"a.b.c":["x"]}`:                        false,
		`{"a":{"b.c":["other"]}}`:                true,
		`{"a.b":{"c":["x*y.png"],"d":[1]}}`:      true,
		`{"a.b":{"c":{"e":[2]}}}`:                true,
		`{"a.b.d":[{"exists":false}]}`:           false,
		`{"a.z.d":[{"exists":false}]}`:           true,
		`{"a.b.d":[0],"a":{"b.d":[1]}}`:          true,
		`{"a":{"b.d":[1]},"a.b.d":[0]}`:          false,
		`{"l.x":[1],"l.y":[2]}`:                  true,
		`{"l.x":[1],"l.y":[4]}`:                  false,
		`{"$or":[{"l.x":[0]},{"l.y":[4]}]}`:      true,
		`{"a.b.c":[{"wildcard":"*y*.png"}]}`:     true,
		`{"a.b.c":[{"wildcard":"x\\**"}]}`:       true,
		`{"a.b.c":[{"wildcard":"x\\*"}]}`:        false,
		`{"a.b.c":[{"wildcard":"oth*her"}]}`:     false,
		`{"l":{"x":[{"wildcard":"*"}]}}`:         false,
		`{"ip":{"v4":[{"cidr":"10.0.0.0/29"}]}}`: true,
		`{"ip.v4":[{"cidr":"10.0.0.0/30"}]}`:     false,
		`{"v6":[{"cidr":"2001:db8::/32"}]}`:      true,

		`{"v6":[{"anything-but":{"wildcard":["x","*::1"]}}]}`: false,
	} {
		if f, err := Compile([]string{pattern}); err != nil || f.Match([]byte(record)) != want {
			t.Errorf("%s: error %v, want the result %v", pattern, err, want)
		}
	}
}

var invalid = map[string]string{
	``:                                     "not valid JSON",
	`{} {}`:                                "not valid JSON",
	`[]`:                                   "expected an object",
	`null`:                                 "expected an object",
	`{"a":"b"}`:                            `"a": expected an object, or an array`,
	`{"a":[]}`:                             "at least one value",
	`{"a":{"b":{}}}`:                       `"a": "b": expected an object with`,
	`{"a":[["b"]]}`:                        "nested",
	`{"a":[{}]}`:                           "exactly one operator",
	`{"a":[{"exists":false,"prefix":""}]}`: "exactly one operator",
	`{"a":[{"exists":{}}]}`:                "true or false",
	`{"a":[{"regex":"*"}]}`:                `unsupported operator "regex"`,
	`{"a":[{"wildcard":"a**"}]}`:           "consecutive stars",
	`{"a":[{"wildcard":"a\\"}]}`:           "backslash",
	`{"a":[{"cidr":"10.0.0.1"}]}`:          "cidr takes",
	`{"a":[{"prefix":1}]}`:                 "prefix takes a string",
	`{"a":[{"anything-but":[]}]}`:          "at least one value",
	`{"a":[{"anything-but":[{}]}]}`:        "strings or numbers",
	`{"a":[{"anything-but":{"cidr":""}}]}`: `unsupported operator "cidr"`,
	`{"a":[{"numeric":[[],1]}]}`:           "numeric takes",
	`{"a":[{"numeric":["=","1"]}]}`:        "numeric takes",
	`{"a":[{"numeric":[">",5,"<",1]}]}`:    "numeric takes",
	`{"$or":[{"a":[1]}]}`:                  "at least two",
	`{"$or":[{"a":[1]},2]}`:                "expected an object",

	`{"a":["` + strings.Repeat("é", MaxPatternLength) + `"]}`: "longer than 4096",
}

func TestInvalidPatterns(t *testing.T) {
	for pattern, want := range invalid {
		if _, err := Compile([]string{`{}`, pattern}); err == nil || !strings.HasPrefix(err.Error(), "filter 2: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%.50s: got %v, want %q", pattern, err, want)
		}
	}
	if _, err := Compile(slices.Repeat([]string{`{}`}, MaxPatterns+1)); err == nil {
		t.Error("too many patterns were accepted")
	}
}

// Expanding the alternatives of this pattern would give 2^90 combinations.
func TestAlternativesAreNotExpanded(t *testing.T) {
	var fields, values []string
	for i := range 90 {
		name := `"` + string(rune('À'+i)) + `":`
		fields, values = append(fields, name+`{"$or":[{"a":[1]},{"b":[1]}]}`), append(values, name+`{"b":1}`)
	}
	f, err := Compile([]string{"{" + strings.Join(fields, ",") + "}"})
	if err != nil || !f.Match([]byte("{"+strings.Join(values, ",")+"}")) || f.Match([]byte("{"+strings.Join(values[1:], ",")+"}")) {
		t.Errorf("wrong result: %v", err)
	}
}

func TestOtherAttributesAreNotDecoded(t *testing.T) {
	f, err := Compile([]string{image(`"city":{"S":["Oslo"]}`)})
	if err != nil {
		t.Fatal(err)
	}
	record := []byte(image(`"list":{"L":[` + strings.Repeat(`{"NULL":true},`, 1000) + `{"NULL":true}]},"city":{"S":"Oslo"}`))
	matched := false
	if allocations := testing.AllocsPerRun(1, func() { matched = f.Match(record) }); !matched || allocations > 500 {
		t.Errorf("matched %v with %v allocations", matched, allocations)
	}
}

// FuzzFilter checks that nothing panics, and that nesting a pattern and a record changes nothing.
func FuzzFilter(f *testing.F) {
	for pattern := range matches {
		f.Add(pattern, record)
	}
	for pattern := range invalid {
		f.Add(pattern, `{"a":[1,"b",{}]}`)
	}
	f.Fuzz(func(t *testing.T, pattern, record string) {
		filter, err := Compile([]string{pattern})
		if err != nil {
			return
		}
		got := filter.Match([]byte(record))
		nested, err := Compile([]string{`{"k":` + pattern + `}`})
		if wrapped := []byte(`{"k":[` + record + `]}`); err == nil && strings.HasPrefix(record, "{") && json.Unmarshal([]byte(record), new(any)) == nil &&
			json.Valid(wrapped) && nested.Match(wrapped) != got {
			t.Errorf("the pattern gives %v, but not when it is nested", got)
		}
	})
}
