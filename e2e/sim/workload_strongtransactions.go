package sim

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
)

// strongTransactions runs traffic.Transfers on the strong table. It also checks the accounts in the regions that
// survive regionLoss, and in every copy that another workload has made.
var strongTransactions = &workloadKind{
	name: "strong transactions", tables: onlyStrong, percent: 75, needs: []*workloadKind{regionLoss},
	draw: func(d *drawer) {
		if !d.plan.Splits {
			d.plan.Partitions = 2
		}
	},
	build: func(s *simulation) workload {
		app := &traffic.Transfers{Table: Accounts, Regions: regionNames[:len(s.replicas())], Call: s.attemptTransaction,
			Key: func(name string) (string, string) {
				return s.keyIn(Accounts, name), fmt.Sprintf(`id = '%s' AND "line" = %d`, name, len(name))
			}}
		s.rec.transfers = app
		audit := func(ctx context.Context, regions []*Region) (err error) {
			for _, r := range regions {
				err = errors.Join(err, app.Audit(ctx, r.index))
			}
			return err
		}
		w := workload{
			run: func(ctx context.Context) {
				// Most transactions would conflict if the pauses were shorter than a commit.
				app.Start(ctx, s.plan.Seed, s.plan.Pause/2+4*s.plan.Network.Far)
				<-ctx.Done()
				app.Stop()
			},
			recovered: app.Progress,
			drain:     func(ctx context.Context) error { return audit(ctx, s.replicas()) },
			check:     func(ctx context.Context) error { return audit(ctx, s.survivors()) },
			report:    func() int { return app.Counts().Transfers },
		}
		// The tag may precede or follow the conversion.
		if s.plan.Seed%2 == 0 {
			w.define = s.enableStrongExtensions
		} else {
			w.setUp = s.enableStrongExtensions
		}
		return w
	},
	verdict: func(rec *Record) error {
		errs := []error{rec.transfers.Check()}
		if rec.Backups != nil {
			for _, r := range rec.Backups.Restores {
				_, err := rec.transfers.CheckCopy(accountsIn(r.tables[Accounts]))
				errs = append(errs, labeled(r.name, err))
			}
		}
		return errors.Join(errs...)
	},
}

func (s *simulation) enableStrongExtensions(ctx context.Context) error {
	return s.alter(ctx, source{0, Accounts}, "TagResource", `"ResourceArn": $ARN, "Tags": `+traffic.StrongExtensionsTags)
}

func (s *simulation) attemptTransaction(ctx context.Context, region int, operation, body string, out any) (check.Outcome, error) {
	if s.twist.RegionalTokens {
		const token = `"ClientRequestToken": "`
		body = strings.Replace(body, token, token+regionNames[region], 1)
	}
	if s.plan.combined { // other plans need a certain number of commits
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.drawTimeout())
		defer cancel()
	}
	outcome, err := s.Regions[region].attempt(ctx, operation, body, out)
	if outcome == check.Done && operation != "TransactGetItems" && s.rec.Backups != nil {
		s.rec.Backups.addStrongCommit()
	}
	return outcome, err
}

// accountValue matches the image.value of an account of traffic.Transfers.
var accountValue = regexp.MustCompile(`^map\[cents:(-?\d+) transfers:\[([\d ]+)\]\]$`)

// accountsIn parses the items of a copy. Those that are no accounts get no money, so a malformed one changes the total.
func accountsIn(table map[string]string) map[string]check.Account {
	accounts := map[string]check.Account{}
	for name, value := range table {
		var a check.Account
		if match := accountValue.FindStringSubmatch(value); match != nil {
			a.Balance, _ = strconv.Atoi(match[1])
			for text := range strings.FieldsSeq(match[2]) {
				n, _ := strconv.Atoi(text)
				a.Transfers = append(a.Transfers, n)
			}
		}
		accounts[name] = a
	}
	return accounts
}
