package items_test

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/roundtabledb/roundtable/region/dynamodb/admission"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

// underPressure adds an admission controller, and returns it with the table's ID.
func (c *crowded) underPressure(p admission.Pressure) (*admission.Controller, string) {
	table, _ := c.store.Table("crowd")
	items := items.New(c.store, validate.Home{})
	items.Admission = admission.New(admission.Options{
		CPUs:         1,
		Busy:         func(time.Duration) bool { return true },
		Pressure:     func([]string) map[string]admission.Pressure { return map[string]admission.Pressure{table.ID: p} },
		Disconnected: func(context.Context) bool { return false },
	})
	go items.Admission.Run(c.Context())
	all := targets(c.store)
	maps.Copy(all, items.Operations().Targets())
	c.handler = awsjson.NewHandler(awsjson.Options{Targets: all, Region: apitest.Region, Shares: c.shares})
	c.call("Scan", `{"TableName":"crowd","Limit":3}`) // starts the sampling
	time.Sleep(time.Second)
	return items.Admission, table.ID
}

func TestRejectedWritesChangeNothing(t *testing.T) {
	const (
		key    = `{"pk":{"S":"new"},"sk":{"N":"1"}}`
		put    = `{"Item":` + key + `,"TableName":"crowd"}`
		get    = `{"TableName":"crowd","Key":` + key + `}`
		insert = `{"Statement":"INSERT INTO crowd VALUE {'pk':'new','sk':1}"}`
	)
	synctest.Test(t, func(t *testing.T) {
		c := newCrowded(t)
		controller, id := c.underPressure(admission.Pressure{Debt: 1})
		rejected := func(operation, body string) {
			_, text := apitest.Call(t, c.handler, operation, body)
			if !strings.Contains(text, "#ThrottlingException") || !strings.Contains(text, "storage") {
				t.Errorf("%s: %s", operation, text)
			}
		}
		huge := admission.Work{Table: id, Writes: 1e6, Grows: true}
		_, _ = controller.Admit(t.Context(), huge)
		rejected("PutItem", put)
		rejected("UpdateItem", get)
		rejected("BatchWriteItem", `{"RequestItems":{"crowd":[{"PutRequest":{"Item":`+key+`}}]}}`)
		rejected("TransactWriteItems", `{"TransactItems":[{"Put":`+put+`}]}`)
		_, text := apitest.Call(t, c.handler, "TransactWriteItems", `{"ClientRequestToken":"t","TransactItems":[{"Put":`+put+`}]}`)
		if !strings.Contains(text, "#ThrottlingException") || !strings.Contains(text, "an earlier request with it may take effect") {
			t.Errorf("a transaction with a token: %s", text)
		}
		rejected("ExecuteStatement", insert)
		rejected("BatchExecuteStatement", `{"Statements":[`+insert+`]}`)
		rejected("ExecuteTransaction", `{"TransactStatements":[`+insert+`]}`)

		if status, text := apitest.Call(t, c.handler, "GetItem", get); status != http.StatusOK || text != "{}" {
			t.Errorf("GetItem: %d %s", status, text)
		}
		c.call("DeleteItem", get)
	})
}

func TestAdmissionIsTraced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowded(t)
		controller, id := c.underPressure(admission.Pressure{Debt: 1})
		_, _ = controller.Admit(t.Context(), admission.Work{Table: id, Writes: 1e6, Grows: true})
		spans := tracetest.NewSpanRecorder()
		tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("")
		began := time.Now()
		apitest.Call(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			ctx, _ := tracer.Start(r.Context(), "request")
			c.handler.ServeHTTP(w, r.WithContext(ctx))
		}), "PutItem", `{"TableName":"crowd","Item":{"pk":{"S":"new"},"sk":{"N":"1"}}}`)
		got := spans.Ended()
		if len(got) != 1 || got[0].Name() != "admission" {
			t.Fatalf("got the spans %v", got)
		}
		if status, took := got[0].Status(), got[0].EndTime().Sub(got[0].StartTime()); status.Description != "storage_overloaded" || took != time.Since(began) {
			t.Errorf("a rejection after %v has the status %v and took %v", time.Since(began), status, took)
		}
	})
}

func TestPacedPagesAreWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowded(t)
		controller, id := c.underPressure(admission.Pressure{Shared: true})
		began := time.Now()
		got := fmt.Sprint(c.pages("Scan", `,"Limit":25`, 0, 1))
		if took := time.Since(began); got != "[25 25 10]" || took == 0 || took > 100*time.Millisecond {
			t.Errorf("Scan: pages of %s items in %v", got, took)
		}
		other, _ := controller.BeginScan(t.Context(), id, new(admission.Ticket))
		time.AfterFunc(50*time.Millisecond, other.End)
		const reverse = `,"KeyConditionExpression":"pk = :p","ExpressionAttributeValues":{":p":{"S":"p"}},"ScanIndexForward":false`
		if got := fmt.Sprint(c.pages("Query", reverse, crowd-1, -1)); got != "[27 27 6]" || time.Since(began) < 50*time.Millisecond {
			t.Errorf("Query: pages of %s items after %v", got, time.Since(began))
		}
	})
}
