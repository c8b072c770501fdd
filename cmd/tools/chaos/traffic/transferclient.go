package traffic

import (
	"context"
	"fmt"
	"strings"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

const tokensShared = "every region recognizes the ClientRequestToken of a transaction"

type transfer struct {
	bank           *bank
	from, to       string
	number, amount int
}

// transfer tries one region after another while the outcome is unknown. It also repeats every third
// transfer in the next region after it has succeeded, as if the response had been lost.
func (t *Transfers) transfer(ctx context.Context, home int, x transfer) {
	operation, body := t.request(x)
	token, attempts := check.Token{}, 0
	attempt := func() {
		region := (home + attempts) % len(t.Regions)
		got, err := t.Call(ctx, region, operation, body, nil)
		if attempts++; got == check.Done && attempts > 1 {
			t.count(&t.counts.Retries)
		}
		if !token.Add(got, err) {
			t.violated(region, &check.Violation{Promise: tokensShared, Detail: fmt.Sprintf("transfer %d: %v", x.number, err)})
		}
	}
	x.bank.history.Do(home, func(record *check.Transaction) {
		for attempts == 0 || token.Outcome() == check.Unknown && attempts < len(t.Regions) {
			attempt()
		}
		record.Outcome, record.Accesses = token.Outcome(), []check.ListAccess{{List: x.from, Append: x.number}, {List: x.to, Append: x.number}}
	})
	if token.Outcome() == check.Done {
		if t.count(&t.counts.Transfers); x.number%3 == 0 {
			attempt()
		}
	}
}

// request uses PartiQL for every fourth transfer, which is refused unless both items exist.
func (t *Transfers) request(x transfer) (operation, body string) {
	fromKey, fromCondition := t.Key(x.from)
	toKey, toCondition := t.Key(x.to)
	token := fmt.Sprintf("transfer-%x-%d", t.began, x.number)
	if x.number%4 == 0 {
		update := func(sign, condition string) string {
			return fmt.Sprintf(`UPDATE %q SET cents = cents %s %d SET transfers = list_append(transfers, [%d]) WHERE %s`, t.Table, sign, x.amount, x.number, condition)
		}
		return "ExecuteTransaction", fmt.Sprintf(`{"ClientRequestToken": %q, "TransactStatements": [{"Statement": %q}, {"Statement": %q}]}`,
			token, update("-", fmt.Sprint(fromCondition, " AND cents >= ", x.amount)), update("+", toCondition))
	}
	update := func(sign, key string) string {
		return fmt.Sprintf(`"TableName": %q, "Key": {%s},
			"UpdateExpression": "SET cents = if_not_exists(cents, :opening) %s :amount, transfers = list_append(if_not_exists(transfers, :none), :this)",
			"ExpressionAttributeValues": {":opening": {"N": "%d"}, ":amount": {"N": "%d"}, ":none": {"L": []}, ":this": {"L": [{"N": "%d"}]}}`,
			t.Table, key, sign, openingBalance, x.amount, x.number)
	}
	return "TransactWriteItems", fmt.Sprintf(`{"ClientRequestToken": %q, "TransactItems": [
		{"Update": {%s, "ConditionExpression": "attribute_not_exists(cents) OR cents >= :amount"}}, {"Update": {%s}}]}`,
		token, update("-", fromKey), update("+", toKey))
}

// audit makes one attempt to read and check a bank. It returns an error if it cannot read it.
func (t *Transfers) audit(ctx context.Context, region int, b *bank) (err error) {
	b.history.Do(region, func(record *check.Transaction) {
		items := map[string]check.Account{}
		if err = t.read(ctx, region, t.Table, b, items); err != nil {
			record.Outcome = check.Refused
			return
		}
		record.Outcome = check.Done
		for _, name := range b.accounts {
			seen := items[name].Transfers
			record.Accesses = append(record.Accesses, check.ListAccess{List: name, Saw: true, Length: len(seen), Seen: seen})
		}
		if err := b.check(items); err != nil {
			t.violated(region, err)
		}
	})
	return err
}

// read adds the existing accounts of a bank to items.
func (t *Transfers) read(ctx context.Context, region int, table string, b *bank, items map[string]check.Account) error {
	var gets []string
	for _, name := range b.accounts {
		key, _ := t.Key(name)
		gets = append(gets, fmt.Sprintf(`{"Get": {"TableName": %q, "Key": {%s}}}`, table, key))
	}
	type number struct {
		N int `json:",string"`
	}
	var out struct {
		Responses [accountsPerBank]struct {
			Item *struct {
				Cents     number
				Transfers struct{ L []number }
			}
		}
	}
	if _, err := t.Call(ctx, region, "TransactGetItems", `{"TransactItems": [`+strings.Join(gets, ", ")+`]}`, &out); err != nil {
		return err
	}
	for i, response := range out.Responses {
		if response.Item != nil {
			a := check.Account{Balance: response.Item.Cents.N}
			for _, n := range response.Item.Transfers.L {
				a.Transfers = append(a.Transfers, n.N)
			}
			items[b.accounts[i]] = a
		}
	}
	return nil
}
