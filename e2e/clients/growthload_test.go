package clients

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

const (
	growingTable = "growing"
	growingIndex = "by-weekday"
	// keysPerWriter is prime, so that a writer's deletes and reads reach all of its keys.
	keysPerWriter = 61
)

// defaultClient returns a client of one node with the SDK's own retries and timeouts.
func defaultClient(n *local.Node) *dynamodb.Client {
	return harness.DefaultClient(n.Region, n.Endpoint())
}

// ledger records the acknowledged writes to growingTable. Each key has one writer.
type ledger struct {
	mu      sync.Mutex
	items   map[string]string   // as sdk.Text, by key
	changes map[string][]string // the stream's records, by key
}

func newLedger() *ledger {
	return &ledger{items: map[string]string{}, changes: map[string][]string{}}
}

func itemText(it map[string]types.AttributeValue) string {
	if len(it) == 0 {
		return ""
	}
	return sdk.Text(&types.AttributeValueMemberM{Value: it})
}

func idKey(id string) map[string]types.AttributeValue {
	return map[string]types.AttributeValue{"id": &types.AttributeValueMemberS{Value: id}}
}

// record notes a put, or a delete if text is empty.
func (l *ledger) record(id, text string, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, existed := l.items[id]
	switch {
	case text == "" && existed:
		l.changes[id] = append(l.changes[id], "REMOVE")
		delete(l.items, id)
	case text != "" && existed:
		l.changes[id] = append(l.changes[id], fmt.Sprint("MODIFY ", n))
		l.items[id] = text
	case text != "":
		l.changes[id] = append(l.changes[id], fmt.Sprint("INSERT ", n))
		l.items[id] = text
	}
}

func (l *ledger) snapshot() map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.items)
}

func (l *ledger) put(ctx context.Context, c *dynamodb.Client, id string, n int) error {
	it := idKey(id)
	it["n"], it["weekday"] = number(n), number(n%7)
	it["padding"] = &types.AttributeValueMemberS{Value: strings.Repeat("x", 100)}
	if _, err := c.PutItem(ctx, &dynamodb.PutItemInput{TableName: aws.String(growingTable), Item: it}); err != nil {
		return err
	}
	l.record(id, itemText(it), n)
	return nil
}

func (l *ledger) delete(ctx context.Context, c *dynamodb.Client, id string) error {
	if _, err := c.DeleteItem(ctx, &dynamodb.DeleteItemInput{TableName: aws.String(growingTable), Key: idKey(id)}); err != nil {
		return err
	}
	l.record(id, "", 0)
	return nil
}

// read checks a consistent read of a key that nobody is writing, and queries the index.
func (l *ledger) read(ctx context.Context, c *dynamodb.Client, id string) error {
	out, err := c.GetItem(ctx, &dynamodb.GetItemInput{TableName: aws.String(growingTable), Key: idKey(id), ConsistentRead: aws.Bool(true)})
	if err != nil {
		return err
	}
	l.mu.Lock()
	want := l.items[id]
	l.mu.Unlock()
	if got := itemText(out.Item); got != want {
		return fmt.Errorf("read %q, want %q", got, want)
	}
	_, err = c.Query(ctx, &dynamodb.QueryInput{
		TableName: aws.String(growingTable), IndexName: aws.String(growingIndex), Limit: aws.Int32(5),
		KeyConditionExpression:    aws.String("weekday = :c"),
		ExpressionAttributeValues: map[string]types.AttributeValue{":c": number(0)},
	})
	return err
}

// writer sends the requests of one node. It can be stopped and started again.
type writer struct {
	node *local.Node
	// insertOnly is for another region, whose changes of one key may be merged on their way.
	insertOnly bool
	steps      int
}

func (w *writer) step(ctx context.Context, c *dynamodb.Client, l *ledger) error {
	w.steps++
	if w.insertOnly {
		return l.put(ctx, c, fmt.Sprintf("%s/%d", w.node.Name(), w.steps), w.steps)
	}
	id := fmt.Sprintf("%s/%d", w.node.Name(), w.steps%keysPerWriter)
	switch w.steps % 10 {
	case 0:
		return l.delete(ctx, c, id)
	case 5:
		return l.read(ctx, c, id)
	}
	return l.put(ctx, c, id, w.steps)
}

// during runs writers while action runs. It lets the requests in flight finish, so the ledger is exact
// afterwards. Any error that the SDK returns fails it.
func (l *ledger) during(ctx context.Context, writers []*writer, action func(context.Context) error) error {
	group, ctx := errgroup.WithContext(ctx)
	done := make(chan struct{})
	for _, w := range writers {
		group.Go(func() error { return w.run(ctx, l, done) })
	}
	group.Go(func() error {
		defer close(done)
		return action(ctx)
	})
	return group.Wait()
}

// run sends requests until done is closed, and at least one for each key.
func (w *writer) run(ctx context.Context, l *ledger, done <-chan struct{}) error {
	c := defaultClient(w.node)
	// The pause leaves CPU for the nodes, and bounds what KCL has to read.
	pause := time.NewTicker(25 * time.Millisecond)
	defer pause.Stop()
	for sent := 1; ; sent++ {
		if err := w.step(ctx, c, l); err != nil {
			return fmt.Errorf("request %d to %s: %w", w.steps, w.node.Name(), err)
		}
		select {
		case <-done:
			if sent >= keysPerWriter {
				return nil
			}
		case <-pause.C:
		}
	}
}
