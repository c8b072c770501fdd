package format

import (
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage/item"
)

// Whichever byte of a record is lost or replaced, the records after it are read unless the file ends with an error.
func TestDamageNeverHidesOtherRecords(t *testing.T) {
	items := []item.Encoded{with(1, item.String("a")), with(2, item.List([]item.Value{item.String("b")})), with(3, item.Null()), with(4, item.Null())}
	for _, f := range []Format{JSON, Ion} {
		for _, separator := range []string{"\n", " "} {
			records := strings.Split(strings.TrimSpace(string(write(t, f, None, items...))), "\n")
			file := strings.Join(records, separator) + "\n"
			damaged, stopped := 0, 0
			for at := len(records[0]) + 1; at <= len(records[0])+len(records[1]); at++ {
				for _, replacement := range []string{"", "\xe9", "\x00", `"`, "'", "{", "}", "[", ",", `\`} {
					text := file[:at] + replacement + file[at+1:]
					got, skipped, err := readAll(strings.NewReader(text), Options{Format: f})
					if damaged++; err != nil {
						stopped++
					} else if len(got) < 3 || len(got)+len(skipped) < 4 || !got[len(got)-2].Equal(items[2]) || !got[len(got)-1].Equal(items[3]) {
						t.Errorf("%q: read %d items, and skipped %v", text, len(got), skipped)
					}
				}
			}
			if separator == "\n" && stopped > damaged/10 {
				t.Errorf("%s: %d of %d damaged files were not read to their end", f, stopped, damaged)
			}
		}
	}
}

func TestLargeTextThatIsNoRecordEndsTheFile(t *testing.T) {
	file := `{"rows":[` + strings.Repeat(`{"id":1},`, 200_000) + "{}]}\n" + lineB
	if _, skipped, err := readAll(strings.NewReader(file), Options{}); !strings.Contains(fmt.Sprint(err), "text that is no record") {
		t.Errorf("skipped %v, and ended with %v", skipped, err)
	}
}

// A writer that crashes and then appends leaves two records on one line.
func TestCutRecordNeverHidesTheNext(t *testing.T) {
	items := []item.Encoded{with(1, item.String("a")), with(2, item.List([]item.Value{item.String("b")})), with(3, item.Null()), with(4, item.Null())}
	for _, f := range []Format{JSON, Ion} {
		lines := strings.SplitAfter(string(write(t, f, None, items...)), "\n")
		for _, marker := range []string{"$ion_1_0 ", ""} {
			rest := strings.ReplaceAll(lines[2]+lines[3], "$ion_1_0 ", marker)
			for cut := strings.Index(lines[1], ":") + 1; cut < len(lines[1])-1; cut++ {
				text := lines[0] + lines[1][:cut] + rest
				if got, skipped, err := readAll(strings.NewReader(text), Options{Format: f}); err == nil && len(got)+len(skipped) < len(items) {
					t.Errorf("%q: read %d items, and skipped %v", text, len(got), skipped)
				}
			}
		}
	}
}

func TestCutRecordNeverHidesTheNextWithACondition(t *testing.T) {
	for f, line := range map[Format]string{
		JSON: `{"ConditionExpression":"attribute_not_exists(id)","Item":` + itemB + "}\n",
		Ion:  `{ConditionExpression:"attribute_not_exists(id)",Item:{id:"b",n:2}}` + "\n",
	} {
		for cut := strings.Index(line, "Item") + len(`Item":`); cut < len(line)-1; cut++ {
			text := line + line[:cut] + line + line
			if got, skipped, err := readAll(strings.NewReader(text), Options{Format: f, Conditions: true}); err == nil && len(got)+len(skipped) < 4 {
				t.Errorf("%q: read %d items, and skipped %v", text, len(got), skipped)
			}
		}
	}
}

// Zeros that begin in one record and end in another can leave text of the right shape.
func TestHoleAlwaysEndsTheFile(t *testing.T) {
	for _, c := range []struct{ before, record, after string }{
		{lineB, lineB, lineB},
		{`{"Items":[`, itemB + ",", itemB + "]}"},
		{ionB, `{Item:{id:"b",'n':2,v:'''x'''}} /* c */ // d` + "\n", ionB},
		{cleanCSV, "b,2,\"x\"\n", "b,2,\n"},
	} {
		for from := range len(c.record) {
			for to := range len(c.record) {
				text := c.before + c.record[:from] + zeros[:32] + c.record[to:] + c.after
				if got, skipped, err := readAll(strings.NewReader(text), keyed); err == nil {
					t.Fatalf("%q: read %d items, and skipped %v", text, len(got), skipped)
				}
			}
		}
	}
}

func TestInvalidRecordWithSeveralItemsEndsTheFile(t *testing.T) {
	const pair, ionPair = itemB + "," + itemB, `{id:"x"},{id:"y"}`
	for _, text := range []string{
		lineB + `{"Responses":{"t":[` + pair + "]}}\n",
		lineB + `{"Item":` + itemB + `,"Item":` + itemB + "}\n",
		lineB + "x " + pair + "\n",
		lineB + `{"Item":{"id":{"S":"a{"Items":[` + pair + "]}\n",
		lineB + `{"Responses":{"t":[{"cl\u00e9":{"S":"x"}},{"cl\u00e9":{"S":"y"}}]}}` + "\n",
		lineB + `{"Item":` + itemB + `,"more":{"t":[` + itemB + "]}}\n",
		ionB + "{Item:{t:2020-01-01T,l:[\n" + ionB + ionB + "]}}\n",
		ionB + `{Item:{t:2020-01-01T,v:'''open}} {Item:{id:"x"}} {Item:{v:'''}}` + "\n",
		ionB + "{Responses:{t:[" + ionPair + "]}}\n",
		ionB + `{Item:{id:"x"},Item:{id:"y"}}` + "\n",
		ionB + "{Item:{id:\"x\",v:'''open\n" + strings.Repeat(ionB, item.MaxSize/len(ionB)+1) + "{Item:{id:\"y\",v:'''}}\n",
	} {
		if got, skipped, err := readAll(strings.NewReader(text), keyed); err == nil || len(got) != 1 {
			t.Errorf("%.200q: read %d items, skipped %v, and ended with %v", text, len(got), skipped, err)
		}
	}
}

func TestInvalidRecordWithNestedMapsIsSkipped(t *testing.T) {
	const maps = `"l": {"L": [{"M": {"a": {"S": "1"}}}, {"M": {"S": {"S": "2"}}}]}, "Item": {"M": {"b": {"S": "3"}}}`
	for _, text := range []string{
		`{"Item": {"id": {"S": "a"}, "n": {"N": "x"}, ` + maps + "}}\n" + lineB,
		`{Item:{id:"a",t:2020-01-01T,l:[{a:1},{a:2}],Item:{b:3}}}` + "\n" + ionB,
		`{"Item":{"id":{"S":"a"},"l":{"L":[{"untyped":{"S":"1"}},{"untyped":{"S":"2"}}]}}}` + "\n" + lineB,
		"{\"Item\":\n {\"id\":{\"S\":\"a\"},\"m\":{\"M\":\n {\"a\":{\"S\":\"\\q\"}}}}}\n" + lineB,
		"{Item:{\n id:\"a\",\n type:\"Item\",\n t:2020-01-01T\n}}\n" + ionB,
		"{Item:{\n t:2020-01-01T,\n Item:{b:3},\n l:[{Item:\"bolt\",type:Item}]\n}}\n" + ionB,
	} {
		if got, skipped, err := readAll(strings.NewReader(text), keyed); err != nil || len(got) != 1 || len(skipped) != 1 {
			t.Errorf("%q: read %d items, skipped %v, and ended with %v", text, len(got), skipped, err)
		}
	}
}

func TestSkippedRowNamesItsLines(t *testing.T) {
	_, skipped, err := readAll(strings.NewReader("id,n,v\na,\"1,x\nb,2,y\nc,3\",z,extra\nd,4,w\n"), keyed)
	if err != nil || len(skipped) != 1 || !strings.Contains(fmt.Sprint(skipped), "lines 2 to 4 were skipped") {
		t.Errorf("skipped %v, and ended with %v", skipped, err)
	}
}
