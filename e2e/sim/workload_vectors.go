package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// The guarantees that the vector workload checks.
const (
	ResultsValid = "a search returns distinct items that match its condition, in order of their exact scores"
	SearchExact  = "once a small index is current, a search finds the nearest items"
)

const (
	attributeVector, attributeShelf = "embedding", "shelf"
	dimensions, shelves             = 3, 4
	// vectorItems are written by all regions.
	vectorItems = 24
)

// vectors gives the shared table a vector index, in half of the runs during the storm. Its clients write vectors
// and search. In the end, every node's searches must agree with a scan, which includes the items of other workloads.
var vectors = &workloadKind{
	name: "vector index", percent: 35,
	build: func(s *simulation) workload {
		v, random := &vectorRun{simulation: s}, randomFor(s.plan.Seed, "vector index")
		w := workload{
			run:    func(ctx context.Context) { s.inEachRegion(func(r *Region) { v.runClient(ctx, r) }) },
			check:  func(ctx context.Context) error { return poll(ctx, patience, func() error { return v.checkNodes(ctx) }) },
			report: func() int { return int(v.found.Load()) },
		}
		if random.IntN(2) == 0 {
			w.define = v.createIndex
			return w
		}
		created, runClients := make(chan error, 1), w.run
		w.run = func(ctx context.Context) {
			var operator sync.WaitGroup
			operator.Go(func() {
				loop.Sleep(ctx, upTo(random, s.plan.Storm/2))
				created <- v.createIndex(ctx)
			})
			runClients(ctx)
			operator.Wait()
		}
		w.recovered = func(ctx context.Context) error {
			select {
			case err := <-created:
				return err
			case <-ctx.Done():
				return errors.New("the index does not become ACTIVE")
			}
		}
		return w
	},
}

type vectorRun struct {
	*simulation
	// found counts the results that were checked.
	found atomic.Int64
}

// createIndex repeats its request until the table has the index, and waits for the backfill.
func (v *vectorRun) createIndex(ctx context.Context) error {
	table := v.plan.sharedTable()
	return v.retry(ctx, func(ctx context.Context) error {
		t, err := v.awaitActive(ctx, source{0, table})
		if err == nil && len(t.VectorIndexes) == 0 {
			_, err = v.Regions[0].attempt(ctx, "UpdateTable", fmt.Sprintf(`{"TableName": %q,
				"AttributeDefinitions": [{"AttributeName": %[2]q, "AttributeType": "N"}],
				"VectorIndexUpdates": [{"Create": {"IndexName": "similar", "VectorAttribute": {"AttributeName": %[3]q},
					"Dimensions": %[4]d, "DistanceFunction": "EUCLIDEAN", "Projection": {"ProjectionType": "ALL"},
					"SearchSchema": [{"AttributeName": %[2]q, "SearchSchemaElementType": "INLINE_FILTER"}]}}]}`,
				table, attributeShelf, attributeVector, dimensions), nil)
		}
		if err == nil && (len(t.VectorIndexes) == 0 || t.VectorIndexes[0].IndexStatus != "ACTIVE") {
			return fmt.Errorf("the index is %v", t.VectorIndexes)
		}
		return err
	})
}

type vector [dimensions]int

func drawVector(random *rand.Rand) (v vector) {
	for i := range v {
		v[i] = random.IntN(1000)
	}
	return v
}

func (v vector) json() string {
	return fmt.Sprintf(`[{"N": "%d"}, {"N": "%d"}, {"N": "%d"}]`, v[0], v[1], v[2])
}

// indexedAttributes returns JSON attributes that put an item into the vector index and the GSI, if the table has them.
func indexedAttributes(random *rand.Rand) string {
	return fmt.Sprintf(`%q: {"L": %s}, %q: {"N": "%d"}, %q: {"S": "mark %d"}`,
		attributeVector, drawVector(random).json(), attributeShelf, random.IntN(shelves), attributeTag, random.IntN(8))
}

// runClient changes vectors and filter attributes separately too, so that a merge can combine them.
func (v *vectorRun) runClient(ctx context.Context, r *Region) {
	random, table := randomFor(v.plan.Seed, "vectors in "+r.Name), v.plan.sharedTable()
	for loop.Sleep(ctx, upTo(random, 2*v.plan.Pause)) {
		key := v.key(fmt.Sprint("vector ", random.IntN(vectorItems)))
		update := func(name, value string) string {
			return fmt.Sprintf(`"Key": {%s}, "UpdateExpression": "SET %s = :x", "ExpressionAttributeValues": {":x": %s}`, key, name, value)
		}
		operation, parameters := "UpdateItem", update(attributeVector, `{"L": `+drawVector(random).json()+"}")
		switch random.IntN(8) {
		case 0, 1:
			_, _ = v.search(ctx, r.anyProcess(), search{drawVector(random), 5, 1 + random.IntN(shelves)}) // faults cause errors
			continue
		case 2, 3, 4:
			operation, parameters = "PutItem", fmt.Sprintf(`"Item": {%s, %s}`, key, indexedAttributes(random))
		case 5:
			operation, parameters = "DeleteItem", fmt.Sprintf(`"Key": {%s}`, key)
		case 6:
			parameters = update(attributeShelf, fmt.Sprintf(`{"N": "%d"}`, random.IntN(shelves)))
		}
		_, _ = r.attempt(ctx, operation, fmt.Sprintf(`{"TableName": %q, %s}`, table, parameters), nil) // the final scan shows the outcome
	}
}

