package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
)

// exception is a region's response to a request that it refuses.
type exception struct{ name, message string }

func (x *exception) Error() string { return x.name + ": " + x.message }

// call executes an operation in a region. An error response is an *exception.
func (g *region) call(ctx context.Context, operation, body string, into any) error {
	status, response, err := g.endpoint.Call(ctx, awsjson.TargetPrefix+operation, body)
	if err != nil {
		return fmt.Errorf("%s: %w", g.name, err)
	}
	if status != http.StatusOK {
		var x struct {
			Type    string `json:"__type"`
			Message string `json:"message"`
		}
		if err := json.Unmarshal(response, &x); err != nil || x.Type == "" {
			return fmt.Errorf("%s answers %s with status %d, which is not DynamoDB's", g.name, operation, status)
		}
		return &exception{x.Type[strings.LastIndex(x.Type, "#")+1:], x.Message}
	}
	if into == nil {
		return nil
	}
	return json.Unmarshal(response, into)
}

// object is a request as it goes over the wire.
type object map[string]any

// sendAttempts is how often send tries a request.
const sendAttempts = 10

// send makes a request of the lab's own. Like the AWS SDKs, it retries an InternalServerError, which
// a region returns during an election, for example.
func (g *region) send(ctx context.Context, operation string, request object, into any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	backoff := loop.Backoff{Min: 25 * time.Millisecond, Max: time.Second}
	for attempt := 1; ; attempt++ {
		err := g.call(ctx, operation, string(body), into)
		if x, ok := err.(*exception); !ok || x.name != "InternalServerError" {
			return err
		}
		if attempt == sendAttempts || !backoff.Sleep(ctx) {
			return fmt.Errorf("%s in %s, attempt %d: %w", operation, g.name, attempt, err)
		}
	}
}

func decode(text []byte) (item.Item, error) {
	e, err := awsjson.EncodeItem(text)
	if err != nil {
		return item.Item{}, err
	}
	return e.Decode()
}

// scan reads all items of a table.
func (g *region) scan(ctx context.Context, t *Table) ([]item.Item, error) {
	var items []item.Item
	request := object{"TableName": t.Name, "ConsistentRead": true}
	for {
		var page struct {
			Items            []json.RawMessage
			LastEvaluatedKey json.RawMessage
		}
		if err := g.send(ctx, "Scan", request, &page); err != nil {
			return nil, err
		}
		for _, text := range page.Items {
			it, err := decode(text)
			if err != nil {
				return nil, err
			}
			items = append(items, it)
		}
		if page.LastEvaluatedKey == nil {
			return items, nil
		}
		request["ExclusiveStartKey"] = page.LastEvaluatedKey
	}
}

// itemsOf returns the last observed items of a table in the region.
func (g *region) itemsOf(t *Table) []item.Item {
	var items []item.Item
	for p, s := range g.holds {
		if p.table != t || s.item == nil {
			continue
		}
		if it, err := s.item.Decode(); err == nil { // it was encoded here
			items = append(items, it)
		}
	}
	return items
}

// begin makes the tables with their replicas and first items.
func (r *replay) begin(ctx context.Context) error {
	for _, t := range r.scenario.Tables {
		for _, g := range r.regions {
			if err := g.lacks(ctx, t); err != nil {
				return err
			}
		}
	}
	whole := ctx
	if r.options.Control == nil {
		// A replica that is being created cannot be deleted yet, so ignore cancellation.
		whole = context.WithoutCancel(ctx)
	}
	var making errgroup.Group
	for _, t := range r.scenario.Tables {
		making.Go(func() error {
			if err := r.create(whole, t); err != nil {
				return fmt.Errorf("create table %s: %w", t.Name, err)
			}
			return nil
		})
	}
	if err := making.Wait(); err != nil {
		return err
	}
	before := r.held()
	if err := r.settle(ctx); err != nil {
		return err
	}
	r.agree()
	return r.options.OnStep(&Report{Title: r.scenario.Title, About: r.scenario.About, Regions: r.scenario.Regions, Holds: r.changed(before)})
}

