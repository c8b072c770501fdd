package main

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/internal/migrate"
)

// endpointPair is the two sides of copy and compare.
type endpointPair struct{ source, target migrate.Endpoint }

func (p *endpointPair) addFlags(cmd *cobra.Command, parallel *int, console *migrate.Console) {
	f := cmd.Flags()
	f.StringVar(&p.source.URL, "source", "", `"aws", or the URL of the source's endpoint`)
	f.StringVar(&p.source.Region, "source-region", "", "region of the source (default: AWS_REGION or the profile's)")
	f.StringVar(&p.source.Profile, "source-profile", "", "AWS profile for the source (default for aws: the SDK's credential chain)")
	f.StringVar(&p.source.CAFile, "source-ca-file", "", "CA certificates for an https source")
	readCapacityFlag(cmd, &p.target)
	migrationFlags(cmd, &p.target, parallel, console)
}

func (p *endpointPair) connect(cmd *cobra.Command) (source, target *migrate.Client, err error) {
	if p.source.URL == "" {
		return nil, nil, errors.New(`--source is required: "aws" or the URL of a DynamoDB endpoint`)
	}
	if url := withScheme(p.source.URL); url != p.source.URL && usesTLS(cmd, operations.Trust{CAFile: p.source.CAFile}, p.source.URL, time.Time{}) {
		p.source.URL = "https://" + p.source.URL
	} else {
		p.source.URL = url
	}
	p.source.Reads, p.source.Writes, p.source.Console = p.target.Reads, p.target.Writes, p.target.Console
	p.target.IgnoreDefaultKeys = p.source.URL == migrate.AWS && p.source.Profile == ""
	if source, err = p.source.Connect(cmd.Context()); err != nil {
		return nil, nil, fmt.Errorf("source: %w", err)
	}
	if target, err = p.target.Connect(cmd.Context()); err != nil {
		return nil, nil, fmt.Errorf("target: %w", err)
	}
	return source, target, nil
}

func copyCommand() *cobra.Command {
	var job migrate.Copy
	var endpoints endpointPair
	cmd := &cobra.Command{
		Use:   "copy TABLE --source aws|URL",
		Short: "Copy a table from AWS, DynamoDB Local or another endpoint",
		Long: `Create a table with the source's keys, indexes, TTL, stream settings, tags and resource
policies, and copy its items. If the copy is interrupted, the same command resumes it. Stop
writing to the source first, or pass --follow to apply its stream until "roundtable cutover".
The source is only read, except with --reverse.`,
		Example: `  roundtable copy orders --source aws --source-profile production
  roundtable copy orders --source http://localhost:8001 --follow --checkpoint orders.json`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			job.Table = args[0]
			if job.Reverse && !job.Follow {
				return errors.New("--reverse needs --follow")
			}
			if job.Source, job.Target, err = endpoints.connect(cmd); err != nil {
				return err
			}
			return job.Run(cmd.Context())
		},
	}
	f := cmd.Flags()
	f.StringVar(&job.TargetTable, "target-table", "", "name of the copy (default: the source's)")
	f.StringVar(&job.Checkpoint, "checkpoint", "", "file that records progress (default: roundtable-copy-HASH.json)")
	f.StringVar(&job.SkipRejected, "skip-rejected", "", "skip the items that the target rejects, and list their keys in this file")
	f.BoolVar(&job.Merge, "merge", false, "add to an existing table, replacing items with the same key")
	f.BoolVar(&job.Follow, "follow", false, "after the scan, apply the source's stream until the cutover")
	f.BoolVar(&job.CompareEarly, "compare-early", true, "with --follow, compare all items after catching up, before cutover asks for it")
	f.BoolVar(&job.Reverse, "reverse", false, "after a cutover, apply the target's new changes to the source, without a scan")
	skipPoliciesFlag(cmd, &job.SkipPolicies, "neither copy nor compare the resource policies of the table and its stream")
	writeCapacityFlag(cmd, &endpoints.target)
	endpoints.addFlags(cmd, &job.Parallel, &job.Console)
	return cmd
}

