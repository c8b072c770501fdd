package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/plans"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

func backupPlanCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "plan",
		Short: "Back up tables on a schedule",
		Long: `A backup plan selects tables by account and by tag, including future ones. It keeps their
point-in-time recovery on, backs them up, and expires those backups. Each region has its own plans.`,
	}
	list := &cobra.Command{Use: "list", Short: "List the backup plans", Example: "  roundtable backup plan list", Args: cobra.NoArgs}
	remove := &cobra.Command{
		Use: "delete NAME", Short: "Delete a backup plan", Example: "  roundtable backup plan delete nightly", Args: cobra.ExactArgs(1),
		Long: `The tables keep their point-in-time recovery. The plan's backups still expire, and the last good one of
each table does so one retention from now.`,
	}
	showDeleted := func(out io.Writer, d plans.Description) error {
		_, err := fmt.Fprintf(out, "Deleted backup plan %s. Its last backups expire in %s.\n", d.Name, formatDuration(d.Retention()))
		return err
	}
	cmd.AddCommand(
		putBackupPlanCommand(),
		requestCommand(list, showBackupPlans, func([]string) operations.Request[[]plans.Description] {
			return operations.Get[[]plans.Description]("/backup-plans")
		}),
		requestCommand(remove, showDeleted, func(args []string) operations.Request[plans.Description] {
			return operations.Post[plans.Description]("/backup-plans/%s/delete", args[0])
		}),
	)
	return cmd
}

func putBackupPlanCommand() *cobra.Command {
	var p plans.Plan
	var tags []string
	var every, keep, pitr time.Duration
	cmd := &cobra.Command{
		Use:   "put NAME",
		Short: "Create or replace a backup plan",
		Long: `The plan selects the tables that are in one of its accounts and have all of its tags. A shorter
retention also applies to the backups that the plan has already taken.`,
		Example: `  roundtable backup plan put nightly --account all --every 1d --keep 35d
  roundtable backup plan put hourly --account shop --tag tier=gold --every 1h --keep 2d`,
		Args: cobra.ExactArgs(1),
		PreRunE: func(*cobra.Command, []string) (err error) {
			switch {
			case every <= 0 || keep <= 0:
				return errors.New("specify --every and --keep, as in --every 1d --keep 35d")
			case pitr%day != 0:
				return errors.New("--pitr-period must be whole days, such as 7d")
			}
			p.IntervalSeconds, p.RetentionSeconds, p.RecoveryDays = int64(every/time.Second), int64(keep/time.Second), int(pitr/day)
			p.Tags, err = plans.ParseTags(tags)
			return err
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&p.Accounts, "account", nil, `an account's ID or name, "management" or "all"; may be repeated`)
	f.StringArrayVar(&tags, "tag", nil, "a tag that the tables must have, as KEY=VALUE; may be repeated")
	f.DurationVar(&every, "every", 0, "time between two backups of a table, such as 6h or 1d (required)")
	f.DurationVar(&keep, "keep", 0, "how long a backup is kept, such as 35d (required)")
	f.DurationVar(&pitr, "pitr-period", archiver.MaxRecoveryDays*day, "shortest period of point-in-time recovery that a table may have")
	for _, name := range []string{"account", "tag", "every", "keep", "pitr-period"} {
		ignoreVariable(cmd, name)
	}
	show := func(out io.Writer, d plans.Description) error { return showBackupPlans(out, []plans.Description{d}) }
	return requestCommand(cmd, show, func(args []string) operations.Request[plans.Description] {
		return operations.Post[plans.Description]("/backup-plans/%s", args[0]).WithQuery(p.Query())
	})
}

func showBackupPlans(out io.Writer, all []plans.Description) error {
	w := cli.NewTable(out)
	fmt.Fprintln(w, "PLAN\tEVERY\tKEEP\tPITR\tTABLES\tACCOUNTS\tTAGS")
	for _, d := range all {
		accounts, tags := d.Accounts, []string{}
		if len(accounts) == 0 {
			accounts = []string{plans.AllAccounts}
		}
		for _, name := range slices.Sorted(maps.Keys(d.Tags)) {
			tags = append(tags, printable.Line(name+"="+d.Tags[name]))
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%dd\t%d\t%s\t%s\n", d.Name, formatDuration(d.Interval()), formatDuration(d.Retention()),
			d.RecoveryDays, d.Tables, strings.Join(accounts, ","), orDash(strings.Join(tags, ",")))
	}
	return w.Flush()
}
