package format

import (
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"golang.org/x/text/encoding/unicode"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// A fileCase wants an outcome, or its beginning if want ends in "…".
type fileCase struct{ file, want string }

const (
	cleanCSV = "id,n,v\na,1.5,\"é, 😀\"\nb,2,\n"
	itemA    = `{"id":{"S":"a"},"n":{"N":"1.5"},"v":{"S":"é, 😀"}}`
	itemB    = `{"id":{"S":"b"},"n":{"N":"2"}}`
	both     = itemA + itemB
	lineA    = `{"Item":` + itemA + "}\n"
	lineB    = `{"Item":` + itemB + "}\n"
	ionB     = "{Item:{id:b,n:2}}\n"
)

var zeros = strings.Repeat("\x00", 512)

func utf16Of(text string, order unicode.Endianness) string {
	text, _ = unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(text)
	return text
}

var csvCases = []fileCase{
	{cleanCSV, both},
	{"", ""},
	{bom + cleanCSV + bom + cleanCSV, both + both},
	{"id,n\nb,2\nID, N\nb,2", itemB + itemB},
	{"id,v\na,b\nv,id\nb,a", `{"id":{"S":"a"},"v":{"S":"b"}}stop line 3: this row is a header with the columns in another order…`},
	{"id,v\nv,v", `{"id":{"S":"v"},"v":{"S":"v"}}`},
	{utf16Of(cleanCSV, unicode.LittleEndian), both},
	{utf16Of(cleanCSV, unicode.BigEndian), both},
	{strings.ReplaceAll(cleanCSV, "\n", "\r\n") + "\x1a", both},
	{strings.ReplaceAll(cleanCSV, "\n", "\r"), both},
	{strings.ReplaceAll(cleanCSV, "\n", ",\n\n  \n,,\n"), both},
	{"Orders, May\n\n" + cleanCSV, both},
	{"ID\nID ;N;v\na;1.5;é, 😀\nb;2;", both},
	{"sep=:\nid:n:v\na:1.5:é, 😀\nb:2:", both},
	{"n\tid\n 2 \tb", itemB},
	{"id, n, v\na, 1.5, \"é, 😀\"\nb, 2, \n", both},
	{"id,ID,bin\n 007 ,\"\"\"\r\n\",AQ==", `{"ID":{"S":"\"\r\n"},"bin":{"B":"AQ=="},"id":{"S":" 007 "}}`},
	{"id,n\n\"Total\",", `{"id":{"S":"Total"}}`},
	{"id,n\nb,2\nTotal,2\n", itemB + "skip line 3: the last row looks like a total…"},
	{"id,n\r\n\r\na,1,5\r\nb,2", itemB + "skip line 3: the row has 3 fields…"},
	{"id,n\rb,2\ra", itemB + "skip line 3: the row has only 1…"},
	{"id,n\n,2", `skip line 2: the key column "id" is empty`},
	{"id,\na,2", "skip line 2: column 2 has the value…"},
	{"id;n\na;1,5", `skip line 2: column "n": "1,5" is not a number…`},
	{"id;n\na;1.500", `skip line 2: column "n": 1.500 is ambiguous…`},
	{"id,v,v\n", `stop line 1: columns 2 and 3 are both named "v"`},
	{"Id,ID\n", `stop line 1: both "Id" and "ID"…`},
	{"a,1\nb,2\n", "stop line 1: found no CSV header…"},
	{"a,1,\n" + cleanCSV, "stop line 1: this row looks like data…"},
	{"Orders\na,,\n\n" + cleanCSV, "stop line 2: this row looks like data…"},
	{"a,,\"x\ny\"\n" + cleanCSV, "stop line 1: this row looks like data…"},
	{"a\nid\nb\n", "stop line 1: this row looks like data…"},
	{"Orders,\n,\nn,id\n2,b", itemB},
	{"a,1\nid,2\nb,3\n", "stop line 1: this row looks like data…"},
	{"id,v\na,\"x\nb,y\n", "stop line 2: a quoted field is never closed…"},
	{"id,v\na,\"x\nb,\"y\"\n", "stop line 2: text follows a closing quote on line 3…"},
	{"id,n\nK\xf6ln,1\nb,2", itemB + "skip line 2: " + notUTF8},
	{"id,K\xf6ln\nb,2", "stop line 1: " + notUTF8},
	{"id,n\na,\x00\x00\nb,2", itemB + "skip line 2: found a NUL byte…"},
	{utf16Of("id\nab", unicode.LittleEndian)[:11], "stop line 2: the UTF-16 text is truncated…"},
	{utf16Of(cleanCSV, unicode.LittleEndian)[2:], "stop line 1: found NUL bytes…"},
	{"id,n\na," + zeros + "\nb,2", "stop line 2: " + hole},
	{"id,n\na," + strings.Repeat(zeros, 4096) + "\nb,2", "stop line 2: " + hole},
	{"PK\x03\x04", "stop the file is a ZIP archive or a spreadsheet…"},
}

var jsonCases = []fileCase{
	{lineA + "\r\n" + bom + lineB, both},
	{strings.ReplaceAll(lineA+lineB, "{", "{\n  "), both},
	{utf16Of("{\r\n \"Items\": [\r\n"+itemA+",\r\n"+itemB+`], "Count": 2, "ConsumedCapacity": null}`, unicode.LittleEndian), both},
	{`{"Count":1,"Items":[` + itemA + `],"LastEvaluatedKey":{"id":{"S":"a"}}}{"Items":[` + itemB + `]}`, both},
	{`{"Items":[],"NextToken":"x"}`, "stop line 1: the Scan output is incomplete…"},
	{`{"Items":[` + itemA, itemA + "stop line 1: the file is truncated…"},
	{`{"Count":1}`, "stop line 1: expected a Scan response…"},
	{lineA + "{\"Item\":{\n" + lineB, both + "skip line 2: invalid JSON…"},
	{lineA + "{\"Item\":{\"i\n" + lineB, both + "skip line 2: invalid JSON…"},
	{lineA + "oops\n" + lineB, both + "skip line 2: expected DynamoDB JSON…"},
	{`{"id":"a"}`, `skip line 1: unexpected member "id"…`},
	{`{"Item":{"id":"a"}}`, "skip line 1: expected typed values…"},
	{`{"Item":{"id":{"SS":[]}}}`, "skip line 1: One or more parameter values were invalid…"},
	{"[" + lineA + "]", "stop line 1: found a JSON array…"},
	{"{\"Item\":{\"id\":{\"S\":\"\xf6\"}}}\n" + lineB, itemB + "skip line 1: " + notUTF8},
	{`{"Items":[{"id":{"S":"` + "\xf6" + `"}},` + itemB + "]}", itemB + "skip line 1: " + notUTF8},
	{`{"Item":` + strings.Repeat("[", 600) + strings.Repeat("]", 600) + "}\n" + lineB, itemB + "skip line 1: the JSON is nested…"},
	{"{ \"Item\": {\n" + `{ "Item": ` + itemB + "}", itemB + "skip line 1: invalid JSON…"},
	{"{\"Item\":\n{\n\"Item\":\n{\"S\":\"a\"}}}", `{"Item":{"S":"a"}}`},
	{strings.ReplaceAll(lineA+lineB+lineB, "\n", ",") + "\n", itemA + "stop line 1: a malformed record cannot be told apart…"},
	{`{"Item":{"id":{"S":"a}}}` + strings.TrimSpace(lineB) + lineB, "stop line 1: a malformed record cannot be told apart…"},
	{`{"$metadata":{},"Items":[` + itemA + "," + itemB + "]}", "stop line 1: " + listOfItems},
	{`{"RequestItems":{"t":[{"PutRequest":{"Item":{}}},{"PutRequest":{"Item":{}}}]}}`, "stop line 1: a malformed record cannot be told apart…"},
	{`{"Item":{"id":{"S":"[{'Item': 1}, {'Item': 2}]` + "\xf6\"}}}\n" + lineB, itemB + "skip line 1: " + notUTF8},
	{lineA + `{"Item":{"i` + zeros + "\n" + lineB, itemA + "stop line 2: " + hole},
	{strings.ReplaceAll(lineA+lineB+lineB, "\n", `\n`), itemA + "stop line 1: a malformed record cannot be told apart…"},
	{`{"Item":[` + strings.Repeat(itemB+",", 40_000) + itemB + "]}\n" + lineB, "stop line 1: " + listOfItems},
	{`{"Items":[{"id":{"S":"a}},` + itemB + `,{"id":{"S":"c}},` + itemB + "]}", "stop line 1: a malformed item cannot be told apart…"},
	{lineB + "[" + itemA + "," + itemB + "]", itemB + "stop line 2: " + listOfItems},
	{`{"Records":[` + lineA[:len(lineA)-1] + "," + lineB[:len(lineB)-1] + "]}", "stop line 1: a malformed record cannot be told apart…"},
	{`{"Metadata":{"WriteTimestampMicros":"1"},"Keys":{}}`, "stop line 1: the file is an incremental export…"},
}

var ionCases = []fileCase{
	{`// c` + "\n" + `$ion_1_0 $ion_symbol_table::{symbols:["x"]} {Item:{'id':a,"n":15d-1,v:'''\xe9, ''' /* * */ '''\ud83d\ude00''',}} x::{Item:{id:"b",n:2e0}}`, both},
	{`{Item:{v:[0x1F,-0b11,1_000,-0.,null.int,'true',{{ AQ == }},{{"\xff"}},'']}}`,
		`{"v":{"L":[{"N":"31"},{"N":"-3"},{"N":"1000"},{"N":"0"},{"NULL":true},{"S":"true"},{"B":"AQ=="},{"B":"/w=="},{"S":""}]}}`},
	{`{Item:{v:x::'$dynamodb_NS'::[2,1.]}}`, `{"v":{"NS":["1","2"]}}`},
	{"{Item:{v:2020-01-01T10:00Z,w:[{a:1}]}}\n{Item:{id:b,n:2}}", itemB + "skip line 1: DynamoDB has no type for the Ion timestamp…"},
	{`{Item:{v:(a + ")")}}`, "skip line 1: DynamoDB has no type for an Ion s-expression: use a list"},
	{`{Item:{v:+inf}}`, "skip line 1: +inf is not a DynamoDB number…"},
	{`{Item:{v:$dynamodb_SS::[1]}}`, "skip line 1: a set of type SS has a member of type N"},
	{`{Item:{v:$dynamodb_S::[]}}`, "skip line 1: $dynamodb_S is not a set…"},
	{`{Item:{$10:1}}`, "skip line 1: symbol IDs…"},
	{`{Item:{v:"\ud83d"}}`, "skip line 1: a string contains U+D83D…"},
	{"{Item:{a:1\nb:2}}", "stop line 2: expected ','…"},
	{"{Item:{a:\"\xf6\"}} " + ionB, itemB + "skip line 1: " + notUTF8},
	{"{Item:{a:1 b:2}}\r\n\r\n" + ionB, itemB + `skip line 1: expected ',', found "b:2}}…`},
	{ionB + "{Item:{a:1}\n$ion_1_0 " + ionB, itemB + itemB + "skip line 2: expected ','…"},
	{ionB + "{Item:{a:\"x}}\n" + ionB, itemB + itemB + "skip line 2: expected a closing quote…"},
	{ionB + "oops\n" + ionB, itemB + itemB + "skip line 2: expected an Ion 1.0 record…"},
	{ionB + "{Item:{a:1 b:2}}\n", itemB + "skip line 2: expected ','…"},
	{"{Item:{a:1 b:2}} " + ionB, "stop line 1: expected ','…"},
	{"{Item:{a:\"x}} {Item:{a:\"y\"}}\n" + ionB, "stop line 1: expected ','…"},
	{"{Item:{'a:2}} " + ionB + ionB, "stop line 1: expected a closing quote…"},
	{"{Item:{a:1} " + ionB + ionB, "stop line 1: expected ','…"},
	{ionB + "{Records:[" + ionB + "," + ionB + "]}\n" + ionB, itemB + "stop line 2: " + listOfItems},
	{ionB + "{Item:{a" + zeros + "\n" + ionB, itemB + "stop line 2: expected ':'…"},
	{"{Item:{v:\"a\x00b\"}} /* \x00 */ // \x00", `{"v":{"S":"a\u0000b"}}`},
	{"{Item:{a:\n" + ionB + ionB, "stop line 3: expected ','…"},
	{"{Item:{a:1 b:'''\n" + ionB + "'''}}", "stop line 1: expected ','…"},
	{"{Item:{a:1 b:2,\n c:3}}\n" + ionB, "stop line 1: expected ','…"},
	{"\xe0\x01\x00\xea", "stop the file is binary Ion…"},
}

func expect(t *testing.T, file string, o Options, want string) {
	t.Helper()
	for _, r := range []io.Reader{strings.NewReader(file), iotest.OneByteReader(strings.NewReader(file))} {
		got := outcome(r, o)
		if prefix, open := strings.CutSuffix(want, "…"); got != want && !(open && strings.HasPrefix(got, prefix)) {
			t.Errorf("%.200q\n got %s\nwant %s", file, got, want)
			return
		}
	}
}

func TestFiles(t *testing.T) {
	for _, c := range slices.Concat(csvCases, jsonCases, ionCases) {
		expect(t, c.file, keyed, c.want)
		expect(t, compress(t, Gzip, c.file), keyed, c.want)
	}
}

func TestLinesAreCountedAcrossBuffers(t *testing.T) {
	expect(t, "id,n"+strings.Repeat("\r\n", maxLookahead)+"b,2\r\nx", keyed, itemB+"skip line 65538:…")
}

func TestDeclaredOptions(t *testing.T) {
	for _, c := range []struct {
		o          Options
		file, want string
	}{
		{Options{Header: []string{"id", "n"}}, "b;2", itemB},
		{Options{Header: []string{"id", "n", "v"}}, cleanCSV, both},
		{Options{Header: []string{"id", "n"}}, "ID,N\nb,2", itemB},
		{Options{Header: []string{"id", "v"}}, "v,id\nx,b", "stop line 1: this row is a header with the columns in another order than id,v"},
		{Options{MemoryBytes: 1}, `{"Item":{` + strings.Repeat(" ", 6<<20) + "}}\n" + lineB, itemB + "skip line 1: the item's JSON is longer than 6 MiB, the limit for this node's --memory-mb…"},
		{Options{MemoryBytes: 1}, "\x28\xb5\x2f\xfd\x00\x70\x01\x00\x00", "stop line 1: the ZSTD window exceeds 8 MiB…"},
		{Options{Header: []string{"x"}}, "b", `stop the header lacks the key column "id"`},
		{Options{Delimiter: ';'}, "id;n\nb;2.000", itemB},
		{Options{Delimiter: ' '}, "id v n\nb  2", itemB},
		{Options{Delimiter: ';'}, cleanCSV, "stop line 1: found no CSV header…"},
		{Options{Compression: Gzip}, "", ""},
		{Options{Compression: Gzip}, lineA, "stop the compression type is declared as GZIP, but the file's is NONE"},
		{Options{Compression: None}, compress(t, Zstd, lineA), "stop the compression type is declared as NONE, but the file's is ZSTD"},
		{Options{}, compress(t, Gzip, compress(t, Gzip, lineA)), "stop the file is compressed twice…"},
		{Options{}, "\x28\xb5\x2f\xfd\x00\xa0\x01\x00\x00", "stop line 1: the ZSTD window exceeds…"},
		{Options{Format: Ion}, lineA, "stop line 1: the format is declared as ION, but the file's is DYNAMODB_JSON"},
		{Options{Format: CSV}, "$ion_1_0", "stop line 1: the format is declared as CSV, but the file's is ION"},
	} {
		c.o.Keys, c.o.Attributes = keyed.Keys, keyed.Attributes
		expect(t, c.file, c.o, c.want)
	}
}

func TestBuffersAreReusedAfterDamage(t *testing.T) {
	o := keyed
	o.Buffers = new(Buffers)
	for _, c := range []Compression{Gzip, Zstd} {
		file := compress(t, c, lineA+lineB)
		for n := 5; n < len(file); n++ {
			if got := outcome(strings.NewReader(file[:n]), o); !strings.Contains(got, "stop") {
				t.Fatalf("%s cut at %d: %s", c, n, got)
			}
			expect(t, file, o, both)
		}
	}
}

func TestSkippedLinesAreReported(t *testing.T) {
	for file, want := range map[string]string{
		"\n,\nn,v\n1,a\n\n":              "",
		"Stock,\n,\n\"May\" 1\nn,v\n1,a": "skipped lines 1, 3 above the header",
		"\nStock\nn,v\n1,a\nN,V":         "skipped line 2 above the header; skipped the repeated header on line 5",
		strings.Repeat("n,v\n", 13):      "skipped the repeated header on lines 2, 3, 4, 5, 6, 7, 8, 9, 10, 11 and 2 more",
	} {
		r, err := NewReader(strings.NewReader(file), Options{Keys: []schema.KeyAttribute{{Name: "n", Kind: item.N}}})
		for must.Succeed(t, err); err == nil; {
			_, err = r.Next()
		}
		if got := r.Skipped(); got != want || err != io.EOF {
			t.Errorf("%q: got %q, %v; want %q", file, got, err, want)
		}
	}
}
