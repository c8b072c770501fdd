package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/replication/strong"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
)

// Each region has registers that are overwritten and deleted, and bank accounts.
const registersPerRegion, accountsPerRegion = 4, 8

func (p *Process) items() *strong.Store { return p.server.Unions().Store() }

// lookup finds a table for a client. Like the API, it refuses a replica of a conversion that is not
// committed: the store would accept writes that the origin's backups miss, and that a rollback discards.
func (p *Process) lookup(name string) (*catalog.Table, error) {
	t, err := p.items().Lookup(name)
	if err == nil && t.Strong != nil && t.Status == catalog.Creating {
		return nil, storage.Errorf(storage.ResourceNotFound, "table %s is still being created", name)
	}
	return t, err
}

// call runs a request at a random node of the region. The answer of a process that died is lost.
func (r *Region) call(ctx context.Context, request func(context.Context, *Process) error) error {
	up := r.processes()
	if len(up) == 0 {
		return storage.Errorf(storage.Unavailable, "%s is down", r.Name)
	}
	p := up[r.world.random.below(int64(len(up)))]
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	err := request(ctx, p)
	if p.ctx.Err() != nil {
		return storage.Errorf(storage.Ambiguous, "%s has died", p.node.host)
	}
	return err
}

// outcomeOf says what a client knows after an error.
func outcomeOf(err error) check.Outcome {
	if err == nil {
		return check.Done
	}
	switch storage.KindOf(err) {
	case storage.NotLeader, storage.Unavailable, storage.ResourceNotFound, storage.Full, storage.ReadOnly, storage.TransactionCanceled:
		return check.Refused
	}
	return check.Unknown
}

// backupClient writes to the tables of one region, and records what it does.
type backupClient struct {
	*rand.Rand
	rec    *BackupRecord
	region *Region
	name   string
	count  int
}

func (c *backupClient) run(ctx context.Context) {
	for ctx.Err() == nil {
		time.Sleep(upTo(c.Rand, 400*time.Millisecond))
		c.count++
		tag, table := fmt.Sprint(c.name, ".", c.count), c.table()
		// A strong table has no conflicts between regions, and another workload runs its transactions.
		strong, owner := table == Accounts, c.region.index
		if strong {
			owner = 0
		}
		shared := traffic.Key{Table: c.rec.plan.sharedTable()}
		if !c.region.use(shared) {
			continue
		}
		switch n := c.IntN(10); {
		case n < 3:
			c.write(ctx, c.register(table, owner), tag)
		case n < 4:
			c.write(ctx, c.register(table, owner), "")
		case n < 6 || strong:
			c.write(ctx, traffic.Key{Table: table, Name: tag}, tag)
		case n < 7:
			c.observe(ctx, c.register(Orders, c.IntN(c.rec.plan.Regions)))
		default:
			c.transfer(ctx, tag)
		}
		c.region.done(shared)
	}
}

// flood overwrites one item with 6 MB in all.
func (c *backupClient) flood(ctx context.Context) {
	for i := 0; i < 20 && ctx.Err() == nil; i++ {
		c.write(ctx, traffic.Key{Table: Ledger, Name: "flood"}, fmt.Sprintf("%-300000d", i))
	}
}

func (c *backupClient) table() string {
	if c.rec.plan.Strong == nil && c.IntN(2) == 0 {
		return Ledger
	}
	return c.rec.plan.sharedTable()
}

func (c *backupClient) register(table string, owner int) traffic.Key {
	return traffic.Key{Table: table, Name: fmt.Sprint("register ", regionNames[owner], " ", c.IntN(registersPerRegion))}
}

// command puts a value, or deletes the item if the value is empty.
func (p *Process) command(key traffic.Key, value string) (router.TableCommand, error) {
	t, err := p.lookup(key.Table)
	if err != nil {
		return router.TableCommand{}, err
	}
	if key.Table == Accounts && t.Strong == nil && !p.node.region.world.weakened.Load() {
		return router.TableCommand{}, storage.Errorf(storage.Unavailable, "only an empty table can be converted")
	}
	attributes, cmd := keyOf(&t.Table, key.Name), &command.Command{Kind: command.Delete}
	if value != "" {
		cmd.Kind, cmd.Item = command.Put, item.Encode(attributes.With(attributeValue, item.String(value)))
	}
	cmd.Key, err = t.EncodeKey(attributes)
	return router.TableCommand{Table: t, Command: cmd}, err
}

func failure(result command.Result, err error) error {
	if err == nil && result.Err != nil {
		return result.Err
	}
	return err
}

func (c *backupClient) write(ctx context.Context, key traffic.Key, value string) {
	began := time.Now()
	err := c.region.call(ctx, func(ctx context.Context, p *Process) error {
		cmd, err := p.command(key, value)
		if err != nil {
			return err
		}
		return failure(p.items().Execute(ctx, cmd.Table, cmd.Command))
	})
	c.rec.addWrite(key, write{region: c.region.index, value: value, began: began, ended: time.Now(), outcome: outcomeOf(err)})
}

// observe reads a register, which shows when another region's write had arrived.
func (c *backupClient) observe(ctx context.Context, key traffic.Key) {
	var value string
	err := c.region.call(ctx, func(ctx context.Context, p *Process) error {
		cmd, err := p.command(key, "")
		if err != nil {
			return err
		}
		found, err := p.items().Get(ctx, cmd.Table, cmd.Command.Key, true)
		if err == nil {
			value, _, err = content(found)
		}
		return err
	})
	if err == nil && value != "" {
		c.rec.addObservation(c.region.index, value)
	}
}

// transfer moves money between two accounts, which may be in different tables. The transaction
// also puts a receipt beside each account.
func (c *backupClient) transfer(ctx context.Context, tag string) {
	t := transfer{region: c.region.index, tag: tag}
	first, amount := c.IntN(accountsPerRegion), 1+c.IntN(100)
	for i, account := range []int{first, (first + 1 + c.IntN(accountsPerRegion-1)) % accountsPerRegion} {
		table := []string{Ledger, Orders}[account%2]
		t.legs[i] = leg{
			account: traffic.Key{Table: table, Name: fmt.Sprint(accountPrefix, c.region.Name, " ", account)},
			receipt: traffic.Key{Table: table, Name: fmt.Sprint("receipt ", tag, " ", i)},
			amount:  amount * (2*i - 1),
		}
	}
	began := time.Now()
	err := c.region.call(ctx, func(ctx context.Context, p *Process) error {
		var cmds []router.TableCommand
		for _, l := range t.legs {
			more, err := l.commands(p, tag)
			if err != nil {
				return err
			}
			cmds = append(cmds, more...)
		}
		return failure(p.items().Transact(ctx, cmds, nil))
	})
	c.rec.addTransfer(t, write{region: c.region.index, value: tag, began: began, ended: time.Now(), outcome: outcomeOf(err)})
}

func (l leg) commands(p *Process, tag string) ([]router.TableCommand, error) {
	receipt, err := p.command(l.receipt, tag)
	if err != nil {
		return nil, err
	}
	account, err := p.command(l.account, "")
	if err != nil {
		return nil, err
	}
	cmd := account.Command
	cmd.Kind, cmd.Item = command.Update, item.Encode(keyOf(&account.Table.Table, l.account.Name))
	amount := item.Num(item.NumberFromInt(int64(l.amount)))
	cmd.Update, err = expr.ParseUpdate("ADD "+attributeNumber+" :amount", &expr.Bindings{Values: map[string]item.Value{":amount": amount}})
	return []router.TableCommand{receipt, account}, err
}
