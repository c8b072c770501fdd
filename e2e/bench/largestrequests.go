package main

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"sync"
)

// The requests of request-memory.

const (
	largestItems = 100
	// largestValue leaves room for the keys in an item of 400 KiB. Ten such items fit into a transaction.
	largestValue = 409_500
	// largestVariants is the number of bodies per operation. They differ in keys and values.
	largestVariants = 20
	inTable         = `"TableName":"` + table + `"`
	// searchedItems is how many of the largest items fit into the response of a vector search.
	searchedItems = 40
	searchedTable = "searched"
)

// largestOperation is one case. Its name is that of an operation, with an optional suffix after a hyphen.
type largestOperation struct {
	name string
	// served tells whether a response with status 200 has read or written an item.
	served func(size int64, start []byte) bool
	// body returns variant n. It is nil for GetRecords, which needs shard iterators.
	body func(n int) string
}

func (o largestOperation) String() string { return o.name }

func returnsItem(size int64, _ []byte) bool { return size > largestValue }
func anyResponse(int64, []byte) bool        { return true }

func someProcessed(size int64, _ []byte) bool { return size < batchItems*largestValue*4/3 }

func someExecuted(_ int64, start []byte) bool {
	return bytes.Count(start, []byte(`"Error"`)) < batchItems
}

var largestOperations = []largestOperation{
	{"GetItem", returnsItem, func(n int) string { return `{` + inTable + `,"ConsistentRead":true,"Key":` + largestKey(n) + `}` }},
	{"GetItem-list", returnsItem, func(int) string { return `{` + inTable + `,"Key":{"pk":{"S":"list"}}}` }},
	{"BatchGetItem", returnsItem, listOf(`{"RequestItems":{"`+table+`":{"ConsistentRead":true,"Keys":[%s]}}}`, 100, `%s`, largestKey)},
	{"TransactGetItems", returnsItem, listOf(`{"TransactItems":[%s]}`, 10, `{"Get":{`+inTable+`,"Key":%s}}`, largestKey)},
	{"Query", returnsItem, func(int) string {
		return `{"TableName":"` + otherTable + `","ConsistentRead":true,"KeyConditionExpression":"pk = :p","ExpressionAttributeValues":{":p":{"S":"p"}}}`
	}},
	{"Query-gsi", returnsItem, func(int) string {
		return `{` + inTable + `,"IndexName":"by-g","KeyConditionExpression":"g = :g","ExpressionAttributeValues":{":g":{"S":"g"}}}`
	}},
	{"Scan", returnsItem, func(n int) string { return fmt.Sprintf(`{%s,"Segment":%d,"TotalSegments":4}`, inTable, n%4) }},
	{"ExecuteStatement-select", returnsItem, func(int) string { return `{"Statement":"SELECT * FROM ` + table + `"}` }},
	{"BatchExecuteStatement-select", returnsItem, listOf(`{"Statements":[%s]}`, batchItems, `%s`, selectStatement)},
	{"ExecuteTransaction-select", returnsItem, listOf(`{"TransactStatements":[%s]}`, 10, `%s`, selectStatement)},
	{"GetRecords", returnsItem, nil},
	{"SearchVectors", returnsItem, func(n int) string {
		return fmt.Sprintf(`{"TableName":%q,"IndexName":"near","TopK":%d,"SearchVector":[{"N":"%d"},{"N":"1"}]}`, searchedTable, searchedItems, n)
	}},
	{"PutItem", returnsItem, func(n int) string { return putReturningOld(largestItem(n/2 + n%2*largestItems)) }},
	{"PutItem-list", returnsItem, func(n int) string { return putReturningOld(listItem(n)) }},
	{"UpdateItem", returnsItem, func(n int) string { return updateReturningNew(n/2, "SET v = :v", largestBinary(n)) }},
	{"UpdateItem-add", returnsItem, func(n int) string { return updateReturningNew(n, "ADD n :v", `{"N":"1"}`) }},
	{"DeleteItem", returnsItem, func(n int) string {
		return fmt.Sprintf(`{%s,"ReturnValues":"ALL_OLD","Key":{"pk":{"S":"deleted-%d"}}}`, inTable, n)
	}},
	{"BatchWriteItem", someProcessed, listOf(`{"RequestItems":{"`+table+`":[%s]}}`, batchItems, `{"PutRequest":{"Item":%s}}`, largestItem)},
	{"TransactWriteItems", anyResponse, listOf(`{"TransactItems":[%s]}`, 10, `{"Put":{`+inTable+`,"Item":%s}}`, largestItem)},
	{"ExecuteStatement-update", returnsItem, func(n int) string { return updateStatement(" RETURNING ALL OLD *")(n/2 + n%2*largestItems) }},
	{"BatchExecuteStatement-update", someExecuted, listOf(`{"Statements":[%s]}`, batchItems, `%s`, updateStatement(""))},
	{"ExecuteTransaction-update", anyResponse, listOf(`{"TransactStatements":[%s]}`, 10, `%s`, updateStatement(""))},
}

// listOf returns bodies that have a list of count elements, for consecutive items.
func listOf(format string, count int, elementFormat string, element func(i int) string) func(int) string {
	return func(n int) string {
		elements := make([]string, count)
		for i := range elements {
			elements[i] = fmt.Sprintf(elementFormat, element(n*count+i))
		}
		return fmt.Sprintf(format, strings.Join(elements, ","))
	}
}

var largestPadding = sync.OnceValue(func() string { return randomBinary(largestValue) })

func largestBinary(i int) string { return fmt.Sprintf(`{"B":"%08d%s"}`, i, largestPadding()[8:]) }
func largestKey(i int) string    { return fmt.Sprintf(`{"pk":{"S":"%d"}}`, i%largestItems) }

// largestItem has the key of largestKey, and another value for every i.
func largestItem(i int) string { return largestItemAt(strconv.Itoa(i%largestItems), i) }

func largestItemAt(key string, i int) string {
	return fmt.Sprintf(`{"pk":{"S":%q},"g":{"S":"g"},"v":%s}`, key, largestBinary(i))
}

// listItem has 400 KiB of two-byte list elements, so its JSON is seven times as large.
func listItem(i int) string {
	return fmt.Sprintf(`{"pk":{"S":"list"},"v":{"L":[%s{"N":"%d"}]}}`, strings.Repeat(`{"NULL":true},`, largestValue/2), i)
}

func putReturningOld(item string) string {
	return `{` + inTable + `,"ReturnValues":"ALL_OLD","Item":` + item + `}`
}

func updateReturningNew(i int, expression, value string) string {
	return fmt.Sprintf(`{%s,"ReturnValues":"ALL_NEW","Key":%s,"UpdateExpression":%q,"ExpressionAttributeValues":{":v":%s}}`, inTable, largestKey(i), expression, value)
}

func selectStatement(i int) string {
	return fmt.Sprintf(`{"Statement":"SELECT * FROM %s WHERE pk = '%d'"}`, table, i%largestItems)
}

func updateStatement(returning string) func(int) string {
	return func(i int) string {
		return fmt.Sprintf(`{"Statement":"UPDATE %s SET v = ? WHERE pk = '%d'%s","Parameters":[%s]}`, table, i%largestItems, returning, largestBinary(i))
	}
}
