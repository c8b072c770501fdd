package sim

import (
	"strconv"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

func TestCollectionCheckersNotice(t *testing.T) {
	const stale = "linearizable"
	at := collection{carts, collectionPrefix + "a"}
	line := func(n int) image {
		return image{"id": {S: at.id}, "line": {N: strconv.Itoa(n)}, attributeValue: {S: "x"}}
	}
	other := image{"id": {S: "other"}}
	// Lines 2 and 3 exist, 1 is deleted, 4 was refused, and 6 may exist.
	page := func(req pageRequest, last image, items ...image) error {
		history := []check.Operation{
			{Kind: check.Write, Key: at.name(1), Value: "x"},
			{Kind: check.Write, Key: at.name(2), Value: "x"},
			{Kind: check.Write, Key: at.name(3), Value: "x"},
			{Kind: check.Write, Key: at.name(4), Value: "x", Outcome: check.Refused},
			{Kind: check.Write, Key: at.name(6), Value: "x", Outcome: check.Unknown},
			{Kind: check.Delete, Key: at.name(1)},
		}
		req.collection = at
		seen, err := req.covered(pageResponse{items, last})
		if err != nil {
			return err
		}
		for name, value := range seen {
			history = append(history, check.Operation{Kind: check.Read, Key: name, Seen: value})
		}
		for i := range history {
			history[i].Start, history[i].End = time.Duration(2*i), time.Duration(2*i+1)
		}
		return checkCollections(history)
	}
	one, all, scan := pageRequest{limit: 1}, pageRequest{limit: 9}, pageRequest{scan: true, limit: 3}
	verdicts{
		"first page":  {page(one, line(2), line(2)), ""},
		"second page": {page(pageRequest{skip: 2, limit: 1}, line(3), line(3)), ""},
		"backward":    {page(pageRequest{backward: true, limit: 2}, line(3), line(6), line(3)), ""},
		"index":       {page(pageRequest{index: true, limit: 9}, nil, line(3), line(2)), ""},
		"scan":        {page(scan, other, line(2), line(3), other), ""},

		"deleted item":          {page(one, line(1), line(1)), stale},
		"skipped item":          {page(one, line(3), line(3)), stale},
		"early end":             {page(one, nil, line(2)), stale},
		"scan skips an item":    {page(scan, other, line(2), other), stale},
		"refused write":         {page(all, nil, line(2), line(3), line(4)), refusalsAreFinal},
		"over the limit":        {page(one, line(3), line(2), line(3)), pagesOrdered},
		"wrong order":           {page(all, nil, line(3), line(2)), pagesOrdered},
		"start key repeated":    {page(pageRequest{skip: 2, limit: 1}, line(2), line(2)), pagesOrdered},
		"item after the end":    {page(all, line(2), line(2), line(3)), pagesOrdered},
		"another partition key": {page(all, nil, line(2), line(3), other), pagesOrdered},
	}.expect(t)
}
