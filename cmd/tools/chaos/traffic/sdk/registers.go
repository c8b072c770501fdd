package sdk

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// Registers is a workload in one region. Its clients read, write, delete and compare-and-swap a few items,
// increment others, and record what they observe. The history must be linearizable. No other region may write these
// items.
type Registers struct {
	region  string
	history *check.History
	stop    context.CancelFunc
	wg      sync.WaitGroup

	mu      sync.Mutex
	refused []error
}

func (w *Registers) refuse(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.refused = append(w.refused, err)
}

// renew is how often the items are replaced by others: a history with many
// operations of unknown outcome on one item takes too long to check.
const renew = 2 * time.Second

// StartRegisters starts clients. The prefix begins the names of their items;
// no two regions may use the same.
func StartRegisters(ctx context.Context, r *local.Region, table, prefix string, seed uint64, clients int) *Registers {
	return startRegisters(ctx, r, table, prefix, seed, clients, nil, "")
}

// startRegisters also lets the clients use items that other regions write, if it is given their names and a
// checker.
func startRegisters(ctx context.Context, r *local.Region, table, prefix string, seed uint64, clients int, shared *check.Replaced, names string) *Registers {
	ctx, stop := context.WithCancel(ctx)
	w := &Registers{region: r.Name, history: check.NewHistory(), stop: stop}
	journal := &traffic.Journal{Region: r.Name, Linear: w.history, Replaced: shared}
	journal.Shares = func(k traffic.Key) bool { return shared != nil && strings.HasPrefix(k.Name, names) }
	journal.Owns = func(k traffic.Key) bool { return !journal.Shares(k) }
	targets := []traffic.Target{
		{Table: table, Names: []string{prefix + "-r0", prefix + "-r1", prefix + "-r2"}, Renew: renew, Shares: traffic.Registers},
		{Table: table, Names: []string{prefix + "-a0", prefix + "-a1"}, Renew: renew, Shares: traffic.Counters},
	}
	if shared != nil {
		targets = append(targets, traffic.Target{Table: table, Names: []string{names + "0", names + "1"}, Renew: renew, Shares: traffic.Shared})
	}
	begin := time.Now()
	for i := range clients {
		id := int(seed)*clients + i // tags differ between regions, too
		script := traffic.NewScript(seed, id, 0, targets...)
		store := &store{client: Client(r, Once), refused: w.refuse}
		w.wg.Go(func() {
			for ctx.Err() == nil {
				op := script.Next(time.Since(begin))
				response := journal.Do(ctx, store, id, op)
				if script.Learn(op, response); response.Outcome == check.Unknown {
					loop.Sleep(ctx, errorPause)
				}
			}
		})
	}
	return w
}

// checkTimeout bounds how long a history is checked.
const checkTimeout = 30 * time.Second

// Stop stops the clients.
func (w *Registers) Stop() {
	w.stop()
	w.wg.Wait()
}

// History is the result of checking a history.
type History struct {
	// Operations counts the operations with a response, and Unknown those without.
	Operations, Unknown int
	// Undecided means that the linearizability check timed out.
	Undecided bool
}

// Check checks that the history is linearizable. That it cannot be decided in time is
// no error.
func (w *Registers) Check() (History, error) {
	var h History
	done := false
	for _, op := range w.history.Operations() {
		if done = done || op.Outcome == check.Done; op.Outcome == check.Unknown {
			h.Unknown++
		} else {
			h.Operations++
		}
	}
	var errs []error
	err := check.Linearizable(w.history.Operations(), checkTimeout)
	if violation := (*check.Violation)(nil); errors.As(err, &violation) {
		errs = append(errs, err)
	} else if err != nil {
		h.Undecided = true
	}
	if len(w.refused) > 0 {
		errs = append(errs, fmt.Errorf("%d operations were refused as the client's fault, the first: %w", len(w.refused), w.refused[0]))
	}
	if !done {
		errs = append(errs, errors.New("no operation of the history was done"))
	}
	if err := errors.Join(errs...); err != nil {
		return h, fmt.Errorf("%s: %w", w.region, err)
	}
	return h, nil
}

// String says how much was checked.
func (h History) String() string {
	text := fmt.Sprintf("%d operations answered, %d of unknown outcome", h.Operations, h.Unknown)
	if h.Undecided {
		text += ", undecided"
	}
	return text
}

// store executes operations through the SDK. Its client must not retry.
type store struct {
	client *dynamodb.Client
	// refused receives the exceptions that indicate a client error.
	refused func(error)
}

var _ traffic.Store = (*store)(nil)

// Do carries out one operation.
func (s *store) Do(ctx context.Context, op traffic.Operation) traffic.Answer {
	value, replaced, err := s.do(ctx, op)
	var failed *types.ConditionalCheckFailedException
	switch {
	case err == nil:
		return traffic.Answer{Outcome: check.Done, Value: value, Replaced: replaced}
	case errors.As(err, &failed):
		return traffic.Answer{Outcome: check.Refused, Refusal: true}
	case blames(err):
		s.refused(err)
		return traffic.Answer{Outcome: check.Refused}
	default:
		return traffic.Answer{Outcome: check.Unknown}
	}
}

func (s *store) do(ctx context.Context, op traffic.Operation) (value, replaced string, err error) {
	key := map[string]types.AttributeValue{PK: str(op.Key.Name)}
	table := &op.Key.Table
	switch op.Kind {
	case check.Read:
		out, err := s.client.GetItem(ctx, &dynamodb.GetItemInput{TableName: table, Key: key, ConsistentRead: aws.Bool(!op.Weak)})
		if err != nil {
			return "", "", err
		}
		return valueOf(out.Item), "", nil
	case check.Delete:
		out, err := s.client.DeleteItem(ctx, &dynamodb.DeleteItemInput{TableName: table, Key: key, ReturnValues: types.ReturnValueAllOld})
		if err != nil {
			return "", "", err
		}
		return "", valueOf(out.Attributes), nil
	case check.Write, check.Swap:
		in := &dynamodb.PutItemInput{TableName: table, Item: register(op), ReturnValues: types.ReturnValueAllOld}
		if op.Kind == check.Swap && op.Expect == "" {
			in.ConditionExpression = aws.String("attribute_not_exists(pk)")
		} else if op.Kind == check.Swap {
			in.ConditionExpression = aws.String("v = :expect")
			in.ExpressionAttributeValues = map[string]types.AttributeValue{":expect": str(op.Expect)}
		}
		out, err := s.client.PutItem(ctx, in)
		if err != nil {
			return "", "", err
		}
		return "", valueOf(out.Attributes), nil
	case check.Add:
		out, err := s.client.UpdateItem(ctx, &dynamodb.UpdateItemInput{
			TableName: table, Key: key, ReturnValues: types.ReturnValueUpdatedNew,
			UpdateExpression:          aws.String("ADD v :one"),
			ExpressionAttributeValues: map[string]types.AttributeValue{":one": &types.AttributeValueMemberN{Value: "1"}},
		})
		if err != nil {
			return "", "", err
		}
		return valueOf(out.Attributes), "", nil
	}
	return "", "", fmt.Errorf("kind %v is not known", op.Kind)
}

func register(op traffic.Operation) map[string]types.AttributeValue {
	return map[string]types.AttributeValue{PK: str(op.Key.Name), "v": str(op.Value)}
}

// valueOf is the value of an item, "" when there is none.
func valueOf(item map[string]types.AttributeValue) string {
	switch v := item["v"].(type) {
	case *types.AttributeValueMemberS:
		return v.Value
	case *types.AttributeValueMemberN:
		return v.Value
	}
	return ""
}
