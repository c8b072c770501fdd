package model

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
)

// vectorIndex is the model of a vector index with the projection KEYS_ONLY.
type vectorIndex struct {
	name, attribute, distance string
	dimensions                int
	// hash and filter are attributes of type N. hash may be empty.
	hash, filter string
	// vectors has the well-formed vectors by their JSON.
	vectors map[string][]float64
}

func (r *run) drawVectorIndex() *vectorIndex {
	return &vectorIndex{
		name: r.drawName("index"), attribute: r.drawName("vector"), distance: pick(r, "COSINE", "EUCLIDEAN", "DOT_PRODUCT"),
		dimensions: pick(r, 2, 3, 17, 384, 4096), hash: pick(r, "", r.drawName("hash")), filter: r.drawName("filter"),
		vectors: map[string][]float64{},
	}
}

func (x *vectorIndex) create(t *table) request {
	attributes, elements := []attribute{{x.filter, "N"}}, []object{{"AttributeName": x.filter, "SearchSchemaElementType": "INLINE_FILTER"}}
	if x.hash != "" {
		attributes, elements = append(attributes, attribute{x.hash, "N"}), append(elements, object{"AttributeName": x.hash, "SearchSchemaElementType": "HASH"})
	}
	return t.request("UpdateTable", object{"AttributeDefinitions": attributeDefinitions(attributes), "VectorIndexUpdates": []object{{"Create": object{
		"IndexName": x.name, "VectorAttribute": object{"AttributeName": x.attribute}, "Dimensions": x.dimensions,
		"DistanceFunction": x.distance, "SearchSchema": elements, "Projection": object{"ProjectionType": "KEYS_ONLY"},
	}}}})
}

func (x *vectorIndex) score(a, b []float64) float64 {
	var dot, aa, bb float64
	for i := range a {
		dot, aa, bb = dot+a[i]*b[i], aa+a[i]*a[i], bb+b[i]*b[i]
	}
	return map[string]float64{"COSINE": 1 - dot/math.Sqrt(aa*bb), "EUCLIDEAN": math.Sqrt(aa + bb - 2*dot), "DOT_PRODUCT": dot}[x.distance]
}

// drawVector returns a vector of small positive integers, and its elements.
func (r *run) drawVector(x *vectorIndex) (value, []value) {
	numbers := times(x.dimensions, func() float64 { return float64(1 + r.rand.IntN(50)) })
	elements := each(numbers, func(f float64) value { return number(int(f)) })
	v := value{"L", `{"L":[` + strings.Join(each(elements, func(e value) string { return e.json }), ",") + `]}`, 3, 2}
	for _, e := range elements {
		v.size += 1 + e.size
	}
	x.vectors[v.json] = numbers
	return v, elements
}

// withVector gives an item a new vector and, usually, the attributes of the search schema.
func (r *run) withVector(x *vectorIndex, it item) item {
	v, _ := r.drawVector(x)
	it = it.with(x.attribute, v)
	for _, name := range []string{x.hash, x.filter} {
		if name != "" && !r.oneIn(6) {
			it[name] = number(r.rand.IntN(2))
		}
	}
	return it
}

// checkSearch compares a random search with brute force, in every region.
func (r *run) checkSearch(x *vectorIndex) {
	t, topK := r.table, pick(r, 1, 5, 100)
	v, elements := r.drawVector(x)
	req := t.request("SearchVectors", object{"IndexName": x.name, "SearchVector": elements, "TopK": topK})
	equalTo, names, values, terms := item{}, object{}, item{}, []string{}
	for i, name := range []string{x.hash, pick(r, "", x.filter)} {
		if name != "" {
			equalTo[name] = number(r.rand.IntN(2))
			names[fmt.Sprint("#", i)], values[fmt.Sprint(":", i)] = name, equalTo[name]
			terms = append(terms, fmt.Sprintf("#%d = :%[1]d", i))
		}
	}
	if len(terms) > 0 {
		req.body["SearchConditionExpression"], req.body["ExpressionAttributeNames"], req.body["ExpressionAttributeValues"] = strings.Join(terms, " AND "), names, values
	}
	scores := map[string]float64{}
	var best []float64
	for id, it := range t.items {
		stored := x.vectors[it[x.attribute].json]
		if stored != nil && !slices.ContainsFunc(equalTo.names(), func(name string) bool { return it[name] != equalTo[name] }) {
			scores[id] = x.score(x.vectors[v.json], stored)
			best = append(best, scores[id])
		}
	}
	if slices.Sort(best); x.distance == "DOT_PRODUCT" {
		slices.Reverse(best)
	}
	for _, region := range t.regions {
		n := pick(r, region.Nodes...)
		r.await("a search at "+n.Name(), func() error {
			return x.compare(t, r.okAt(n, req).SearchResults, scores, best[:min(topK, len(best))])
		})
	}
}

