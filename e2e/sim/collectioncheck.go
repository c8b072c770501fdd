package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// The guarantees that the workload "item collections" checks besides linearizability.
const (
	pagesOrdered     = "a page has at most Limit items, in order, from its start key to its LastEvaluatedKey"
	refusalsAreFinal = "a write that got a definite error never takes effect"
)

// pageRequest is a consistent Query of a collection, or a Scan that begins in it.
type pageRequest struct {
	collection
	scan, index, backward bool
	// skip is how many lines the ExclusiveStartKey leaves out.
	skip, limit int
}

type pageResponse struct {
	Items            []image
	LastEvaluatedKey image
}

// drawPageRequest mostly returns a request that begins at the given items.
func drawPageRequest(random *rand.Rand, at lineRange) pageRequest {
	r := pageRequest{collection: at.collection, scan: random.IntN(4) == 0, skip: random.IntN(2) * random.IntN(collectionLines-1), limit: 1 + random.IntN(2)*random.IntN(collectionLines)}
	if !r.scan {
		r.index, r.backward = at.table == carts && random.IntN(3) == 0, random.IntN(2) == 0
	}
	if random.IntN(3) > 0 {
		r.skip = slices.IndexFunc(r.lines(), func(line int) bool { return at.first <= line && line <= at.last })
	}
	return r
}

// lines returns all lines of the collection in the request's order.
func (r pageRequest) lines() (lines []int) {
	for i := range collectionLines {
		lines = append(lines, i+1)
	}
	if r.index {
		slices.SortFunc(lines, func(a, b int) int { return weight(a) - weight(b) })
	}
	if r.backward {
		slices.Reverse(lines)
	}
	return lines
}

func (r pageRequest) encode() (operation, body string) {
	body = fmt.Sprintf(`{"TableName": %q, "ConsistentRead": true, "Limit": %d`, r.table, r.limit)
	after := append([]int{0}, r.lines()...)[r.skip]
	start := r.key(after)
	if r.index {
		body += fmt.Sprintf(`, "IndexName": %q`, cartsIndex)
		start += fmt.Sprintf(`, "weight": {"N": "%d"}`, weight(after))
	}
	if r.scan || r.skip > 0 {
		body += `, "ExclusiveStartKey": {` + start + "}"
	}
	if r.scan {
		return "Scan", body + "}"
	}
	return "Query", body + fmt.Sprintf(`, "ScanIndexForward": %t, "KeyConditionExpression": "id = :id", "ExpressionAttributeValues": {":id": {"S": %q}}}`, !r.backward, r.id)
}

// covered returns the value of each item in the range that a page has read, which is empty for an absent one.
func (r pageRequest) covered(page pageResponse) (map[string]string, error) {
	seen, rest, ended := map[string]string{}, page.Items, false
	for _, line := range r.lines()[r.skip:] {
		name := r.name(line)
		seen[name] = ""
		if len(rest) > 0 && rest[0].name() == name {
			seen[name], rest = rest[0][attributeValue].S, rest[1:]
		}
		if ended = page.LastEvaluatedKey.name() == name; ended {
			break
		}
	}
	// Only a Scan goes on with other partition keys.
	misplaced := func(i image) bool { return ended || !r.scan || i["id"].S == r.id }
	if len(page.Items) > r.limit || slices.ContainsFunc(rest, misplaced) || !ended && page.LastEvaluatedKey != nil && misplaced(page.LastEvaluatedKey) {
		return nil, &check.Violation{Promise: pagesOrdered, Detail: fmt.Sprintf("%+v", page)}
	}
	return seen, nil
}

// checkCollections first looks for reads of refused writes, which the check of linearizability would
// report less clearly. Writes of an item have the same value only if they are attempts of one request.
func checkCollections(history []check.Operation) error {
	possible := map[[2]string]bool{}
	for _, op := range history {
		if op.Kind != check.Read && op.Outcome != check.Refused {
			possible[[2]string{op.Key, op.Value}] = true
		}
	}
	for _, op := range history {
		if op.Seen != "" && !possible[[2]string{op.Key, op.Seen}] {
			return &check.Violation{Promise: refusalsAreFinal, Detail: op.String()}
		}
	}
	return check.Linearizable(history, checkFor)
}
