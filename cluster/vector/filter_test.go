package vector

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/vector/ann"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var shopFilters = []schema.KeyAttribute{{Name: "price", Kind: item.N}, {Name: "brand", Kind: item.S}, {Name: "code", Kind: item.B}}

func number(t testing.TB, text string) item.Value {
	n, err := item.ParseNumber(text)
	if err != nil {
		t.Fatal(err)
	}
	return item.Num(n)
}

// queryWhere searches the index with shopFilters. The values are :0, :1 and so on.
func queryWhere(t testing.TB, condition string, values ...item.Value) *Query {
	b := &expr.Bindings{Values: map[string]item.Value{}}
	for i, v := range values {
		b.Values[fmt.Sprint(":", i)] = v
	}
	c, err := expr.ParseSearchCondition(condition, b)
	if err != nil {
		t.Fatal(condition, err)
	}
	q := &Query{Table: "t", Index: definition, Vector: []float32{0, 0}, TopK: 3, Condition: c}
	q.Index.Filters = shopFilters
	return q
}

// Up to 15 digits, a search condition means the same as a FilterExpression.
func TestFiltersAgreeWithExpressions(t *testing.T) {
	var values []item.Value
	for _, text := range []string{"-9e125", "-2.5", "-1e-130", "0", "1e-130", "0.1", "100000000000001", "100000000000002", "9e125"} {
		values = append(values, number(t, text))
	}
	values = append(values, item.String(""), item.String("a"), item.Binary([]byte("a")), item.Binary([]byte("b")), item.Null())
	r := rand.New(rand.NewPCG(1, 2))
	var condition func(depth int) string
	condition = func(depth int) string {
		at := r.IntN(3)
		name, value := shopFilters[at].Name, func() int { return [...]int{r.IntN(9), 9 + r.IntN(2), 11 + r.IntN(2)}[at] }
		a, b := r.IntN(9), r.IntN(9)
		switch r.IntN(6 + min(depth, 1)*6) {
		case 0:
			return fmt.Sprintf("%s %s :%d", name, []string{"=", "<>"}[a%2], value())
		case 1:
			return fmt.Sprintf("%s IN (:%d, :%d)", name, value(), value())
		case 2:
			return fmt.Sprintf("attribute_%sexists(%s)", []string{"", "not_"}[a%2], name)
		case 3:
			return fmt.Sprintf("price %s :%d", []string{"<", "<=", ">", ">="}[r.IntN(4)], a)
		case 4:
			return fmt.Sprintf(":%d %s price", a, []string{"<", "<=", ">", ">="}[r.IntN(4)])
		case 5:
			return fmt.Sprintf("price BETWEEN :%d AND :%d", min(a, b), max(a, b))
		case 6, 7:
			return "NOT " + condition(depth-1)
		}
		return fmt.Sprintf("(%s %s %s)", condition(depth-1), []string{"AND", "OR"}[a%2], condition(depth-1))
	}
	for range 1000 {
		q := queryWhere(t, condition(3), values...)
		f := filterOf(q)
		var labels []uint64
		var wantMayMatch uint64
		for i := range 32 {
			it := point(1, 2)
			for _, k := range shopFilters { // an attribute may be missing, or have another type
				if at := r.IntN(len(values) + 2); at < len(values) {
					it = it.With(k.Name, values[at])
				}
			}
			encoded := item.Encode(it)
			want, err := q.Condition.Match(encoded)
			clustertest.Must(t, err)
			long, _ := entryOf(&q.Index, nil, encoded)
			short := shortEntryOf(t, &q.Index, nil, encoded)
			byLong, byShort := f.mayMatch(long.Labels)&1, f.mayMatch(short.Labels)&1
			if f.matches(encoded) != want || want && byLong&byShort == 0 || !want && byLong == 1 && !excludesNumber(f) {
				t.Fatalf("%v is %t for %v, but the item gives %t, long labels %d and short ones %d",
					q.Condition, want, it, f.matches(encoded), byLong, byShort)
			}
			for _, cover := range f.covers() {
				if want && !slices.ContainsFunc(cover, func(r ann.Range) bool { return max(r.Lo, 1) <= long.Labels[r.Filter] && long.Labels[r.Filter] <= r.Hi }) {
					t.Fatalf("%v holds for %v, which is not in the cover %v", q.Condition, it, cover)
				}
			}
			labels, wantMayMatch = slices.Concat(labels, long.Labels, short.Labels), wantMayMatch|(byLong|byShort<<1)<<(2*i)
		}
		if got := f.mayMatch(labels); got != wantMayMatch {
			t.Fatalf("%v gives %x for all entries at once, and %x for each", q.Condition, got, wantMayMatch)
		}
	}
}

