package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/internal/days"
	"github.com/roundtabledb/roundtable/cmd/internal/migrate"
	"github.com/roundtabledb/roundtable/region/admin/advise"
	"github.com/roundtabledb/roundtable/region/admin/advise/gather"
	"github.com/roundtabledb/roundtable/region/admin/advise/pricing"
	"github.com/roundtabledb/roundtable/region/dynamodb/insights"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
)

type adviseSettings struct {
	api                     migrate.Endpoint
	endpoint, since, prices string
	sample                  time.Duration
	printPrices             bool
}

func adviseCommand() *cobra.Command {
	var s adviseSettings
	cmd := &cobra.Command{
		Use:   "advise TABLE",
		Short: "Find design problems in a table's traffic, and estimate its cost on AWS",
		Long: `Checks a table's recorded traffic in one region for skewed or low-cardinality keys, wasteful
filters, unused indexes, large items, lagging stream readers, conflicts between regions and
missing point-in-time recovery. It then estimates the monthly cost on AWS: on-demand,
provisioned with auto scaling, and with reserved capacity.

A check that lacks data or a permission says so. Findings do not change the exit status.`,
		Example: `  roundtable advise orders
  roundtable advise orders --since 2h --json
  roundtable advise --print-prices > prices.yaml
  roundtable advise orders --prices prices.yaml`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := settle(cmd); err != nil {
				return err
			}
			if s.printPrices {
				return s.writePrices(cmd, args)
			}
			if err := cobra.ExactArgs(1)(cmd, args); err != nil {
				return err
			}
			return s.run(cmd, args[0])
		},
	}
	// It needs both ports of a node, so --endpoint-url is more than another spelling here.
	f := cmd.Flags()
	f.StringVar(&s.endpoint, "endpoint", "", "a node, as URL or HOST:PORT; for serve its operations port, which has the hot keys (default: --endpoint-url if set, else the local dev or serve)")
	f.StringVar(&s.api.URL, "endpoint-url", defaultAPI, "API port of that node, if --endpoint is not")
	for _, name := range []string{"endpoint", "endpoint-url"} {
		f.Lookup(name).Value = newEndpointValue(f.Lookup(name).Value)
	}
	allowFailover(cmd)
	signingFlags(cmd, &s.api)
	f.StringVar(&s.since, "since", gather.DefaultSince, "how far to look back, such as 90m, 24h or 7d")
	f.DurationVar(&s.sample, "sample", 5*time.Second, "how long to sample keys where Contributor Insights is off; 0 skips it")
	f.StringVar(&s.prices, "prices", "", "price file to use instead of the built-in one")
	f.BoolVar(&s.printPrices, "print-prices", false, "print the built-in price file and exit")
	cli.JSONFlag(cmd)
	return cmd
}

func (s *adviseSettings) writePrices(cmd *cobra.Command, args []string) error {
	if len(args) > 0 || cli.WantsJSON(cmd) {
		return errors.New("--print-prices takes no table and no --json")
	}
	_, err := io.WriteString(cmd.OutOrStdout(), pricing.DefaultFile)
	return err
}

func (s *adviseSettings) run(cmd *cobra.Command, table string) error {
	applyTrust(cmd)
	if err := errors.Join(failOver(cmd, "endpoint", failoverVariable), failOver(cmd, "endpoint-url", failoverAPIVariable)); err != nil {
		return err
	}
	if s.endpoint != "" && !cmd.Flags().Changed("endpoint-url") && !lacksAPI(cmd, s.endpoint) {
		s.api.URL = s.endpoint
	}
	since, err := time.ParseDuration(days.Expand(s.since))
	switch {
	case err != nil || since < time.Minute || since > history.Retention:
		return fmt.Errorf("invalid --since %q: use a duration from 1m to %s, such as 90m, 24h or 7d", s.since, formatDuration(history.Retention))
	case s.sample != 0 && (s.sample < time.Second || s.sample > insights.MaxSample):
		return fmt.Errorf("--sample must be 0, or between 1s and %v", insights.MaxSample)
	case s.api.URL == migrate.AWS:
		return errors.New("the endpoint must be a Roundtable node: AWS lacks the metrics that the checks need")
	}
	prices, err := readPrices(s.prices)
	if err != nil {
		return err
	}
	client, err := s.api.Connect(cmd.Context())
	if err != nil {
		return err
	}
	api := client.SDKConfig()
	ctx := operations.WithTrust(cmd.Context(), operations.Trust{CAFile: s.api.CAFile})
	if s.api.Profile != "" {
		ctx = operations.WithCredentials(ctx, api.Credentials)
	}
	// The keys of a local node must not be taken for those of the one that was named.
	if cmd.Flags().Changed("endpoint-url") {
		s.endpoint = cmp.Or(s.endpoint, s.api.URL)
	}
	observed, err := gather.Table(ctx, table, gather.Options{API: api, HotKeys: s.hotKeys, Since: since, Sample: s.sample})
	if err != nil {
		return err
	}
	report := advise.Analyze(observed, prices)
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), report)
	}
	_, err = io.WriteString(cmd.OutOrStdout(), report.Text())
	return err
}

func (s *adviseSettings) hotKeys(ctx context.Context, table string, q insights.Query) (report *insights.Report, err error) {
	endpoint := s.endpoint
	if endpoint == "" {
		if endpoint, err = defaultPorts.Discover(ctx, operations.PreferDev); err != nil {
			return nil, err
		}
	}
	report, err = operations.HotKeys(ctx, endpoint, table, q)
	refusal, refused := errors.AsType[*operations.Refusal](err)
	if err != nil && (!refused || refusal.Code == http.StatusNotFound) {
		return nil, fmt.Errorf("%s: %v; set --endpoint to a node's operations port (8080 by default)", endpoint, err)
	}
	return report, err
}

func readPrices(path string) (pricing.Prices, error) {
	if path == "" {
		return pricing.Parse([]byte(pricing.DefaultFile))
	}
	file, err := os.ReadFile(path)
	if err != nil {
		return pricing.Prices{}, fmt.Errorf("read the prices: %w", err)
	}
	prices, err := pricing.Parse(file)
	if err != nil {
		return prices, fmt.Errorf("read the prices %s: %w", path, err)
	}
	return prices, nil
}
