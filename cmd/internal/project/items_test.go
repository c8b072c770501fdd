package project

import (
	"bytes"
	"compress/gzip"
	"io"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// readItems returns the items of the table orders as DynamoDB JSON, followed by the warning or the first error.
func readItems(text string) string { return readSelected(text, Selection{Table: "orders"}) }

func readSelected(text string, s Selection) string {
	keys := []schema.KeyAttribute{{Name: "id", Kind: item.S}}
	r, err := OpenItems(strings.NewReader(text), format.Options{Keys: keys, Attributes: keys}, s)
	var out []byte
	for err == nil {
		var it item.Encoded
		if it, err = r.Next(); err == nil {
			out = awsjson.AppendItem(out, it)
		} else if err == io.EOF {
			return string(out) + r.Skipped()
		}
	}
	return string(out) + err.Error()
}

func TestBuffers(t *testing.T) {
	const text, start = `[{"id":"a","n":1.5,"v":{"type":"Buffer","data":[104,105]}}]`, `{"id":{"S":"a"},"n":{"N":"1.5"},"v":`
	if got := readSelected(text, Selection{Buffers: true}); got != start+`{"B":"aGk="}}` {
		t.Errorf("a listed seed: %s", got)
	}
	if got := readSelected(strings.Replace(text, "105", "256", 1), Selection{Buffers: true}); !strings.Contains(got, "from 0 to 255") {
		t.Errorf("no byte: %s", got)
	}
	if got := readItems(text); !strings.HasPrefix(got, start+`{"M":`) {
		t.Errorf("another seed: %s", got)
	}
}

func TestItems(t *testing.T) {
	const a, put = `{"id":{"S":"a"}}`, `[{"PutRequest":{"Item":{"id":{"S":"a"}}}}]`
	for text, want := range map[string]string{
		`[{"id":"a","n":12345678901234567890.123456789}]`: `{"id":{"S":"a"},"n":{"N":"12345678901234567890.123456789"}}`,
		`{"id":"a","l":[null,false,"1",{}]}`:              `{"id":{"S":"a"},"l":{"L":[{"NULL":true},{"BOOL":false},{"S":"1"},{"M":{}}]}}`,
		"{\"id\":\"a\"}\n\n[{\"id\":\"a\"}]\n[]":          a + a,

		// The key decides whether a value has a type.
		`{"id":"a","size":{"S":"small"}}`: `{"id":{"S":"a"},"size":{"M":{"S":{"S":"small"}}}}`,
		`[{"id":{"S":"a"}}]`:              a,
		`{"Items":[],"id":"a"}`:           `{"Items":{"L":[]},"id":{"S":"a"}}`,
		`{"Item":{"id":"b"},"id":"a"}`:    `{"Item":{"M":{"id":{"S":"b"}}},"id":{"S":"a"}}`,

		`{"Item":` + a + `}`:                                        a,
		`{"Items":[` + a + `],"Count":1}`:                           a,
		"id\na":                                                     a,
		`{"RequestItems":{"orders":` + put + `}}`:                   a,
		`{"orders":` + put + `,"b":` + put + `}`:                    a + "skipped the items for b",
		`{"b":` + put + `}`:                                         a + "its items are meant for the table b",
		`{"b":` + put + `,"c":` + put + `}`:                         "line 1: the file has items for b, c, but not for orders",
		`{"Items":[{"id":"a"}],"Count":1}`:                          a,
		`{"$metadata":{},"Items":[` + a + `]}`:                      a,
		`{"Item":` + a + `,"ConsumedCapacity":{}}`:                  a,
		`{"Responses":[{"Item":` + a + `},{}]}`:                     a,
		`{"Responses":{"orders":[` + a + `]},"UnprocessedKeys":{}}`: a,
		`{"TableName":"orders","Item":` + a + `}`:                   a,
		`[{"Put":{"TableName":"orders","Item":` + a + `}}]`:         a,
		`{"id":"a","TableName":"b","Item":{"c":{}}}`:                `{"Item":{"M":{"c":{"M":{}}}},"TableName":{"S":"b"},"id":{"S":"a"}}`,
		`{"orders":[{"DeleteRequest":{"Key":` + a + `}}]}`:          "line 1: a DeleteRequest cannot be loaded",

		"[{\"id\":\"a\"},\n{\"ID\":\"b\"}]": a + `line 2: the item lacks the partition key "id"`,
		"[{\"id\":\"a\"},\n7]":              a + `line 2: an item must be an object, not "7"`,
		"[{\"id\":\"a\"}\n":                 a + "line 1: invalid JSON: the file ends inside a value",
		"[{\"id\":\"a\"},\n]":               a + "line 2: invalid JSON: invalid character ']' looking for beginning of value",
		`{"id":"a","id":"b"}`:               `line 1: the member "id" appears twice`,
		"{\"id\":\"caf\xe9\"}":              "line 1: " + notText,
		`{"id":"\ud83d"}`:                   "line 1: " + notText,
		`{"id":"\uFFFD"}`:                   "{\"id\":{\"S\":\"\ufffd\"}}",
	} {
		if got := readItems(text); got != want {
			t.Errorf("%s:\n got %s\nwant %s", text, got, want)
		}
	}
	for _, text := range []string{`{"id":{"S":"a"},"n":1}`, `{"id":"a","n":1` + strings.Repeat("1", 38) + `}`, `{"id":"` + strings.Repeat("a", item.MaxSize) + `"}`} {
		if got := readItems(text); !strings.HasPrefix(got, "line 1: ") {
			t.Errorf("%.60s: %.200s", text, got)
		}
	}
}

func TestItemsFromAnyEditor(t *testing.T) {
	const text = "[\r\n\t{\"id\": \"é\"}\r\n]"
	wide, err := unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewEncoder().String(text)
	must.Succeed(t, err)
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err = io.WriteString(w, text)
	must.Succeed(t, err)
	must.Succeed(t, w.Close())
	for _, file := range []string{"\ufeff" + text, wide, compressed.String()} {
		if got := readItems(file); got != `{"id":{"S":"é"}}` {
			t.Errorf("%q: %s", file, got)
		}
	}
}

func TestKeyNamedCount(t *testing.T) {
	for text, want := range map[string]bool{`{"Count":1,"a":2}`: true, `{"Count":1,"Items":[{"Count":{"N":"1"}}]}`: false} {
		if isSeedJSON([]byte(text), "Count") != want {
			t.Errorf("%s: want %v", text, want)
		}
	}
}

func TestInferredTableTakesNoOtherBatch(t *testing.T) {
	keys := []schema.KeyAttribute{{Name: "id", Kind: item.S}}
	for _, inferred := range []bool{false, true} {
		batch := strings.NewReader(`{"users": [{"PutRequest": {"Item": {"id": {"S": "a"}}}}]}`)
		r := must.Get(OpenItems(batch, format.Options{Keys: keys, Attributes: keys}, Selection{Table: "orders", Inferred: inferred}))
		if _, err := r.Next(); (err != nil) != inferred {
			t.Errorf("inferred %v: %v", inferred, err)
		}
	}
}

func TestOnlyASeedMayBeTheFirstPage(t *testing.T) {
	keys := []schema.KeyAttribute{{Name: "id", Kind: item.S}}
	for _, page := range []string{`{"Items":[{"id":{"S":"a"}}],"NextToken":"x"}`, `{"Items":[{"id":"a"}],"LastEvaluatedKey":{"id":"a"}}`} {
		for _, partial := range []bool{false, true} {
			r, err := OpenItems(strings.NewReader(page), format.Options{Keys: keys, Attributes: keys}, Selection{Partial: partial})
			for err == nil {
				_, err = r.Next()
			}
			if (err == io.EOF) != partial {
				t.Errorf("%s, partial %v: %v", page, partial, err)
			}
		}
	}
}

func TestWorkbenchWithPlainValues(t *testing.T) {
	for value, want := range map[string]string{
		`{"M":{"a":{"N":"4"}}}`:            `{"M":{"a":{"N":"4"}}}`,
		`{"M":{"a":4,"b":{"c":[null]}}}`:   `{"M":{"a":{"N":"4"},"b":{"M":{"c":{"L":[{"NULL":true}]}}}}}`,
		`{"L":["a",{"S":"b"},{"N":1.50}]}`: `{"L":[{"S":"a"},{"S":"b"},{"N":"1.5"}]}`,
	} {
		got := readItems(`{"ModelName":"m","DataModel":[{"TableName":"orders","TableData":[{"id":{"S":"a"},"v":` + value + `}]}]}`)
		if got != `{"id":{"S":"a"},"v":`+want+"}" {
			t.Errorf("%s: %s", value, got)
		}
	}
}