type searchResult struct {
	Item  rawItem
	Score float64
}

// compare checks results against the scores of all matching items and the best of them, in order.
func (x *vectorIndex) compare(t *table, got []searchResult, scores map[string]float64, best []float64) error {
	if len(got) != len(best) {
		return fmt.Errorf("got %d results, want %d", len(got), len(best))
	}
	near := func(a, b float64) bool { return math.Abs(a-b) <= 1e-5*max(1, math.Abs(b)) }
	seen := map[string]bool{}
	for i, result := range got {
		id := t.rawID(result.Item)
		score, matches := scores[id]
		if !matches || seen[id] || !near(result.Score, score) || !near(result.Score, best[i]) {
			return fmt.Errorf("result %d is item %.60s with score %v; the item has %v, and that rank %v", i, id, result.Score, score, best[i])
		}
		seen[id] = true
		if err := t.items[id].only(append(t.names(), x.hash, x.filter)).compare(result.Item); err != nil {
			return errors.Join(fmt.Errorf("result %d", i), err)
		}
	}
	return nil
}

// withVectorIndex backfills an index over items of which only some belong in it, runs do, and
// deletes the index.
func (r *run) withVectorIndex(do func(*vectorIndex, []item)) {
	t, x := r.table, r.drawVectorIndex()
	r.note("%d dimensions, %s", x.dimensions, x.distance)
	items := times(12, func() item { return r.withVector(x, r.newItem()) })
	r.fill(items[:8]...)
	r.fill(r.withVector(x, r.newItem()).with(x.attribute, list(number(1), x.dimensions+1)))
	r.ok(x.create(t))
	r.fill(items[8:]...) // races with the backfill
	r.awaitVectorIndexes("ACTIVE " + x.name)
	r.checkSearch(x)
	do(x, items)
	r.checkSearch(x)
	r.ok(t.request("UpdateTable", object{"VectorIndexUpdates": []object{{"Delete": object{"IndexName": x.name}}}}))
	r.awaitVectorIndexes("")
}

func (r *run) awaitVectorIndexes(want string) {
	for _, region := range r.table.regions {
		for _, n := range region.Nodes {
			r.await("the vector indexes at "+n.Name(), func() error {
				got := ""
				for _, x := range r.okAt(n, r.table.request("DescribeTable", object{})).Table.VectorIndexes {
					got += x.IndexStatus + " " + x.IndexName
				}
				return equal(got, want)
			})
		}
	}
	r.awaitActive()
}

// writeVectors adds, replaces and deletes vectors, and sends malformed ones.
func writeVectors(r *run) {
	r.withVectorIndex(func(x *vectorIndex, items []item) {
		for i := range 3 {
			r.write(r.withVector(x, r.newItem()))
			r.write(r.withVector(x, items[i]))
			r.remove(items[3+i])
		}
		r.checkSearch(x)
		for _, malformed := range []value{list(number(1), x.dimensions-1), list(str("1"), x.dimensions), number(1)} {
			it := r.newItem().with(x.attribute, malformed).with(cmp.Or(x.hash, x.filter), number(1))
			r.rejected(r.drawWrite(it))
			r.checkItem(it)
		}
	})
}

func searchAfterKill(r *run) { r.withVectorIndex(func(*vectorIndex, []item) { killNode(r) }) }
