package conformance

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
)

// Endpoint is where requests go. It is safe for concurrent use.
type Endpoint struct{ dynamo.Endpoint }

// Call calls an operation of DynamoDB or its Streams and returns the status and the body.
func (e *Endpoint) Call(ctx context.Context, operation, body string) (int, []byte, error) {
	api := "DynamoDB_20120810."
	if slices.Contains(streamOperations, operation) {
		api = "DynamoDBStreams_20120810."
	}
	return e.Endpoint.Call(ctx, api+operation, body)
}

// Create makes a table, empty, and waits until it can be used.
func (e *Endpoint) Create(ctx context.Context, t Table) error {
	if err := e.Drop(ctx, t); err != nil {
		return err
	}
	status, body, err := e.Call(ctx, "CreateTable", t.create())
	if err != nil || status != http.StatusOK {
		return errors.Join(err, fmt.Errorf("create %s: %d %s", t.Name, status, body))
	}
	return e.await(ctx, t, "ACTIVE")
}

// create is the request that creates a table.
func (t *Table) create() string {
	var attributes []string
	schema := func(keys []Key) string {
		var elements []string
		for i, k := range keys {
			attribute := fmt.Sprintf(`{"AttributeName":%q,"AttributeType":%q}`, k.Name, k.Type)
			if !slices.Contains(attributes, attribute) {
				attributes = append(attributes, attribute)
			}
			elements = append(elements, fmt.Sprintf(`{"AttributeName":%q,"KeyType":%q}`, k.Name, []string{"HASH", "RANGE"}[i]))
		}
		return `"KeySchema":[` + strings.Join(elements, ",") + `]`
	}
	rest := schema(t.Keys)
	for _, local := range []bool{false, true} {
		var indexes []string
		for _, x := range t.Indexes {
			if x.Local != local {
				continue
			}
			projection := fmt.Sprintf(`{"ProjectionType":%q}`, x.Projection)
			if x.Projection != "ALL" && x.Projection != "KEYS_ONLY" {
				projection = `{"ProjectionType":"INCLUDE","NonKeyAttributes":["` + strings.ReplaceAll(x.Projection, ",", `","`) + `"]}`
			}
			indexes = append(indexes, fmt.Sprintf(`{"IndexName":%q,"Projection":%s,%s}`, x.Name, projection, schema(x.Keys)))
		}
		if indexes != nil {
			rest += `,"` + map[bool]string{false: "Global", true: "Local"}[local] + `SecondaryIndexes":[` + strings.Join(indexes, ",") + `]`
		}
	}
	if t.Stream != "" {
		rest += fmt.Sprintf(`,"StreamSpecification":{"StreamEnabled":true,"StreamViewType":%q}`, t.Stream)
	}
	return fmt.Sprintf(`{"TableName":%q,"BillingMode":"PAY_PER_REQUEST",%s,"AttributeDefinitions":[%s]}`, t.Name, rest, strings.Join(attributes, ","))
}

// Drop removes a table, if it is there, and waits until it is not.
func (e *Endpoint) Drop(ctx context.Context, t Table) error {
	status, body, err := e.Call(ctx, "DeleteTable", fmt.Sprintf(`{"TableName":%q}`, t.Name))
	if err != nil {
		return err
	}
	if status != http.StatusOK {
		if bytes.Contains(body, []byte("ResourceNotFoundException")) {
			return nil
		}
		return fmt.Errorf("drop %s: %d %s", t.Name, status, body)
	}
	return e.await(ctx, t, "")
}

// await waits until a table has a status, the empty one when it is not there.
func (e *Endpoint) await(ctx context.Context, t Table, want string) error {
	for {
		status, body, err := e.Call(ctx, "DescribeTable", fmt.Sprintf(`{"TableName":%q}`, t.Name))
		if err != nil {
			return err
		}
		var d struct{ Table struct{ TableStatus string } }
		if err := json.Unmarshal(body, &d); err != nil {
			return err
		}
		if d.Table.TableStatus == want && (want != "" || status != http.StatusOK) {
			return nil
		}
		if !loop.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("table %s is %q: %w", t.Name, d.Table.TableStatus, ctx.Err())
		}
	}
}
