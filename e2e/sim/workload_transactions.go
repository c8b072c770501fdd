package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/storage/command"
)

// The guarantees that the transaction workload checks.
const (
	TotalKept   = "every transactional read sees the same total, and no negative balance"
	AppliedOnce = "a transaction takes effect once if it was acknowledged, and never if it was refused"
)

const walletsPerRegion, openingBalance = 4, 100

// transactions transfers money between the wallets of each region through the API, and retries with the same
// ClientRequestToken. Each transfer also increments a receipt of its own.
var transactions = &workloadKind{
	name: "transactions", tables: exceptStrong, percent: 35,
	build: func(s *simulation) workload {
		b := &bank{simulation: s}
		return workload{
			run: func(ctx context.Context) { s.inEachRegion(func(r *Region) { b.runTeller(ctx, r) }) },
			check: func(ctx context.Context) error {
				for _, r := range s.Regions {
					if err := s.retry(ctx, func(ctx context.Context) error { return b.audit(ctx, r) }); err != nil {
						return err
					}
				}
				return s.checkReplicas(ctx, func(items map[string]image) error { return checkReceipts(b.receipts.all(), items) })
			},
			report: func() int { return b.receipts.count(check.Done) },
		}
	},
}

type bank struct {
	*simulation
	receipts outcomeLog
}

func (b *bank) runTeller(ctx context.Context, r *Region) {
	random := randomFor(b.plan.Seed, "teller in "+r.Name)
	client := r.newSDKClient("SDK of the teller")
	for n := 0; loop.Sleep(ctx, upTo(random, 4*b.plan.Pause)); n++ {
		// A replica that is deleted and added again forgets its tokens.
		if !r.use(traffic.Key{Table: Orders}) {
			continue
		}
		if wallets := random.Perm(walletsPerRegion); random.IntN(3) > 0 {
			b.transfer(ctx, client, fmt.Sprint("transfer-", r.Name, "-", n), wallets[0], wallets[1], 1+random.IntN(openingBalance*2/3))
		} else {
			_ = b.audit(ctx, r) // faults cause errors
		}
		r.done(traffic.Key{Table: Orders})
	}
}

func (b *bank) wallet(r *Region, i int) string { return b.key(fmt.Sprint("wallet ", r.Name, " ", i)) }

// transfer sends every fourth transaction twice even if it succeeds, as if the response had been lost.
func (b *bank) transfer(ctx context.Context, client *sdkClient, receipt string, from, to, amount int) {
	r := client.region
	values := fmt.Sprintf(`"ExpressionAttributeValues": {":opening": {"N": "%d"}, ":amount": {"N": "%d"}}`, openingBalance, amount)
	body := fmt.Sprintf(`{"ClientRequestToken": %[1]q, "TransactItems": [
		{"Update": {"TableName": %[2]q, "Key": {%[3]s}, "UpdateExpression": "SET cents = if_not_exists(cents, :opening) - :amount",
			"ConditionExpression": "attribute_not_exists(cents) OR cents >= :amount", %[6]s}},
		{"Update": {"TableName": %[2]q, "Key": {%[4]s}, "UpdateExpression": "SET cents = if_not_exists(cents, :opening) + :amount", %[6]s}},
		{"Update": {"TableName": %[2]q, "Key": {%[5]s}, "UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": {"N": "1"}}}}]}`,
		receipt, Orders, b.wallet(r, from), b.wallet(r, to), b.key(receipt), values)
	if b.plan.racingReads {
		defer b.readMeanwhile(ctx, r, b.wallet(r, from), b.wallet(r, to), b.key(receipt))()
	}
	claimed := r.claimsTokens()
	var token check.Token
	if client.transact(ctx, &token, body); token.Outcome() == check.Done && amount%4 == 0 {
		client.transact(ctx, &token, body)
	}
	b.receipts.add(receipt, token.Outcome())
	if claimed && token.Outcome() == check.Done && amount%4 == 1 {
		b.reuseToken(ctx, client, receipt)
	}
}

// claimsTokens reports whether all nodes of the region are up, and detect the reuse of a token on other partitions.
func (r *Region) claimsTokens() bool {
	up := r.processes()
	return len(up) == len(r.Nodes) && !slices.ContainsFunc(up, func(p *Process) bool {
		return p.Node.Catalog().State().Region.Level < command.VersionTokenClaims
	})
}

// reuseToken sends the token of a committed transfer with another item. Whatever the response, that must not be written.
func (b *bank) reuseToken(ctx context.Context, client *sdkClient, token string) {
	receipt := "reused " + token
	body := fmt.Sprintf(`{"ClientRequestToken": %q, "TransactItems": [{"Update": {"TableName": %q, "Key": {%s},
		"UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": {"N": "1"}}}}]}`, token, Orders, b.key(receipt))
	if outcome, _ := client.attempt(ctx, "TransactWriteItems", body, nil); outcome == check.Done {
		b.unexpected(&check.Violation{Promise: AppliedOnce, Detail: token + " has succeeded again, with another item"})
	}
	b.receipts.add(receipt, check.Refused)
}

// readMeanwhile reads each item twice during a transaction, so that lock resolution races with the coordinator.
func (b *bank) readMeanwhile(ctx context.Context, r *Region, keys ...string) (wait func()) {
	var readers sync.WaitGroup
	for _, key := range slices.Repeat(keys, 2) {
		readers.Go(func() {
			if loop.Sleep(ctx, time.Duration(b.random.below(int64(2*b.commitTime())+1))) {
				_, _ = r.attempt(ctx, "GetItem", fmt.Sprintf(`{"TableName": %q, "Key": {%s}, "ConsistentRead": true}`, Orders, key), nil)
			}
		})
	}
	return readers.Wait
}

// audit reads all wallets of a region in one transaction. It returns an error if it cannot.
func (b *bank) audit(ctx context.Context, r *Region) error {
	var gets []string
	for i := range walletsPerRegion {
		gets = append(gets, fmt.Sprintf(`{"Get": {"TableName": %q, "Key": {%s}}}`, Orders, b.wallet(r, i)))
	}
	var out struct{ Responses []struct{ Item image } }
	if _, err := r.attempt(ctx, "TransactGetItems", `{"TransactItems": [`+strings.Join(gets, ", ")+`]}`, &out); err != nil {
		return err
	}
	var wallets []image
	for _, response := range out.Responses {
		wallets = append(wallets, response.Item)
	}
	if err := checkWallets(wallets); err != nil {
		b.unexpected(labeled(r.Name, err))
	}
	return nil
}

// checkWallets takes an absent wallet to have the opening balance.
func checkWallets(wallets []image) error {
	total, least := 0, 0
	for _, w := range wallets {
		cents, err := strconv.Atoi(cmp.Or(w["cents"].N, strconv.Itoa(openingBalance)))
		if err != nil {
			return err
		}
		total, least = total+cents, min(least, cents)
	}
	if total != walletsPerRegion*openingBalance || least < 0 {
		return &check.Violation{Promise: TotalKept, Detail: fmt.Sprint(wallets)}
	}
	return nil
}

func checkReceipts(outcomes map[string]check.Outcome, items map[string]image) error {
	for name, outcome := range outcomes {
		times := items[name][attributeNumber].N
		if times == "" && outcome == check.Done || times != "" && (times != "1" || outcome == check.Refused) {
			return &check.Violation{Promise: AppliedOnce, Detail: fmt.Sprintf("%s was applied %s times, with the outcome %v", name, cmp.Or(times, "0"), outcome)}
		}
	}
	return nil
}