// create makes a table in the first region, then its replicas, and then its items.
func (r *replay) create(ctx context.Context, t *Table) error {
	var schema, attributes, tags []object
	for i, k := range t.keys {
		schema = append(schema, object{"AttributeName": k.name, "KeyType": []string{"HASH", "RANGE"}[i]})
		attributes = append(attributes, object{"AttributeName": k.name, "AttributeType": k.kind})
	}
	first := r.regions[0]
	request := object{"TableName": t.Name, "BillingMode": "PAY_PER_REQUEST", "KeySchema": schema, "AttributeDefinitions": attributes}
	for key, value := range t.tags {
		tags = append(tags, object{"Key": key, "Value": value})
		request["Tags"] = tags
	}
	if err := first.send(ctx, "CreateTable", request, nil); err != nil {
		return err
	}
	t.in = append(t.in, first)
	replicate := r.addReplicas
	if t.strong {
		replicate = r.makeStrong
	}
	if err := replicate(ctx, t); err != nil {
		return err
	}
	if t.expires != "" {
		expiry := object{"Enabled": true, "AttributeName": t.expires}
		if err := first.send(ctx, "UpdateTimeToLive", object{"TableName": t.Name, "TimeToLiveSpecification": expiry}, nil); err != nil {
			return err
		}
	}
	for _, it := range t.items {
		text := json.RawMessage(awsjson.AppendItem(nil, item.Encode(it)))
		if err := first.send(ctx, "PutItem", object{"TableName": t.Name, "Item": text}, nil); err != nil {
			return err
		}
	}
	return nil
}

// addReplicas makes a table global, one region after the other.
func (r *replay) addReplicas(ctx context.Context, t *Table) error {
	first := r.regions[0]
	for i, g := range r.regions {
		if i > 0 {
			if err := g.lacks(ctx, t); err != nil {
				return fmt.Errorf("%w, unless its endpoint is that of another region", err)
			}
			replica := object{"Create": object{"RegionName": g.name}}
			if err := first.send(ctx, "UpdateTable", object{"TableName": t.Name, "ReplicaUpdates": []object{replica}}, nil); err != nil {
				return err
			}
			t.in = append(t.in, g)
		}
		if err := r.awaitTable(ctx, t, i+1); err != nil {
			return err
		}
	}
	return nil
}

// lacks returns an error if the table already exists, because it may hold a user's data.
func (g *region) lacks(ctx context.Context, t *Table) error {
	err := g.send(ctx, "DescribeTable", object{"TableName": t.Name}, nil)
	if x, ok := err.(*exception); ok && x.name == notFound {
		return nil
	}
	if err == nil {
		err = fmt.Errorf("%s has a table %s already", g.name, t.Name)
	}
	return err
}

// awaitTable waits until the given number of regions report the table and all its replicas as active.
func (r *replay) awaitTable(ctx context.Context, t *Table, regions int) error {
	return until(ctx, "the table to be ACTIVE", func(ctx context.Context) (bool, error) {
		for i, g := range r.regions[:regions] {
			var d struct {
				Table struct {
					TableStatus string
					Replicas    []struct{ ReplicaStatus string }
				}
			}
			err := g.send(ctx, "DescribeTable", object{"TableName": t.Name}, &d)
			if x, ok := err.(*exception); ok && i > 0 && x.name == notFound {
				return false, nil // it is being created
			}
			if err != nil {
				return false, err
			}
			if d.Table.TableStatus != "ACTIVE" || len(d.Table.Replicas) < regions-1 {
				return false, nil
			}
			for _, replica := range d.Table.Replicas {
				if replica.ReplicaStatus != "ACTIVE" {
					return false, nil
				}
			}
		}
		return true, nil
	})
}

const notFound = "ResourceNotFoundException"

// dropTables drops what the scenario has made, the replicas first.
func (r *replay) dropTables(ctx context.Context) error {
	var errs []error
	for _, t := range r.scenario.Tables {
		for _, g := range slices.Backward(t.in) {
			if err := g.drop(ctx, t); err != nil {
				errs = append(errs, fmt.Errorf("failed to delete table %s, delete it manually: %w", t.Name, err))
			}
		}
	}
	return errors.Join(errs...)
}

func (g *region) drop(ctx context.Context, t *Table) error {
	return until(ctx, "table "+t.Name+" of "+g.name+" to be dropped", func(ctx context.Context) (bool, error) {
		err := g.send(ctx, "DeleteTable", object{"TableName": t.Name}, nil)
		x, refused := err.(*exception)
		switch {
		case refused && x.name == notFound:
			return true, nil
		case refused && x.name == "ResourceInUseException":
			return false, nil // it is being changed, or dropped
		}
		return false, err
	})
}
