package released

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// payments sends transactions with tokens. Each adds 1 to the same items, which are in several partitions.
type payments struct {
	*upgrade
	nodes  []*local.Node
	tables []string // the table of each item
	// began has the time of each payment's first attempt.
	began []time.Time
}

func (u *upgrade) regionalPayments() *payments {
	must.Succeed(u.t, sdk.CreateTable(u.ctx, sdk.Client(u.Regions[0]), "payments"))
	return &payments{upgrade: u, nodes: u.Regions[0].Nodes, tables: []string{"payments", "shared"}}
}

// strongPayments uses the table "strong", through one node of each region.
func (u *upgrade) strongPayments() *payments {
	eventually(u.ctx, u.t, "transactions on the strong table", func() error {
		return u.tag(u.Regions[0], "strong", catalog.StrongExtensionsTag, "enabled")
	})
	split(u.ctx, u.t, u.Regions[0], "strong")
	p := &payments{upgrade: u, tables: slices.Repeat([]string{"strong"}, 8)}
	for _, r := range u.Regions {
		p.nodes = append(p.nodes, r.Nodes[0])
	}
	return p
}

func (u *upgrade) pay() {
	for _, p := range u.payments {
		p.step()
	}
}

// step checks that a token takes effect once, whichever of the running nodes get its attempts.
func (p *payments) step() {
	var clients []*dynamodb.Client
	for _, n := range p.nodes {
		if n.Running() {
			clients = append(clients, sdk.NodeClient(n, sdk.Once))
		}
	}
	before := len(p.began)
	for i, c := range clients {
		id, next := p.begin(), clients[(i+1)%len(clients)]
		p.expect(c, p.payment(id, 1), "")
		p.expect(next, p.payment(id, 1), "")
		p.expect(next, p.payment(id, 2), "IdempotentParameterMismatchException")
		// Repeat the last payment before this step, and the oldest whose token is far from its expiry.
		oldest := slices.IndexFunc(p.began, func(at time.Time) bool { return time.Since(at) < 5*time.Minute })
		p.expect(c, p.payment(max(before-1, oldest), 1), "")
		p.expect(c, p.payment(oldest, 1), "")

		refused := p.payment(-1-before, 1)
		refused.TransactItems[1].Update.ConditionExpression = new("attribute_not_exists(n)")
		p.expect(c, refused, "ConditionalCheckFailed")
	}
	// Simultaneous attempts may all fail, but at most one may commit.
	id := p.begin()
	loop.Map(clients, func(c *dynamodb.Client) error {
		_, err := c.TransactWriteItems(p.ctx, p.payment(id, 1))
		return err
	})
	p.expect(clients[0], p.payment(id, 1), "")
	for _, c := range clients {
		p.checkSums(c)
	}
}

// begin returns the ID of a new payment.
func (p *payments) begin() int {
	p.began = append(p.began, time.Now())
	return len(p.began) - 1
}

func accountKey(i int) map[string]types.AttributeValue { return simpleKey(fmt.Sprint("account-", i)) }

func (p *payments) payment(id, amount int) *dynamodb.TransactWriteItemsInput {
	in := &dynamodb.TransactWriteItemsInput{ClientRequestToken: new(fmt.Sprint(p.tables[0], "-", id))}
	for i, table := range p.tables {
		in.TransactItems = append(in.TransactItems, types.TransactWriteItem{Update: &types.Update{
			TableName: &table, Key: accountKey(i), UpdateExpression: new("ADD n :n"),
			ExpressionAttributeValues: map[string]types.AttributeValue{":n": &types.AttributeValueMemberN{Value: fmt.Sprint(amount)}},
		}})
	}
	return in
}

// expect retries a transaction until it has an outcome: an error code, a cancellation reason, or "" for success.
func (p *payments) expect(c *dynamodb.Client, in *dynamodb.TransactWriteItemsInput, want string) {
	p.t.Helper()
	eventually(p.ctx, p.t, fmt.Sprintf("the outcome %q of %s", want, *in.ClientRequestToken), func() error {
		_, err := c.TransactWriteItems(p.ctx, in)
		if want == "" {
			return err
		}
		if err == nil {
			p.t.Fatalf("%s has succeeded, want %s", *in.ClientRequestToken, want)
		}
		canceled, ok := errors.AsType[*types.TransactionCanceledException](err)
		if sdk.Code(err) == want || ok && *canceled.CancellationReasons[1].Code == want {
			return nil
		}
		return err
	})
}

func (p *payments) checkSums(c *dynamodb.Client) {
	var in dynamodb.TransactGetItemsInput
	for i, table := range p.tables {
		in.TransactItems = append(in.TransactItems, types.TransactGetItem{Get: &types.Get{TableName: &table, Key: accountKey(i)}})
	}
	var out *dynamodb.TransactGetItemsOutput
	eventually(p.ctx, p.t, "the sums of the payments", func() (err error) {
		out, err = c.TransactGetItems(p.ctx, &in)
		return err
	})
	for i, table := range p.tables {
		if got := plainValue(out.Responses[i].Item["n"])["N"]; got != fmt.Sprint(len(p.began)) {
			p.t.Fatalf("account %d in %s has %v after %d payments", i, table, got, len(p.began))
		}
	}
}
