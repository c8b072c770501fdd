package items_test

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/admission"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service/usage"
)

// throttledCount counts the throttled requests of the table crowd.
type throttledCount struct{ reads, writes atomic.Int32 }

func (*throttledCount) WantsKeys(*catalog.Table) bool { return false }

func (c *throttledCount) Observe(r *usage.Request) {
	if r.Outcome != usage.Throttled || r.Accesses[0].Table.Name != "crowd" {
		return
	}
	if r.Accesses[0].Write {
		c.writes.Add(1)
	} else {
		c.reads.Add(1)
	}
}

// shedClient is that of apitest.Call, with the key of the table's overload.
var shedClient = admission.Client{Address: "192.0.2.1", AccessKey: "impatient"}

// shedding fills the table's queue with the requests of a client that has timed out. It returns what the next requests sign with.
func (c *crowded) shedding(observer usage.Observer) (accessKey *string) {
	table, _ := c.store.Table("crowd")
	type goneKey struct{}
	api := items.New(c.store, validate.Home{})
	api.Observers = usage.Observers{observer}
	api.CachedTable = func(name string) *catalog.Table { t, _ := c.store.Table(name); return t }
	api.Admission = admission.New(admission.Options{
		CPUs:         1,
		Busy:         func(time.Duration) bool { return true },
		Pressure:     func([]string) map[string]admission.Pressure { return nil },
		Disconnected: func(ctx context.Context) bool { return ctx.Value(goneKey{}) != nil },
		Connected:    func(context.Context) time.Time { return time.Now() },
	})
	go api.Admission.Run(c.Context())
	accessKey = new(shedClient.AccessKey)
	c.handler = awsjson.NewHandler(awsjson.Options{
		Targets: api.WithShedding(api.Operations().Targets()), Region: apitest.Region, Shares: c.shares,
		Authenticate: func(*http.Request, []byte) (*policy.Principal, error) {
			if *accessKey == "" {
				return &policy.Principal{Key: shedClient.AccessKey}, awsjson.NewException("InvalidSignatureException", "")
			}
			return &policy.Principal{Key: *accessKey}, nil
		},
	})
	admit := func(ctx context.Context, n int) {
		for range n {
			go func() { _, _ = api.Admission.Admit(ctx, admission.Work{Table: table.ID, Client: shedClient, Reads: 1, Sheddable: true}) }()
		}
	}
	admit(c.Context(), 1000)
	time.Sleep(400 * time.Millisecond)
	for range 37 {
		admit(context.WithValue(c.Context(), goneKey{}, true), 100)
		time.Sleep(100 * time.Millisecond)
	}
	admit(c.Context(), 200)
	synctest.Wait()
	return accessKey
}

func TestShedRequests(t *testing.T) {
	const key = `{"pk":{"S":"new"},"sk":{"N":"1"}}`
	synctest.Test(t, func(t *testing.T) {
		c, throttled := newCrowded(t), new(throttledCount)
		accessKey := c.shedding(throttled)
		want := func(exception, operation, body string) {
			t.Helper()
			if _, text := apitest.Call(t, c.handler, operation, body); !strings.Contains(text, "#"+exception) {
				t.Errorf("%s %s: got %s, want %s", operation, body, text, exception)
			}
		}
		began := time.Now()
		want("ThrottlingException", "GetItem", `{"TableName":"crowd","Key":`+key+`}`)
		want("ThrottlingException", "Query", "{\n \"TableName\" : \"arn:aws:dynamodb:local:000000000000:table/crowd\"}")
		want("ThrottlingException", "PutItem", `{"Item":{"TableName":{"S":"other"},"pk":{"S":"new"},"sk":{"N":"1"}},"TableName": "crowd"}`)
		want("ThrottlingException", "DeleteItem", `{"ExpressionAttributeNames":{"#n":"TableName"},"TableName":"crowd"}`)
		if reads, writes := throttled.reads.Load(), throttled.writes.Load(); reads != 2 || writes != 2 || time.Since(began) > 0 {
			t.Errorf("%d reads and %d writes count as throttled, after %v", reads, writes, time.Since(began))
		}
		want("ResourceNotFoundException", "PutItem", `{"Item":{"TableName":{"S":"crowd"},"s":{"S":"\"TableName\":\"crowd\""}},"TableName":"other"}`)
		want("SerializationException", "GetItem", `{"TableName":`)

		*accessKey = ""
		want("InvalidSignatureException", "GetItem", `{"TableName":"crowd","Key":`+key+`}`)
		*accessKey = "another"
		want("ValidationException", "GetItem", `{"TableName":"crowd"}`)
		if _, text := apitest.Call(t, c.handler, "GetItem", `{"TableName":"crowd","Key":`+key+`}`); text != "{}" {
			t.Errorf("another key's read of the rejected item: %s", text)
		}
	})
}
