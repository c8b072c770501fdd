package sdk

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// Bank is a workload in which clients transfer money between accounts in several tables, using transactions. The
// total must not change, whatever the outcome of a transfer.
type Bank struct {
	client *dynamodb.Client
	tables []string
	moved  atomic.Int64

	stop    context.CancelFunc
	running sync.WaitGroup
	mu      sync.Mutex
	wrong   error
}

const accounts, deposit = 12, 100

// StartBank opens the accounts, and has clients work until Stop.
func StartBank(ctx context.Context, client *dynamodb.Client, clients int, tables ...string) (*Bank, error) {
	b := &Bank{client: client, tables: tables}
	for i := range accounts {
		if err := b.transfer(ctx, []int{i}, []int{deposit}); err != nil {
			return nil, err
		}
	}
	ctx, b.stop = context.WithCancel(ctx)
	for i := range clients {
		b.running.Go(func() { b.work(ctx, rand.New(rand.NewPCG(uint64(i), 0))) })
	}
	return b, nil
}

func (b *Bank) work(ctx context.Context, random *rand.Rand) {
	for ctx.Err() == nil {
		n, both := 1+random.IntN(20), random.Perm(accounts)[:2]
		if b.transfer(ctx, both, []int{-n, n}) == nil {
			b.moved.Add(1)
		} else {
			loop.Sleep(ctx, errorPause)
		}
		b.note(b.Check(ctx))
	}
}

// note records an error that violates the invariant. Unavailability does not.
func (b *Bank) note(err error) {
	if violation := (*check.Violation)(nil); errors.As(err, &violation) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.wrong = err
	}
}

func (b *Bank) account(i int) (*string, map[string]types.AttributeValue) {
	return aws.String(b.tables[i%len(b.tables)]), map[string]types.AttributeValue{PK: &types.AttributeValueMemberS{Value: fmt.Sprint("account ", i)}}
}

// transfer moves money between accounts, on condition that no account is overdrawn.
func (b *Bank) transfer(ctx context.Context, to, amounts []int) error {
	in := new(dynamodb.TransactWriteItemsInput)
	for n, i := range to {
		table, key := b.account(i)
		u := &types.Update{TableName: table, Key: key, UpdateExpression: aws.String("ADD cents :by")}
		u.ExpressionAttributeValues = map[string]types.AttributeValue{":by": &types.AttributeValueMemberN{Value: strconv.Itoa(amounts[n])}}
		if amounts[n] < 0 {
			u.ConditionExpression = aws.String("cents >= :least")
			u.ExpressionAttributeValues[":least"] = &types.AttributeValueMemberN{Value: strconv.Itoa(-amounts[n])}
		}
		in.TransactItems = append(in.TransactItems, types.TransactWriteItem{Update: u})
	}
	_, err := b.client.TransactWriteItems(ctx, in)
	return err
}

// Check sums the balances of all accounts, from a consistent snapshot.
func (b *Bank) Check(ctx context.Context) error {
	in := new(dynamodb.TransactGetItemsInput)
	for i := range accounts {
		table, key := b.account(i)
		in.TransactItems = append(in.TransactItems, types.TransactGetItem{Get: &types.Get{TableName: table, Key: key}})
	}
	out, err := b.client.TransactGetItems(ctx, in)
	if err != nil {
		return err
	}
	total := 0
	for _, r := range out.Responses {
		cents, _ := r.Item["cents"].(*types.AttributeValueMemberN)
		if cents == nil {
			return &check.Violation{Promise: "no account is lost", Detail: fmt.Sprint(r.Item)}
		}
		n, err := strconv.Atoi(cents.Value)
		if err != nil {
			return err
		}
		total += n
	}
	if total != accounts*deposit {
		return &check.Violation{Promise: "transactions are done whole", Detail: fmt.Sprintf("the accounts hold %d, not %d", total, accounts*deposit)}
	}
	return nil
}

// Moved is how many transfers were acknowledged.
func (b *Bank) Moved() int { return int(b.moved.Load()) }

// Stop stops the clients, and returns the violations that they observed.
func (b *Bank) Stop() error {
	b.stop()
	b.running.Wait()
	return b.wrong
}
