package traffic

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// mergeClient draws the requests of one client of a Merge.
type mergeClient struct {
	*Merge
	random *rand.Rand
	// attribute is the one that only this client sets.
	attribute string
	// generations counts how often each of the countedItems was replaced.
	generations [countedItems]int
	// pending records the outcome of the request that was drawn last.
	pending []func(check.Outcome)
}

// next returns an operation and its body.
func (c *mergeClient) next() (operation, body string) {
	c.pending = c.pending[:0]
	slots := c.random.Perm(countedItems)
	switch c.random.IntN(12) {
	case 0, 1, 2:
		return "UpdateItem", c.update(slots[0])
	case 3:
		key := c.itemName(slots[0])
		return "UpdateItem", c.updateBody(key, "SET "+c.attribute+" = :v", fmt.Sprintf(`":v": {"S": %q}`, c.set(key)))
	case 4:
		return "ExecuteStatement", c.statement(slots[0])
	case 5:
		return "TransactWriteItems", fmt.Sprintf(`{"TransactItems": [{"Update": %s}, {"Update": %s}]}`, c.update(slots[0]), c.update(slots[1]))
	case 6:
		return "ExecuteTransaction", fmt.Sprintf(`{"TransactStatements": [%s, %s]}`, c.statement(slots[0]), c.statement(slots[1]))
	}
	return c.scratch()
}

func (c *mergeClient) itemName(slot int) string {
	return fmt.Sprintf("counted-%d-%d", slot, c.generations[slot])
}

func (c *mergeClient) set(key string) string {
	value, record := c.Writes.Set(key, c.attribute)
	c.pending = append(c.pending, record)
	return value
}

// increment chooses a counter of a slot's item, and the amount without its sign.
func (c *mergeClient) increment(slot int, negative bool) (key, counter, amount string) {
	counter = mergeCounters[c.random.IntN(len(mergeCounters))]
	for ; ; c.generations[slot]++ {
		if amount, record, ok := c.Writes.Increment(c.itemName(slot), counter, negative); ok {
			c.pending = append(c.pending, record)
			return c.itemName(slot), counter, amount
		}
	}
}

// incrementForms take the counter and the client's attribute. Those that need an existing counter are
// refused until the region has it.
var incrementForms = []struct {
	expression, values string
	negative           bool
}{
	{"ADD %s :x SET %s = :v", `":x": {"N": "%s"}`, false},
	{"ADD %s :x SET %s = :v", `":x": {"N": "-%s"}`, true},
	{"SET %[1]s = %[1]s + :x, %[2]s = :v", `":x": {"N": "%s"}`, false},
	{"SET %[1]s = %[1]s - :x, %[2]s = :v", `":x": {"N": "%s"}`, true},
	{"SET %[1]s = if_not_exists(%[1]s, :zero) + :x, %[2]s = :v", `":x": {"N": "%s"}, ":zero": {"N": "0"}`, false},
}

// update increments a counter and sets the client's attribute.
func (c *mergeClient) update(slot int) string {
	form := incrementForms[c.random.IntN(len(incrementForms))]
	key, counter, amount := c.increment(slot, form.negative)
	return c.updateBody(key, fmt.Sprintf(form.expression, counter, c.attribute), fmt.Sprintf(form.values+`, ":v": {"S": %q}`, amount, c.set(key)))
}

// statement is update in PartiQL.
func (c *mergeClient) statement(slot int) string {
	operator := "+-"[c.random.IntN(2)]
	key, counter, amount := c.increment(slot, operator == '-')
	text := fmt.Sprintf(`UPDATE "%s" SET %[2]s = %[2]s %c ? SET %s = ? WHERE id = ?`, c.Table, counter, operator, c.attribute)
	return fmt.Sprintf(`{"Statement": %q, "Parameters": [{"N": %q}, {"S": %q}, {"S": %q}]}`, text, amount, c.set(key), key)
}

func (c *mergeClient) updateBody(key, expression, values string) string {
	if values != "" {
		values = `, "ExpressionAttributeValues": {` + values + "}"
	}
	return fmt.Sprintf(`{"TableName": %q, "Key": {"id": {"S": %q}}, "UpdateExpression": %q%s}`, c.Table, key, expression, values)
}

// scratch writes an item in any way. The first keys are written concurrently, and the last ones seldom.
func (c *mergeClient) scratch() (operation, body string) {
	key := fmt.Sprint(scratchPrefix, c.random.IntN(1+c.random.IntN(1+c.random.IntN(scratchItems))))
	number := fmt.Sprintf(`{"N": "%d"}`, c.random.IntN(1000))
	soon := fmt.Sprintf(`{"N": "%d"}`, time.Now().Unix()+c.random.Int64N(3)-1)
	switch c.random.IntN(10) {
	case 0:
		return "PutItem", fmt.Sprintf(`{"TableName": %q, "Item": {"id": {"S": %q}, "n": %s}}`, c.Table, key, number)
	case 1:
		return "PutItem", fmt.Sprintf(`{"TableName": %q, "Item": {"id": {"S": %q}, "n1": %s, %q: %s}}`, c.Table, key, number, MergeExpiry, soon)
	case 2, 3:
		return "DeleteItem", fmt.Sprintf(`{"TableName": %q, "Key": {"id": {"S": %q}}}`, c.Table, key)
	case 4:
		return "UpdateItem", c.updateBody(key, "SET "+MergeExpiry+" = :x", `":x": `+soon)
	case 5:
		return "UpdateItem", c.updateBody(key, "REMOVE n1, "+MergeExpiry, "")
	case 6:
		return "UpdateItem", c.updateBody(key, "SET n = :x", `":x": `+number)
	case 7:
		return "UpdateItem", c.updateBody(key, "SET "+c.attribute+" = :x, plain = :x", `":x": `+number)
	}
	return "UpdateItem", c.updateBody(key, "ADD n :x, n1 :x", `":x": `+number)
}
