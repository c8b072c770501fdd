package traffic

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// TestTransfersNotice runs the clients against two regions that store nothing.
func TestTransfersNotice(t *testing.T) {
	const overdrawn = `{"Responses": [{"Item": {"cents": {"N": "-1"}}}]}`
	for name, tt := range map[string]struct {
		// refusals has each region's response to a transfer, or "" for success.
		refusals [2]string
		audit    string
		want     string
	}{
		"lost transfers":   {audit: "{}", want: "did not see"},
		"overdraft":        {audit: overdrawn, want: check.NoOverdraft},
		"unknown token":    {[2]string{"", "TransactionCanceledException"}, "{}", tokensShared},
		"different digest": {[2]string{"", "IdempotentParameterMismatchException"}, "{}", tokensShared},
		"no transfer":      {[2]string{"ValidationException", "ValidationException"}, "{}", ": 0 transfers"},
		"no audit":         {want: " 0 audits"},
	} {
		synctest.Test(t, func(t *testing.T) {
			app := &Transfers{Regions: []string{"a", "b"}, Key: func(string) (_, _ string) { return }}
			app.Call = func(_ context.Context, region int, operation, _ string, out any) (check.Outcome, error) {
				if operation == "TransactGetItems" {
					if err := json.Unmarshal([]byte(tt.audit), out); err != nil {
						return check.Unknown, err
					}
				} else if refusal := tt.refusals[region]; refusal != "" {
					return check.Refused, errors.New(refusal)
				}
				return check.Done, nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			app.Start(ctx, 1, 100*time.Millisecond)
			err := app.Progress(ctx)
			<-ctx.Done()
			app.Stop()
			if err = errors.Join(err, app.Check()); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%s: got %v, want %q", name, err, tt.want)
			}
			if len(app.banks) < 2 {
				t.Errorf("%s: %d transfers used the same accounts", name, app.last)
			}
		})
	}
}
