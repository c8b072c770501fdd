package relocate

import (
	"context"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// TxnScanner reads what a partition remembers of transactions.
type TxnScanner interface {
	ScanTxns(context.Context, machine.TxnScan, func(machine.TxnPage) error) error
}

// copyTokens copies the idempotency tokens that were used since its last call began. Importing a token
// twice is harmless, so it needs no cursor in the target.
func (c *copier) copyTokens(ctx context.Context) error {
	if c.Tokens == nil {
		return nil
	}
	began := int64(0)
	err := c.Tokens.ScanTxns(ctx, machine.TxnScan{Kind: machine.ClientTokens, Since: c.tokensSince}, func(page machine.TxnPage) error {
		if began == 0 {
			began = page.Clock
		}
		if len(page.Records) == 0 {
			return nil
		}
		tokens := make([]command.ImportToken, len(page.Records))
		for i, r := range page.Records {
			tokens[i] = command.ImportToken{Key: r.Key, Hash: r.ID, AgeMillis: max(page.Clock-r.Millis, 0), Digest: r.Digest}
		}
		_, err := execute(ctx, c.Target, &command.Command{Kind: command.ImportTokens, Tokens: tokens})
		return err
	})
	if err == nil {
		c.tokensSince = began
	}
	return err
}