// search asks for the items nearest to a vector. Unless below is shelves, their shelf must be less than below.
type search struct {
	near        vector
	topK, below int
}

type searchResult struct {
	Item  image
	Score float64
}

// score reports false if the search must not return the item.
func (q search) score(it image) (float64, bool) {
	shelf, err := strconv.Atoi(it[attributeShelf].N)
	if len(it[attributeVector].L) != dimensions || q.below < shelves && (err != nil || shelf >= q.below) {
		return 0, false
	}
	sum := 0
	for i, element := range it[attributeVector].L {
		x, _ := strconv.Atoi(element.N) // a wrong number shows in the score
		sum += (x - q.near[i]) * (x - q.near[i])
	}
	return math.Sqrt(float64(sum)), true
}

// search reports invalid results as a violation, and returns an error if there are no results to judge.
func (v *vectorRun) search(ctx context.Context, p *Process, q search) ([]searchResult, error) {
	if p == nil {
		return nil, errors.New("the region is down")
	}
	condition := ""
	if q.below < shelves {
		condition = fmt.Sprintf(`, "SearchConditionExpression": "%s < :below", "ExpressionAttributeValues": {":below": {"N": "%d"}}`, attributeShelf, q.below)
	}
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	var out struct{ SearchResults []searchResult }
	if err := p.post(ctx, dynamoDB+"SearchVectors", fmt.Sprintf(`{"TableName": %q, "IndexName": "similar", "TopK": %d, "SearchVector": %s,
		"ProjectionExpression": "id, %s, %s"%s}`, v.plan.sharedTable(), q.topK, q.near.json(), attributeVector, attributeShelf, condition), &out); err != nil {
		return nil, err
	}
	if err := q.checkValid(out.SearchResults); err != nil {
		v.unexpected(labeled(p.node.host, err))
	}
	v.found.Add(int64(len(out.SearchResults)))
	return out.SearchResults, nil
}

// sameScore allows for the rounding of 32-bit floats.
func sameScore(a, b float64) bool { return math.Abs(a-b) < 1e-3 }

func (q search) checkValid(results []searchResult) error {
	seen := map[string]bool{}
	for i, r := range results {
		score, matches := q.score(r.Item)
		if !matches || !sameScore(score, r.Score) || seen[r.Item.name()] || i >= q.topK || i > 0 && r.Score < results[i-1].Score {
			return &check.Violation{Promise: ResultsValid, Detail: fmt.Sprintf("result %d of %+v: %v", i, q, results)}
		}
		seen[r.Item.name()] = true
	}
	return nil
}

// checkExact compares scores, because the order of items with the same score is arbitrary.
func (q search) checkExact(results []searchResult, items []image) error {
	var want []float64
	current := map[string]float64{}
	for _, it := range items {
		if score, matches := q.score(it); matches {
			want, current[it.name()] = append(want, score), score
		}
	}
	slices.Sort(want)
	want = want[:min(len(want), q.topK)]
	if !slices.EqualFunc(results, want, func(r searchResult, want float64) bool {
		score, exists := current[r.Item.name()]
		return exists && sameScore(score, want) && sameScore(r.Score, want)
	}) {
		return &check.Violation{Promise: SearchExact, Detail: fmt.Sprintf("%+v returns %v, want the scores %v", q, results, want)}
	}
	return nil
}

// checkNodes searches at every node, because each has an index of its own.
func (v *vectorRun) checkNodes(ctx context.Context) error {
	random := randomFor(v.plan.Seed, "last searches")
	for _, r := range v.holders() {
		var items []image
		if err := r.call(ctx, func(ctx context.Context, p *Process) (err error) {
			items, err = p.images(ctx, v.plan.sharedTable())
			return err
		}); err != nil {
			return err
		}
		for _, p := range r.processes() {
			for _, q := range []search{{drawVector(random), 100, shelves}, {drawVector(random), 10, shelves / 2}} {
				results, err := v.search(ctx, p, q)
				if err := cmp.Or(err, q.checkExact(results, items)); err != nil {
					return labeled(p.node.host, err)
				}
			}
		}
	}
	return nil
}
