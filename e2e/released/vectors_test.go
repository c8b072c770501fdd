package released

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// awaitVectors waits until searches of a table's index "similar" agree with brute force.
func awaitVectors(ctx context.Context, t *testing.T, r *local.Region, table string, list []map[string]any) {
	t.Helper()
	// These return all items of posts, and all of a group.
	searches := []search{{topK: 100}, {topK: 100, group: "g0"}, {topK: 100, group: "g1"}}
	if table == "points" {
		// The deleted items were at the origin. The last ten have moved away from their predecessor.
		searches = []search{{topK: 10}}
		for i, it := range list {
			if i%100 == 0 || i >= len(list)-11 {
				searches = append(searches, search{near: vectorOf(it), topK: 10})
			}
		}
	}
	all := itemsOf(list)
	for _, s := range searches {
		eventually(ctx, t, fmt.Sprintf("the search %+v of %s in %s", s, table, r.Name), func() error { return s.check(ctx, r, table, all) })
	}
}

// awaitPrices searches the table points for some of its prices, and for ranges that begin with them.
func awaitPrices(ctx context.Context, t *testing.T, r *local.Region, list []map[string]any) {
	t.Helper()
	var prices []float64
	for _, it := range list {
		if price, ok := priceOf(it); ok {
			prices = append(prices, price)
		}
	}
	slices.Sort(prices)
	all := itemsOf(list)
	for _, price := range []float64{prices[0], -0.5, prices[len(prices)/2], prices[len(prices)-2]} {
		for _, width := range []float64{0, 3} {
			s := search{topK: 100, prices: []float64{price, price + width}}
			eventually(ctx, t, fmt.Sprintf("the search %+v", s), func() error { return s.check(ctx, r, "points", all) })
		}
	}
}

func priceOf(it map[string]any) (float64, bool) {
	value, _ := it["price"].(map[string]any)
	price, err := strconv.ParseFloat(fmt.Sprint(value["N"]), 64)
	return price, err == nil
}

// search is a SearchVectors request. It may filter by the attribute g, or by the lowest and highest price.
type search struct {
	near   [3]float64
	topK   int
	group  string
	prices []float64
}

func vectorOf(it map[string]any) (v [3]float64) {
	for i, n := range it["embedding"].(map[string]any)["L"].([]any) {
		v[i], _ = strconv.ParseFloat(n.(map[string]any)["N"].(string), 64)
	}
	return v
}

// check accepts any order among items at the same distance.
func (s search) check(ctx context.Context, r *local.Region, table string, all items) error {
	distances := map[string]float64{}
	for key, it := range all {
		if price, ok := priceOf(it); s.prices != nil && (!ok || price < s.prices[0] || price > s.prices[1]) {
			continue
		}
		if g, _ := it["g"].(map[string]any); it["embedding"] != nil && (s.group == "" || g["S"] == s.group) {
			v := vectorOf(it)
			distances[key] = math.Hypot(math.Hypot(v[0]-s.near[0], v[1]-s.near[1]), v[2]-s.near[2])
		}
	}
	nearest := slices.Sorted(maps.Values(distances))[:min(s.topK, len(distances))]
	body := fmt.Sprintf(`{"TableName":%q,"IndexName":"similar","TopK":%d,"SearchVector":[{"N":"%v"},{"N":"%v"},{"N":"%v"}]`, table, s.topK, s.near[0], s.near[1], s.near[2])
	if s.group != "" {
		body += fmt.Sprintf(`,"SearchConditionExpression":"g = :g","ExpressionAttributeValues":{":g":{"S":%q}}`, s.group)
	}
	if s.prices != nil {
		body += fmt.Sprintf(`,"SearchConditionExpression":"price BETWEEN :a AND :b","ExpressionAttributeValues":{":a":{"N":"%v"},":b":{"N":"%v"}}`, s.prices[0], s.prices[1])
	}
	response, err := describeCall{"DynamoDB_20120810.SearchVectors", body + "}", "SearchResults"}.send(ctx, r)
	if err != nil {
		return err
	}
	results, _ := response.([]any)
	if len(results) != len(nearest) || len(results) == 0 {
		return fmt.Errorf("got %d results, want %d", len(results), len(nearest))
	}
	for i, result := range results {
		it, score := result.(map[string]any)["Item"].(map[string]any), result.(map[string]any)["Score"].(float64)
		distance, ok := distances[keyOf(it)]
		if !ok || math.Abs(score-distance) > 1e-3 || math.Abs(score-nearest[i]) > 1e-3 {
			return fmt.Errorf("result %d is %v, want an item at distance %v", i, result, nearest[i])
		}
		delete(distances, keyOf(it))
		if err := compare("a result", all[keyOf(it)], it, ignore("embedding")); err != nil {
			return err
		}
	}
	return nil
}
