package destinations

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
)

const (
	// Every transfer changes all accounts, so it spans partitions, and a part of one shows in SQL.
	ledgerAccounts = 8
	openingBalance = 1000

	transferInterval = 600 * time.Millisecond
	orderInterval    = 400 * time.Millisecond
	// agingOrders wait about 20 s for their deletion, so that the warehouse has a row to delete.
	agingOrders = 12
)

// sleep reports whether d passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// ledgerWriters are one client that moves money between accounts, and one that puts, updates and
// deletes orders. Each write is conditional on the item's previous version and is repeated until its
// outcome is known, so the history of every item is exact.
type ledgerWriters struct {
	t                 *testing.T
	client            *dynamodb.Client
	stop              context.CancelFunc
	running           sync.WaitGroup
	transfers, orders atomic.Int64
	aging             []string // owned by the client of orders

	mu      sync.Mutex
	changes map[string][]string // by key, such as "MODIFY 2"
}

// startLedgerWriters needs a client that does not retry.
func startLedgerWriters(t *testing.T, c *dynamodb.Client) *ledgerWriters {
	ctx, stop := context.WithCancel(t.Context())
	w := &ledgerWriters{t: t, client: c, stop: stop, changes: map[string][]string{}}
	repeat := func(interval time.Duration, done *atomic.Int64, write func(n int)) {
		for n := 1; sleep(ctx, interval); n++ {
			write(n)
			done.Add(1)
		}
	}
	w.running.Go(func() { repeat(transferInterval, &w.transfers, w.transfer) })
	w.running.Go(func() { repeat(orderInterval, &w.orders, w.order) })
	t.Cleanup(w.running.Wait)
	return w
}

// awaitProgress waits until each client has begun and completed further writes.
func (w *ledgerWriters) awaitProgress() {
	w.t.Helper()
	transfers, orders := w.transfers.Load(), w.orders.Load()
	await(w.t, "writes", func(context.Context) (bool, error) {
		return w.transfers.Load() > transfers+1 && w.orders.Load() > orders+1, nil
	})
}

// finish completes the writes in progress, and returns the changes of each item.
func (w *ledgerWriters) finish() map[string][]string {
	w.stop()
	w.running.Wait()
	return w.changes
}

func (w *ledgerWriters) transfer(n int) {
	var items []types.TransactWriteItem
	var keys []string
	for i := range ledgerAccounts {
		key := fmt.Sprint("account", i)
		put := &types.Put{TableName: aws.String(ledgerTable), Item: ledgerItem(key, n)}
		put.Item["balance"] = numberValue(openingBalance + n*(2*i-ledgerAccounts+1)) // the factors add up to 0
		put.ConditionExpression, put.ExpressionAttributeValues = follows(n)
		items, keys = append(items, types.TransactWriteItem{Put: put}), append(keys, key)
	}
	change := fmt.Sprint("MODIFY ", n)
	if n == 1 {
		change = "INSERT 1"
	}
	w.write(change, keys, func(ctx context.Context) error {
		_, err := w.client.TransactWriteItems(ctx, &dynamodb.TransactWriteItemsInput{TransactItems: items})
		return err
	})
}

func (w *ledgerWriters) order(n int) {
	table, name := aws.String(ledgerTable), fmt.Sprint("order", n)
	attempts := w.write("INSERT 1", []string{name}, func(ctx context.Context) error {
		in := &dynamodb.PutItemInput{TableName: table, Item: ledgerItem(name, 1)}
		in.ConditionExpression, in.ExpressionAttributeValues = follows(1)
		_, err := w.client.PutItem(ctx, in)
		return err
	})
	w.write("MODIFY 2", []string{name}, func(ctx context.Context) error {
		in := &dynamodb.UpdateItemInput{TableName: table, Key: ledgerKey(name), UpdateExpression: aws.String("SET version = version + :previous")}
		in.ConditionExpression, in.ExpressionAttributeValues = follows(2)
		_, err := w.client.UpdateItem(ctx, in)
		return err
	})
	switch {
	case attempts > 1: // an attempt may still be on its way, and would recreate the item after a delete
	case n%4 == 0:
		w.delete(name)
	case n%4 == 1:
		if w.aging = append(w.aging, name); len(w.aging) > agingOrders {
			w.delete(w.aging[0])
			w.aging = w.aging[1:]
		}
	}
}

