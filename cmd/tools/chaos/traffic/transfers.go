package traffic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// Transfers is an application whose clients, one in each region, transfer money between the same accounts of a
// strong table. A transfer also appends its number to a list in both accounts, which shows the order of the
// transactions. An audit reads the accounts in one transaction.
type Transfers struct {
	Table   string
	Regions []string
	// Call is like Merge.Call.
	Call func(ctx context.Context, region int, operation, body string, out any) (check.Outcome, error)
	// Key returns an item's key attributes in JSON without the braces, and as a PartiQL condition.
	Key func(name string) (attributes, condition string)

	stop    context.CancelFunc
	running sync.WaitGroup
	// began is part of each token, because a region remembers those of an earlier run.
	began int64

	mu sync.Mutex
	// last is the number of the latest transfer.
	last      int
	banks     []*bank
	counts    TransferCounts
	violation error
}

// TransferCounts counts the clients' transactions that succeeded.
type TransferCounts struct {
	Transfers, Audits int
	// Retries repeated the ClientRequestToken of a request to another region.
	Retries int
}

// StrongExtensionsTags is the tags that a strong table needs for transactions and TTL, as a JSON list.
const StrongExtensionsTags = `[{"Key": "` + catalog.StrongExtensionsTag + `", "Value": "` + catalog.ExtensionsEnabled + `"}]`

const (
	// An account has openingBalance until its first transfer creates the item.
	accountsPerBank, openingBalance = 6, 100
	// transfersPerBank bounds the size of the items and of each history. The clients then go on with new accounts.
	transfersPerBank = 150
	// auditTimeout bounds the attempts at one audit after the faults.
	auditTimeout = 3 * time.Minute
)

// bank is a set of accounts, and the history of their transactions.
type bank struct {
	accounts []string
	history  *check.TxnHistory
}

// Start starts the clients, which pause between transactions for the given time on average.
func (t *Transfers) Start(ctx context.Context, seed uint64, pause time.Duration) {
	ctx, t.stop = context.WithCancel(ctx)
	t.began = time.Now().Unix()
	for region := range t.Regions {
		random := rand.New(rand.NewPCG(seed, uint64(0xba00+region)))
		t.running.Go(func() {
			for loop.Sleep(ctx, time.Duration(random.Int64N(int64(2*pause)))) {
				if banks := t.allBanks(); random.IntN(3) > 0 || len(banks) == 0 {
					t.transfer(ctx, region, t.draw(random))
				} else if t.audit(ctx, region, banks[len(banks)-1]) == nil {
					t.count(&t.counts.Audits)
				}
			}
		})
	}
}

// Stop ends the clients.
func (t *Transfers) Stop() {
	t.stop()
	t.running.Wait()
}

// Counts returns what has succeeded so far.
func (t *Transfers) Counts() TransferCounts {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.counts
}

// Progress waits until another transfer and another audit have succeeded.
func (t *Transfers) Progress(ctx context.Context) error {
	before := t.Counts()
	return retry(ctx, "wait for transactions on "+t.Table, func() error {
		now := t.Counts()
		if transfers, audits := now.Transfers-before.Transfers, now.Audits-before.Audits; transfers == 0 || audits == 0 {
			return fmt.Errorf("%d transfers and %d audits have succeeded", transfers, audits)
		}
		return nil
	})
}

// Audit reads all accounts in a region, and adds that to the history. It returns an error if it cannot.
func (t *Transfers) Audit(ctx context.Context, region int) error {
	for _, b := range t.allBanks() {
		ctx, cancel := context.WithTimeout(ctx, auditTimeout)
		err := retry(ctx, "read the accounts in "+t.Regions[region], func() error { return t.audit(ctx, region, b) })
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

// Check returns the violations in the history. It finds a lost transfer only if an audit has followed it.
func (t *Transfers) Check() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	errs := []error{t.violation}
	for _, b := range t.banks {
		errs = append(errs, check.Serializable(b.history.Transactions()))
	}
	return errors.Join(errs...)
}

// CheckCopy checks the accounts in a copy of the table at any time, and counts the transfers that it holds.
func (t *Transfers) CheckCopy(items map[string]check.Account) (transfers int, _ error) {
	var errs []error
	for _, b := range t.allBanks() {
		errs = append(errs, b.check(items))
		for _, name := range b.accounts {
			transfers += len(items[name].Transfers)
		}
	}
	return transfers / 2, errors.Join(errs...)
}

// CheckTable is CheckCopy for a restored table.
func (t *Transfers) CheckTable(ctx context.Context, region int, table string) (transfers int, _ error) {
	items := map[string]check.Account{}
	for _, b := range t.allBanks() {
		if err := retry(ctx, "read "+table, func() error { return t.read(ctx, region, table, b, items) }); err != nil {
			return 0, err
		}
	}
	return t.CheckCopy(items)
}

func (b *bank) check(items map[string]check.Account) error {
	var accounts []check.Account
	for _, name := range b.accounts {
		a, exists := items[name]
		if !exists {
			a.Balance = openingBalance
		}
		accounts = append(accounts, a)
	}
	return check.Balanced(accounts, accountsPerBank*openingBalance)
}

// draw returns the next transfer. Its amount is often more than an account has.
func (t *Transfers) draw(random *rand.Rand) transfer {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.last%transfersPerBank == 0 {
		b := &bank{history: check.NewTxnHistory()}
		for i := range accountsPerBank {
			b.accounts = append(b.accounts, fmt.Sprint("bank ", len(t.banks), " account ", i))
		}
		t.banks = append(t.banks, b)
	}
	t.last++
	b, order := t.banks[len(t.banks)-1], random.Perm(accountsPerBank)
	return transfer{bank: b, number: t.last, from: b.accounts[order[0]], to: b.accounts[order[1]], amount: 1 + random.IntN(openingBalance*2/3)}
}

func (t *Transfers) allBanks() []*bank {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.banks)
}

func (t *Transfers) count(n *int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	*n++
}

// violated keeps the first violation, because later audits repeat it.
func (t *Transfers) violated(region int, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.violation = cmp.Or(t.violation, fmt.Errorf("%s in %s: %w", t.Table, t.Regions[region], err))
}