// excludesNumber reports whether a filter has a test that labels cannot decide.
func excludesNumber(f filter) bool {
	if t, ok := f.(*attributeTest); ok {
		return t.negated && t.Kind == item.N && t.values != nil
	}
	return slices.ContainsFunc(f.(*junction).operands, excludesNumber)
}

func TestBoundsOfOneAttributeMakeOneRange(t *testing.T) {
	got := filterOf(queryWhere(t, "price >= :0 AND brand <> :2 AND price <= :1", number(t, "5"), number(t, "7"), item.String("a"))).covers()
	if want := []ann.Cover{{{Lo: floatLabel(5), Hi: floatLabel(7)}}}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// The numbers are those of DynamoDB's guide.
func TestOnlyRangesCompareDoubles(t *testing.T) {
	for _, c := range []struct {
		stored, operator, value string
		want                    bool
	}{
		{"19.999999999999999", "=", "20", false},
		{"19.999999999999999", ">=", "20", true},
		{"20.0", "=", "2e1", true},
		{"20.000000000000001", "<>", "20", true},
		{"9007199254740993", ">", "9007199254740992", false},
		{"9007199254740994", ">", "9007199254740992", true},
		{"1234567890123456641", "=", "1234567890123456789", false},
		{"1234567890123456641", ">=", "1234567890123456789", true},
		{"1234567890123456640", ">=", "1234567890123456789", false},
	} {
		f := filterOf(queryWhere(t, "price "+c.operator+" :0", number(t, c.value)))
		if got := f.matches(item.Encode(item.Item{}.With("price", number(t, c.stored)))); got != c.want {
			t.Errorf("%s %s %s is %t", c.stored, c.operator, c.value, got)
		}
	}
}

// All 100 IDs round to one float64. The index is too large to be searched exactly.
func TestSearchTellsLongIDsApart(t *testing.T) {
	withRig(t, func(r *rig) {
		id := func(n int) item.Value { return number(r, fmt.Sprint(int64(4e18)+int64(n))) }
		r.create(2, "", "", false)
		r.configure(2, 1, queryWhere(r, "price = :0", id(0)).Index)
		var puts []command.Command
		for from := 0; from < 4200; from += 100 {
			var cmds []command.Command
			for n := from; n < from+100; n++ {
				cmds = append(cmds, command.Command{Kind: command.Put, Key: fmt.Appendf(nil, "%04d", n), Item: item.Encode(point(n, 0).With("price", id(n%100)))})
			}
			r.apply(2, cmds...)
			puts = append(puts, cmds...)
		}
		r.startWithShortLabels(&queryWhere(r, "price = :0", id(0)).Index, puts)
		for _, labels := range []string{"short", "long"} {
			if labels == "long" {
				r.free.Store(1 << 40)
			}
			r.settle()
			for condition, want := range map[string][]float64{
				"price = :0":                {1, 101, 201},
				"NOT price <> :0":           {1, 101, 201},
				"price IN (:0, :1)":         {1, 2, 101},
				"price = :0 OR price = :1":  {1, 2, 101},
				"price = :0 AND price = :1": nil,
				"price <> :0":               {0, 2, 3},
				"NOT price IN (:0, :1)":     {0, 3, 4},
			} {
				c := newCollector(r.Service, queryWhere(r, condition, id(1), id(2)))
				clustertest.Must(r, c.searchIndex(r.Context(), r.awaitQueue(r.Context(), idOf("t", &c.Index)), []source{{group: 2, partition: r.peers[2]}}))
				var got []float64
				for _, m := range c.best {
					got = append(got, m.Score)
				}
				if !slices.Equal(got, want) {
					r.Errorf("with %s labels, %s finds %v, want %v", labels, condition, got, want)
				}
			}
		}
	})
}

func TestConditionIsSentOnce(t *testing.T) {
	large := item.String(strings.Repeat("x", 100<<10))
	want := queryWhere(t, "brand IN (:0"+strings.Repeat(", :0", 99)+") OR price < :1", large, number(t, "5"))
	body := request{Query: want}.encode(time.Second)
	got, _, err := decodeRequest(body)
	if err != nil || got.Condition.String() != want.Condition.String() || len(body) > 101<<10 {
		t.Fatalf("%d bytes were decoded as %.100v, %v", len(body), got.Query, err)
	}
	if _, _, err := decodeRequest(body[:len(body)-1]); err == nil {
		t.Error("a truncated condition was accepted")
	}
}
