package sim

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// The guarantees that mergeRaces checks.
const (
	DeletionsLast        = "a concurrent update brings back no part of a deleted item"
	DefaultsResetNothing = "the default of a counter resets no concurrent increment"
	RefusalsMergeNothing = "a refused write to a merging table takes no effect"
)

// mergeRaces is the part of the merge workload whose results are the same in any order. One region deletes
// an item or increments its counter, while the others give that counter a default.
type mergeRaces struct {
	*simulation
	deletions, increments outcomeLog
}

func (m *mergeRaces) run(ctx context.Context) {
	random := randomFor(m.plan.Seed, "merge races")
	var clients sync.WaitGroup
	defer clients.Wait()
	for n := 0; loop.Sleep(ctx, upTo(random, time.Second)); n++ {
		name, home := fmt.Sprint("race ", n), m.Regions[random.IntN(len(m.Regions))]
		put := fmt.Sprintf(`{"TableName": %q, "Item": {%s, "home": {"S": %q}}}`, Orders, m.key(name), home.Name)
		if outcome, _ := home.attempt(ctx, "PutItem", put, nil); outcome != check.Done {
			continue
		}
		for _, r := range m.Regions {
			// The put has usually arrived by then, and the other regions' writes have not.
			delay := time.Second + upTo(random, m.plan.Network.Far)
			clients.Go(func() {
				const update = `, "UpdateExpression": %q, "ExpressionAttributeValues": {":n": {"N": "%d"}}`
				switch {
				case !loop.Sleep(ctx, delay):
				case r != home:
					m.write(ctx, r, "UpdateItem", name, fmt.Sprintf(update, "SET n = if_not_exists(n, :n)", 0))
				case n%2 == 0:
					m.deletions.add(name, m.write(ctx, r, "DeleteItem", name, ""))
				default:
					m.increments.add(name, m.write(ctx, r, "UpdateItem", name, fmt.Sprintf(update, "ADD n :n", 1)))
				}
			})
		}
	}
}

// write never creates the item.
func (m *mergeRaces) write(ctx context.Context, r *Region, operation, name, parameters string) check.Outcome {
	body := fmt.Sprintf(`{"TableName": %q, "Key": {%s}, "ConditionExpression": "attribute_exists(id)"%s}`, Orders, m.key(name), parameters)
	outcome, _ := r.attempt(ctx, operation, body, nil)
	return outcome
}

func (m *mergeRaces) check(items map[string]image) error {
	for name, outcome := range m.deletions.all() {
		switch it, exists := items[name]; {
		case !exists && outcome == check.Refused:
			return &check.Violation{Promise: RefusalsMergeNothing, Detail: name + " is deleted"}
		case exists && (outcome == check.Done || it["home"].S == ""):
			return &check.Violation{Promise: DeletionsLast, Detail: fmt.Sprintf("%s is %v", name, it)}
		}
	}
	for name, outcome := range m.increments.all() {
		it, exists := items[name]
		switch total := cmp.Or(it[attributeNumber].N, "0"); {
		case outcome == check.Refused && total != "0":
			return &check.Violation{Promise: RefusalsMergeNothing, Detail: fmt.Sprintf("%s is %v", name, it)}
		case !exists, total != "1" && (outcome == check.Done || total != "0"):
			return &check.Violation{Promise: DefaultsResetNothing, Detail: fmt.Sprintf("%s is %v", name, it)}
		}
	}
	return nil
}
