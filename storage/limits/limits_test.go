package limits_test

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/expr/partiql"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/item/itemtest"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestNoElementExpandsMore(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := itemtest.Value().Draw(t, "v")
		if n := len(item.AppendValue(nil, v)); n > limits.Expansion*(v.Size()+1) {
			t.Fatalf("a value of size %d takes %d bytes", v.Size(), n)
		}
	})
}

func TestLongestItemFits(t *testing.T) {
	var it item.Item
	for name := range 256 {
		it = it.With(string([]byte{byte(name)}), itemtest.Dense(4).Elems()[0])
	}
	it = itemtest.Fill(it.Without("v"), limits.MaxItemSize)
	if n := len(item.Encode(it)); it.Size() != limits.MaxItemSize || n > limits.MaxItemBytes || n < limits.MaxItemBytes-1024 {
		t.Errorf("an item of size %d takes %d bytes; the limit is %d", it.Size(), n, limits.MaxItemBytes)
	}
}

func TestLongestKeysFit(t *testing.T) {
	var it item.Item
	attribute := func(size int) schema.KeyAttribute {
		name := strings.Repeat(string(rune('a'+it.Len())), limits.MaxKeyNameSize)
		it = it.With(name, item.Binary(make([]byte, size)))
		return schema.KeyAttribute{Name: name, Kind: item.B}
	}
	sort := attribute(limits.MaxSortKeySize)
	table := schema.Table{Partition: attribute(limits.MaxPartitionKeySize), Sort: &sort}
	key, err := table.EncodeKey(it)
	if n := len(item.Encode(it)); err != nil || len(key) > limits.MaxTableKeyBytes || n > limits.MaxKeyItemBytes {
		t.Errorf("a key takes %d bytes, and %d as an item: %v", len(key), n, err)
	}
	var d index.Definition
	for range limits.MaxKeyAttributes {
		d.Partition = append(d.Partition, attribute(limits.MaxPartitionKeySize/limits.MaxKeyAttributes))
		d.Sort = append(d.Sort, attribute(limits.MaxSortKeySize/limits.MaxKeyAttributes))
	}
	if entry, ok, err := d.Entry(nil, item.Encode(it), key); !ok || len(entry) > limits.MaxIndexKeyBytes {
		t.Errorf("an index entry takes %d bytes: %v", len(entry), err)
	}
}

func TestLongestTreeFits(t *testing.T) {
	nested := "," + strings.Repeat("[", 30) + strings.Repeat("]", 30)
	s, err := partiql.Parse("DELETE FROM t WHERE a=[1"+strings.Repeat(nested, limits.MaxStatementSize/len(nested)-1)+"]", nil)
	if err != nil {
		t.Fatal(err)
	}
	e := expr.Encoder{Shared: true}
	if n := len(e.Condition(nil, s.Where)); n > limits.MaxTreeBytes {
		t.Errorf("the condition takes %d bytes", n)
	}
}