func (w *ledgerWriters) delete(key string) {
	w.write("REMOVE", []string{key}, func(ctx context.Context) error {
		_, err := w.client.DeleteItem(ctx, &dynamodb.DeleteItemInput{TableName: aws.String(ledgerTable), Key: ledgerKey(key)})
		return err
	})
}

// write repeats a request until it has taken effect, and records the change for its keys.
func (w *ledgerWriters) write(change string, keys []string, request func(context.Context) error) (attempts int) {
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	for attempts = 1; ; attempts++ {
		err := request(ctx)
		if err == nil || attempts > 1 && conditionFailed(err) {
			break
		}
		if conditionFailed(err) || !sleep(ctx, 100*time.Millisecond) {
			if w.t.Context().Err() == nil {
				w.t.Errorf("%s of %v: %v", change, keys, err)
			}
			w.stop()
			return attempts
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, key := range keys {
		w.changes[key] = append(w.changes[key], change)
	}
	return attempts
}

func conditionFailed(err error) bool {
	if canceled, ok := errors.AsType[*types.TransactionCanceledException](err); ok {
		return slices.ContainsFunc(canceled.CancellationReasons, func(r types.CancellationReason) bool {
			return aws.ToString(r.Code) == "ConditionalCheckFailed"
		})
	}
	return sdk.Code(err) == "ConditionalCheckFailedException"
}

// follows is the condition for writing a version of an item.
func follows(version int) (*string, map[string]types.AttributeValue) {
	if version == 1 {
		return aws.String("attribute_not_exists(version)"), nil
	}
	return aws.String("version = :previous"), map[string]types.AttributeValue{":previous": numberValue(version - 1)}
}

func ledgerKey(key string) map[string]types.AttributeValue {
	return map[string]types.AttributeValue{sdk.PK: &types.AttributeValueMemberS{Value: key}}
}

func ledgerItem(key string, version int) map[string]types.AttributeValue {
	item := ledgerKey(key)
	item["version"] = numberValue(version)
	return item
}

func numberValue(n int) types.AttributeValue {
	return &types.AttributeValueMemberN{Value: strconv.Itoa(n)}
}

// ledgerReader polls the warehouse until the test ends. It fails the test unless it always finds
// all accounts as one transfer left them, and never an earlier transfer than before.
type ledgerReader struct {
	// transfer is the latest that it has seen.
	transfer atomic.Int64
}

func startLedgerReader(t *testing.T, url string) *ledgerReader {
	r := &ledgerReader{}
	var running sync.WaitGroup
	running.Go(func() {
		for sleep(t.Context(), pollInterval) {
			conn, err := pgconn.Connect(t.Context(), url)
			if err != nil {
				continue // the server is down
			}
			err = r.poll(t.Context(), conn)
			_ = conn.Close(context.Background())
			if err != nil {
				t.Error(err)
				return
			}
		}
	})
	t.Cleanup(running.Wait)
	return r
}

// poll returns nil when the connection is lost.
func (r *ledgerReader) poll(ctx context.Context, conn *pgconn.PgConn) error {
	const query = `SELECT count(*), sum((value->'balance'->>'N')::int), min((value->'version'->>'N')::int), max((value->'version'->>'N')::int)
		FROM ledger WHERE pk LIKE 'account%'`
	for sleep(ctx, pollInterval/2) {
		result := conn.ExecParams(ctx, query, nil, nil, nil, nil).Read()
		if result.Err != nil && (conn.IsClosed() || ctx.Err() != nil) {
			return nil
		} else if result.Err != nil {
			return result.Err
		}
		var row [4]int64
		for i, column := range result.Rows[0] {
			row[i], _ = strconv.ParseInt(string(column), 10, 64) // NULL becomes 0
		}
		count, sum, oldest, newest := row[0], row[1], row[2], row[3]
		if count != ledgerAccounts || sum != ledgerAccounts*openingBalance || oldest != newest || newest < r.transfer.Load() {
			return fmt.Errorf("after transfer %d, SQL shows %d accounts with a sum of %d, from transfers %d to %d", r.transfer.Load(), count, sum, oldest, newest)
		}
		r.transfer.Store(newest)
	}
	return nil
}
