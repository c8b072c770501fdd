package items_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
)

// exhaustMemory reserves the response pool until release is called.
func (c *crowded) exhaustMemory() (release func()) {
	var all []*fairshare.Use
	for full := false; !full; {
		u := new(fairshare.Use)
		u.Begin(c.shares)
		all, full = append(all, u), !u.Account().TryReserve(fairshare.SmallRead+1)
	}
	return func() {
		for _, u := range all {
			u.End()
		}
	}
}

func TestOperationsReserveMemory(t *testing.T) {
	const (
		key    = `{"pk":{"S":"large"},"sk":{"N":"0"}}`
		target = `"TableName":"crowd","Key":` + key
		add    = target + `,"UpdateExpression":"ADD n :one","ExpressionAttributeValues":{":one":{"N":"1"}}`
		read   = `{"Statement":"SELECT * FROM crowd WHERE pk = 'large' AND sk = 0"}`
		write  = `{"Statement":"UPDATE crowd SET n = n + 1 WHERE pk = 'large' AND sk = 0"}`
	)
	requests := [][2]string{
		{"GetItem", `{` + target + `}`},
		{"BatchGetItem", `{"RequestItems":{"crowd":{"Keys":[` + key + `]}}}`},
		{"TransactGetItems", `{"TransactItems":[{"Get":{` + target + `}}]}`},
		{"Query", `{"TableName":"crowd","KeyConditionExpression":"pk = :p","ExpressionAttributeValues":{":p":{"S":"large"}}}`},
		{"ExecuteStatement", read},
		{"BatchExecuteStatement", `{"Statements":[` + read + `]}`},
		{"ExecuteTransaction", `{"TransactStatements":[` + read + `]}`},
		{"UpdateItem", `{` + add + `,"ReturnValues":"ALL_NEW"}`},
		{"TransactWriteItems", `{"TransactItems":[{"Update":{` + add + `}}]}`},
		{"ExecuteStatement", write},
		{"BatchExecuteStatement", `{"Statements":[` + write + `]}`},
		{"ExecuteTransaction", `{"TransactStatements":[` + write + `]}`},
	}
	synctest.Test(t, func(t *testing.T) {
		c := newCrowded(t)
		c.call("PutItem", `{"TableName":"crowd","Item":{"pk":{"S":"large"},"sk":{"N":"0"},"x":{"S":"`+strings.Repeat("x", 300_000)+`"}}}`)
		for _, r := range requests {
			release := c.exhaustMemory()
			if _, text := apitest.Call(t, c.handler, r[0], r[1]); !strings.Contains(text, "#ThrottlingException") {
				t.Errorf("%s without memory: %.100s", r, text)
			}
			time.AfterFunc(time.Second, release)
			if status, text := apitest.Call(t, c.handler, r[0], r[1]); status != 200 || strings.Contains(text, `"Error"`) {
				t.Errorf("%s after waiting: %.100s", r, text)
			}
			time.Sleep(2 * time.Second)
			if s := c.shares.Stats(); s.Reserved != 0 {
				t.Errorf("%s left %+v", r, s)
			}
		}
		if _, text := apitest.Call(t, c.handler, "GetItem", `{`+target+`,"ProjectionExpression":"n"}`); !strings.Contains(text, `"5"`) {
			t.Errorf("after five accepted and five refused increments: %s", text)
		}
	})
}

func TestPageTakesItsSlotBeforeItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowded(t)
		var other fairshare.Use
		other.Begin(c.shares)
		if err := other.AcquireSlot(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Second, func() {
			defer other.End()
			if s := c.shares.Stats(); s.Reserved > 1<<20 {
				t.Errorf("while waiting for a slot: %+v", s)
			}
			// The page must wait for this memory, and read its first part again.
			if err := other.Read(t.Context(), 16<<20); err != nil {
				t.Error(err)
			}
			other.Yield()
			time.Sleep(time.Second)
		})
		if got := c.pages("Scan", ``, 0, 1); !slices.Equal(got, []int{27, 27, 6}) {
			t.Errorf("pages of %v items", got)
		}
	})
}

// Those who have a slot may be waiting for memory, so a request that waits for one must hold none.
func TestRequestsWaitForASlotWithoutMemory(t *testing.T) {
	var keys []string
	for i := range crowd {
		keys = append(keys, fmt.Sprintf(`{"pk":{"S":"p"},"sk":{"N":"%d"}}`, i))
	}
	synctest.Test(t, func(t *testing.T) {
		c := newCrowded(t)
		for operation, body := range map[string]string{
			"Scan":         `{"TableName":"crowd"}`,
			"BatchGetItem": `{"RequestItems":{"crowd":{"Keys":[` + strings.Join(keys, ",") + `]}}}`,
		} {
			var other fairshare.Use
			other.Begin(c.shares)
			if !other.TryAcquireSlot() {
				t.Fatal("the slot is taken")
			}
			time.AfterFunc(time.Second, func() {
				defer other.End()
				if s := c.shares.Stats(); s.Reserved != 0 {
					t.Errorf("while %s waits for a slot: %+v", operation, s)
				}
			})
			start := time.Now()
			a := c.call(operation, body)
			if n := len(a.Items) + len(a.Responses["crowd"]); n < 27 || time.Since(start) != time.Second {
				t.Errorf("%s returned %d items after %v", operation, n, time.Since(start))
			}
		}
	})
}
