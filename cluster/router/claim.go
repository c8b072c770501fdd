package router

import (
	"cmp"
	"context"
	"crypto/sha256"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// A primary knows only the tokens of its own transactions. Before a transaction commits, it therefore claims its token
// in the region's system table, where any other request with that token finds it. See docs/design/transactions.md.

// Claims says where a request claims its token.
type Claims struct {
	// Regional is the router of the region's own cluster, also for a transaction on strong tables.
	Regional *Router
	// SystemTable returns Regional's system table, which it creates if necessary.
	SystemTable func(context.Context) (*catalog.Table, error)
	// Execute executes a command on a table of Regional's catalog, in whichever cluster stores it.
	Execute func(context.Context, *catalog.Table, *command.Command) (command.Result, error)
}

// claimKey returns the key of a token's claim. It is a hash, so splits spread the claims evenly.
func claimKey(token []byte) []byte {
	sum := sha256.Sum256(append([]byte{0}, token...))
	return sum[:16]
}

// claim is a request's claim of its token. A nil claim is that of a request which needs none.
type claim struct {
	*Claims
	token   *command.Txn
	primary command.ItemRef
	// frees is set if the transaction adds no data, so full disks accept it.
	frees bool
	// held is the ID under which the request may commit, or zero. revoked is the last ID known to be revoked.
	held, revoked command.TxnID
	wait          conflictBackoff
}

func (r *Router) newClaim(claims *Claims, cmds []TableCommand, token *command.Txn) *claim {
	if claims == nil || token == nil || min(r.catalog.State().Region.Level, claims.Regional.catalog.State().Region.Level) < command.VersionTokenClaims {
		return nil
	}
	primary := cmds[Primary(cmds)]
	c := &claim{Claims: claims, token: token, frees: true, wait: r.newBackoff(),
		primary: command.ItemRef{Table: primary.Table.TransactionID(), Key: primary.Command.Key}}
	for _, cmd := range cmds {
		c.frees = c.frees && (cmd.Command.Kind == command.Delete || cmd.Command.Kind == command.Check)
	}
	return c
}

// id is what the command that commits the transaction must name.
func (c *claim) id() command.TxnID {
	if c == nil {
		return command.TxnID{}
	}
	return c.held
}

func (c *claim) pending() bool { return c != nil && c.held == command.TxnID{} }

// acquire returns once the request holds the claim. It fails with IdempotentParameterMismatch if another request has
// committed with the token.
func (c *claim) acquire(ctx context.Context) error {
	for attempt := 0; c.pending(); attempt++ {
		other, age, err := c.write(ctx)
		if err != nil {
			return explainClaim("cannot record the ClientRequestToken in the system table", err)
		}
		if other == nil {
			break
		}
		// Two requests could revoke each other's claims forever, so the one that has lost lets the other finish.
		if (attempt > 0 || c.revoked != command.TxnID{}) && !c.wait.retry(ctx) {
			return machine.InProgress()
		}
		if err := c.revoke(ctx, other, age); err != nil {
			return err
		}
		c.revoked = other.ID
	}
	return nil
}

// start runs acquire beside the caller, who must call finish before it uses c again. If the claim is no
// longer needed, finish does not wait for the system table.
func (c *claim) start(ctx context.Context) (finish func(needed bool) error) {
	if !c.pending() {
		return func(bool) error { return nil }
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- c.acquire(ctx) }()
	return func(needed bool) error {
		defer cancel()
		if needed {
			return <-done
		}
		cancel()
		<-done
		return nil
	}
}

// write makes one attempt at the claim. It returns the claim that is in the way, if any, with its age in milliseconds.
func (c *claim) write(ctx context.Context) (other *command.Claim, age int64, err error) {
	table, err := c.SystemTable(ctx)
	if err != nil {
		return nil, 0, err
	}
	txn := &command.Txn{ID: command.NewTxnID(0, random()), Digest: c.token.Digest, Primary: c.primary, Claim: c.revoked, Force: c.frees}
	cmd := &command.Command{Kind: command.ClaimToken, Key: claimKey(c.token.Token), Txn: txn}
	res, err := c.Regional.Execute(ctx, table, cmd)
	if err := cmp.Or(err, errorOf(&res)); err != nil {
		return nil, 0, err
	}
	found := command.Claim{ID: txn.ID}
	if res.Item != nil {
		if found, err = command.DecodeClaim(res.Item); err != nil {
			return nil, 0, err
		}
	}
	if !res.Applied {
		return &found, res.Millis, nil
	}
	c.held = found.ID
	return nil, 0, nil
}

// revoke makes sure that another request with the token never commits under its claim.
func (c *claim) revoke(ctx context.Context, other *command.Claim, age int64) error {
	var res command.Result
	table, err := c.Regional.transactionTable(ctx, other.Primary.Table)
	if err == nil {
		cmd := &command.Command{Kind: command.RevokeClaim, Key: other.Primary.Key, Txn: &command.Txn{Token: c.token.Token, Claim: other.ID}}
		res, err = c.Execute(ctx, table, cmd)
	}
	switch err := cmp.Or(err, errorOf(&res)); {
	case storage.KindOf(err) == storage.ResourceNotFound:
		// The outcome was deleted with the table, but the transaction may have written to others.
		if age < machine.TokenWindow {
			return machine.Mismatch()
		}
	case err != nil:
		return explainClaim("cannot determine the outcome of an earlier request with the ClientRequestToken", err)
	case command.Decision(res.Seq) != command.Aborted:
		return machine.Mismatch()
	}
	return nil
}

// explainClaim returns the error of a transaction that has written nothing, whatever became of its claim.
func explainClaim(what string, err error) error {
	kind := storage.Unavailable
	if storage.KindOf(err) == storage.Full {
		kind = storage.Full
	}
	return storage.Errorf(kind, "%s: %w", what, err)
}

// lost reports whether an attempt has failed because another request has revoked the claim. The next
// attempt then acquires it again.
func (c *claim) lost(res *command.Result, err error) bool {
	if c == nil || c.pending() || storage.KindOf(cmp.Or(err, errorOf(res))) != storage.TransactionInProgress || metCancellation(res) {
		return false
	}
	c.held, c.revoked = command.TxnID{}, c.held
	return true
}

// transactionTable finds a table by its TransactionID. It refreshes the catalog, since the table may just be new.
func (r *Router) transactionTable(ctx context.Context, id string) (*catalog.Table, error) {
	for refreshed := false; ; refreshed = true {
		for _, t := range r.catalog.State().Tables {
			if t.TransactionID() == id {
				return t, nil
			}
		}
		if refreshed {
			return nil, storage.Errorf(storage.ResourceNotFound, "the table with ID %s has been deleted", id)
		}
		if err := r.catalog.Refresh(ctx); err != nil {
			return nil, err
		}
	}
}

// replayUnclaimed answers a request that could not claim its token. If it repeats one that has committed, it needs no claim.
func (r *Router) replayUnclaimed(ctx context.Context, q *request, failure error) (command.Result, error) {
	// The commit that has caused a mismatch may be this request's own, so that answer needs the lookup.
	res, found, err := r.Replay(ctx, q.cmds, q.token)
	if found || err != nil && storage.KindOf(failure) == storage.IdempotentParameterMismatch {
		return res, err
	}
	return command.Result{}, failure
}
