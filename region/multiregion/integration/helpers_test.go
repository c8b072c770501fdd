// Package integration tests evacuation, replication watermarks, outage reports, the global endpoint and inherited tags
// on deployments of several regions.
package integration

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// call checks the status of a request to the operations port, and returns the body.
func call(t *testing.T, d *processtest.Deployment, at, request string, status int) string {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, d.At(at).OperationsURL+path, nil)
	must.Succeed(t, err)
	req.Host = "localhost"
	res, err := d.HTTP.Do(req)
	must.Succeed(t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	must.Succeed(t, err)
	if res.StatusCode != status {
		t.Fatalf("%s at %s: got %d %s, want %d", request, at, res.StatusCode, body, status)
	}
	return string(body)
}

func contains(t *testing.T, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Fatalf("got %q, want %q in it", text, want)
	}
}

func key(k string) processtest.Item { return processtest.Item{"pk": processtest.S(k)} }

func put(t *testing.T, n *processtest.Node, table, k string) error {
	_, err := n.Client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: &table, Item: key(k)})
	return err
}

// transact puts eight items, so that it spans partitions.
func transact(t *testing.T, n *processtest.Node, token string) error {
	in := &dynamodb.TransactWriteItemsInput{ClientRequestToken: &token}
	for i := range 8 {
		in.TransactItems = append(in.TransactItems, types.TransactWriteItem{Put: &types.Put{TableName: new("orders"), Item: key(fmt.Sprint(token, i))}})
	}
	_, err := n.Client.TransactWriteItems(t.Context(), in)
	return err
}

// global creates the table orders in eu, and waits until it is replicated.
func global(t *testing.T, d *processtest.Deployment, regions ...string) {
	d.At("eu").CreateTable("orders")
	d.At("eu").AddReplicas("orders", regions...)
	call(t, d, "eu", "POST /replication/orders/wait", 200)
	time.Sleep(3 * time.Second)
}

func cut(d *processtest.Deployment, a, b string) {
	for _, x := range d.NodesOf(a) {
		for _, y := range d.NodesOf(b) {
			d.Net.Cut(x, y)
		}
	}
}

// watermark returns that of orders from eu.
func watermark(t *testing.T, d *processtest.Deployment, at string) status.Watermark {
	t.Helper()
	var all []status.Watermark
	must.Succeed(t, json.Unmarshal([]byte(call(t, d, at, "GET /watermarks?table=orders", 200)), &all))
	return all[slices.IndexFunc(all, func(w status.Watermark) bool { return w.Source == "eu" })]
}
