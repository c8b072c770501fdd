package sim

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// TestWorkloadCheckersNotice gives the checkers of the workloads a good history and bad ones.
func TestWorkloadCheckersNotice(t *testing.T) {
	type items = map[string]image
	type outcomes = map[string]check.Outcome
	number := func(n int) attribute { return attribute{N: strconv.Itoa(n)} }

	writes := increments{check.Done, check.Unknown, check.Refused}
	wallets := func(a, b int) error {
		return checkWallets([]image{{"cents": number(a)}, {"cents": number(b)}, nil, nil})
	}
	receipt := func(outcome check.Outcome, times int) error {
		stored := items{}
		if times > 0 {
			stored["r"] = image{attributeNumber: number(times)}
		}
		return checkReceipts(outcomes{"r": outcome}, stored)
	}

	const expiring = expiringPrefix + "a"
	endsAt := func(second int) items {
		return items{expiring: {attributeExpiry: number(second), attributeTag: {S: "mark"}}}
	}

	point := func(name string, x, shelf int) image {
		return image{"id": {S: name}, attributeVector: {L: []attribute{number(x), number(0), number(0)}}, attributeShelf: number(shelf)}
	}
	a, b, c, elsewhere := searchResult{point("a", 1, 0), 1}, searchResult{point("b", 2, 0), 2}, searchResult{point("c", 3, 1), 3}, searchResult{point("d", 0, 2), 0}
	q, table := search{topK: 2, below: 2}, []image{c.Item, elsewhere.Item, b.Item, a.Item, {"id": {S: "no vector"}}}
	valid := func(results ...searchResult) error { return q.checkValid(results) }
	exact := func(results ...searchResult) error { return q.checkExact(results, table) }

	bulk := func(change func(*bulkDescription), stored items) error {
		d := bulkDescription{BulkOperationStatus: "COMPLETED_WITH_ERRORS", ProcessedItemCount: bulkObjects * (bulkItems + 2), FailedItemCount: bulkObjects}
		change(&d)
		return checkBulkPut(d, map[string]string{"a": a.Item.value()}, stored)
	}
	same := func(*bulkDescription) {}

	created, changed := change{id: "1", key: "k", after: "x"}, change{id: "2", key: "k", before: "x", after: "y"}
	stream := func(records ...change) error { return checkStream(records, map[string]string{"k": "y"}) }

	placed := &catalog.State{Groups: map[cluster.GroupID]*catalog.Partition{7: {Peers: []cluster.PeerID{{Node: "a", Replica: 1}}}}}

	verdicts{
		"explained Kinesis gap":    {checkKinesisGap("records were dropped", true), ""},
		"unexplained Kinesis gap":  {checkKinesisGap("records were dropped", false), "no fault explains"},
		"stored watermark":         {checkStoredAreStale([]status.Watermark{{Stored: true, State: "STALE"}, {State: "CURRENT"}}), ""},
		"current stored watermark": {checkStoredAreStale([]status.Watermark{{Stored: true, State: "CURRENT"}}), "is CURRENT"},
		"equal peers":              {checkHashes([]uint64{1, 1, 1}), ""},
		"different peers":          {checkHashes([]uint64{1, 2, 1}), "peers of a group"},
		"removed node":             {checkRemoved(placed, "b"), ""},
		"removed node with a peer": {checkRemoved(placed, "a"), "was removed while"},

		"keys":             {errors.Join(checkKey(check.Refused, []bool{true}), checkKey(check.Unknown, []bool{true}), checkKey(check.Done, []bool{false})), ""},
		"lost key":         {checkKey(check.Refused, []bool{false, false}), "its revocation"},
		"revived key":      {checkKey(check.Done, []bool{true, true}), "its revocation"},
		"half-revoked key": {checkKey(check.Unknown, []bool{true, false}), "its revocation"},

		"wallets":                  {wallets(30, 170), ""},
		"half a transfer":          {wallets(30, 100), TotalKept},
		"overdrawn wallet":         {wallets(-1, 201), TotalKept},
		"receipt":                  {receipt(check.Done, 1), ""},
		"unanswered transfers":     {errors.Join(receipt(check.Unknown, 0), receipt(check.Unknown, 1)), ""},
		"lost transfer":            {receipt(check.Done, 0), AppliedOnce},
		"retry applied again":      {receipt(check.Unknown, 2), AppliedOnce},
		"refused transfer applied": {receipt(check.Refused, 1), AppliedOnce},

		"unexpired item":        {errors.Join(checkExpired(endsAt(100), time.Unix(10, 0)), checkUnexpired(outcomes{expiring: check.Done}, endsAt(100))), ""},
		"expired item remains":  {checkExpired(endsAt(9), time.Unix(10, 0)), ExpiredItemsGo},
		"renewed item is gone":  {checkUnexpired(outcomes{expiring: check.Done}, nil), NoEarlyExpiry},
		"renewed item is empty": {checkUnexpired(outcomes{expiring: check.Done}, items{expiring: {attributeExpiry: number(100)}}), NoEarlyExpiry},

		"search":                 {errors.Join(valid(a, b), exact(a, b)), ""},
		"results out of order":   {valid(b, a), ResultsValid},
		"repeated result":        {valid(a, a), ResultsValid},
		"too many results":       {valid(a, b, c), ResultsValid},
		"score of an old vector": {valid(searchResult{a.Item, 2}), ResultsValid},
		"condition ignored":      {valid(elsewhere), ResultsValid},
		"nearer item missed":     {exact(a, c), SearchExact},
		"too few results":        {exact(a), SearchExact},
		"deleted item found":     {exact(a, searchResult{point("deleted", 2, 0), 2}), SearchExact},

		"bulk put":                {bulk(same, items{"a": a.Item}), ""},
		"record not written":      {bulk(same, nil), BulkPutExact},
		"false condition ignored": {bulk(same, items{"a": {"id": {S: "a"}}}), BulkPutExact},
		"record counted twice":    {bulk(func(d *bulkDescription) { d.ProcessedItemCount++ }, items{"a": a.Item}), BulkPutExact},
		"invalid record ignored":  {bulk(func(d *bulkDescription) { d.FailedItemCount-- }, items{"a": a.Item}), BulkPutExact},

		"stream":           {stream(created, changed), ""},
		"repeated record":  {stream(created, changed, changed), errTwice.Error()},
		"swapped records":  {stream(changed, created), errOrder.Error()},
		"last record lost": {stream(created), errDiffers.Error()},

		"increments":            {cmp.Or(writes.checkOnce([]int{0, 1}), writes.checkRead([]int{0}, []int{0, 1})), ""},
		"increment lost":        {writes.checkRead(nil, []int{1}), MovesKeepWrites},
		"read goes back":        {writes.checkRead([]int{0, 1}, []int{0}), MovesKeepWrites},
		"increment repeated":    {writes.checkOnce([]int{0, 1, 1}), MovesRepeatNothing},
		"refused increment ran": {writes.checkOnce([]int{0, 2}), MovesRepeatNothing},

		"read-only replica":    {checkReadOnly(outcomes{"a": check.Refused}, nil), ""},
		"write accepted":       {checkReadOnly(outcomes{"a": check.Done}, nil), ReadOnlyRefuses},
		"refused write stored": {checkReadOnly(outcomes{"a": check.Refused}, items{"a": a.Item}), ReadOnlyRefuses},

		"copy with another attribute": {checkEqual(composites(map[string]string{"a": point("a", 1, 1).value()}), composites(map[string]string{"a": a.Item.value()})), errDiffers.Error()},
	}.expect(t)
}

func TestWorkloadsFollowThoseTheyNeed(t *testing.T) {
	for i, k := range workloads {
		if slices.Contains(namesOf(workloads[:i]...), k.name) {
			t.Errorf("two workloads are called %q", k.name)
		}
		for _, needed := range k.needs {
			if !slices.Contains(workloads[:i], needed) {
				t.Errorf("%s precedes %s, which it needs", k.name, needed.name)
			}
		}
	}
}