func acceptFlag(cmd *cobra.Command, kinds *[]string) {
	cmd.Flags().StringSliceVar(kinds, "accept", nil, "settings that may differ: "+strings.Join(migrate.Acceptable, ", "))
	ignoreVariable(cmd, "accept")
}

func cutoverCommand() *cobra.Command {
	var job migrate.Cutover
	var ready bool
	cmd := &cobra.Command{
		Use:   "cutover CHECKPOINT",
		Short: "Finish a running copy --follow",
		Long: `Stop the source's writers, then run this on the machine of the copy. It exits 0 once the
copy has read every shard to its end, has seen no write for --settle, and has stopped
writing. It refuses if the target is read-only, or if items differ or cannot be read, and
prints which it has compared. It also refuses if the TTL differs, or the target lacks an index
or has a weaker resource policy, unless --accept says so. After a refusal or a timeout the copy
keeps following, and the writers can resume.`,
		Example: `  roundtable cutover orders.json --ready
  roundtable cutover orders.json`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			job.Checkpoint = args[0]
			if job.Settle < 0 || job.Timeout < 0 {
				return errors.New("--settle and --timeout must not be negative")
			}
			if ready {
				return job.AwaitReady(cmd.Context())
			}
			job.Extend = job.Timeout == 0
			if job.Timeout = cmp.Or(job.Timeout, job.Settle+7*time.Second); job.Timeout <= job.Settle {
				return errors.New("--timeout must be longer than --settle")
			}
			return job.Run(cmd.Context())
		},
	}
	f := cmd.Flags()
	f.BoolVar(&ready, "ready", false, "only wait until the scan has finished, the lag is at most 3s and the items are compared")
	f.StringVar(&job.Verify, "verify", migrate.VerifyAuto, "items to compare while writes are paused: all, sample, none, or auto (all, unless a large table was compared earlier)")
	ignoreVariable(cmd, "verify")
	f.DurationVar(&job.Settle, "settle", 2*time.Second, "how long the source's stream must have no writes")
	f.DurationVar(&job.Timeout, "timeout", 0, "give up after this long (default: --settle plus 7s plus the comparison of the items; no limit with --ready)")
	acceptFlag(cmd, &job.Accept)
	consoleFlags(cmd, &job.Console)
	return cmd
}

func compareCommand() *cobra.Command {
	var job migrate.Compare
	var endpoints endpointPair
	cmd := &cobra.Command{
		Use:   "compare TABLE --source aws|URL",
		Short: "Compare two tables item by item",
		Long: `Scan both tables, read the items that differ again, and print a JSON line for each
lasting difference. The exit status is 0 if there is none, 75 if some items changed too
often to be verified, and 1 after a difference, an error or an interrupt. --json adds a
last line with a summary. Different settings cause a warning, but a TTL that only the target
has is a failure without --accept ttl.`,
		Example: "  roundtable compare orders --source aws --source-profile production",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			job.Table, job.Stdout = args[0], cmd.OutOrStdout()
			if job.Recheck < 0 || job.Recheck > 24*time.Hour {
				return errors.New("--recheck must be between 0 and 24h")
			}
			if job.MaxListed < 0 {
				return errors.New("--max-listed must not be negative")
			}
			if job.Source, job.Target, err = endpoints.connect(cmd); err != nil {
				return err
			}
			return job.Run(cmd.Context())
		},
	}
	f := cmd.Flags()
	f.StringVar(&job.TargetTable, "target-table", "", "name of the target (default: the source's)")
	f.DurationVar(&job.Recheck, "recheck", 10*time.Second, "how long a difference must stay unchanged; must exceed the lag of a running copy")
	f.IntVar(&job.MaxListed, "max-listed", 100, "maximum number of keys to print")
	acceptFlag(cmd, &job.Accept)
	endpoints.addFlags(cmd, &job.Parallel, &job.Console)
	return cmd
}
