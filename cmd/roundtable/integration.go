package main

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl"
)

func integrationCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "integration",
		Short: "Keep a copy of a table in PostgreSQL or Redshift (zero-ETL)",
		Long: `An integration loads a table into a SQL database, and then applies its changes continuously
or at a refresh interval. The table needs point-in-time recovery, and the nodes need --warehouse.`,
		Example: `  roundtable integration create orders --table Orders --to reports
  roundtable integration describe orders`,
	}
	cmd.AddCommand(createIntegrationCommand(), listIntegrationsCommand(), describeIntegrationCommand(),
		updateIntegrationCommand(), enableIntegrationCommand(), deleteIntegrationCommand())
	return cmd
}

var integrations = destinationKind[zeroetl.Description]{
	collection: "/integrations", reserved: ".", invalidName: "%q is not the name of an integration", omitEndpoint: true,
	showList: showIntegrations, show: showIntegration,
}

func createIntegrationCommand() *cobra.Command {
	var r zeroetl.Request
	var interval time.Duration
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Start copying a table to a warehouse",
		Long: `Reserves the target table's name and starts the initial load. The target table appears once
the load is complete. An existing table is refused, except that --reuse-target takes over one
that a deleted integration has left.`,
		Example: `  roundtable integration create orders --table Orders --to reports
  roundtable integration create orders-eu --table Orders --to reports --target-schema eu`,
	}
	f := cmd.Flags()
	f.StringVar(&r.Table, "table", "", "source table")
	// Not --warehouse, which would take the nodes' URLs from ROUNDTABLE_WAREHOUSE.
	f.StringVar(&r.Warehouse, "to", "", "name of a warehouse that is configured on the nodes")
	f.StringVar(&r.TargetSchema, "target-schema", zeroetl.DefaultSchema, "existing schema of the target table")
	f.StringVar(&r.TargetTable, "target-table", "", "name of the target table (default: the source's, in lower case)")
	f.BoolVar(&r.ReuseTarget, "reuse-target", false, "replace the rows of a target table that a deleted integration has left, keeping its views and grants")
	f.DurationVar(&interval, "refresh-interval", 0, refreshIntervalHelp+" (default: 15m for Redshift, 0 for PostgreSQL)")
	return integrations.change(cmd, destinationChange[zeroetl.Description]{
		action: "create",
		request: func() (url.Values, any, error) {
			// A URL may have a password, which must not reach the audit log.
			if r.Table == "" || r.Warehouse == "" || strings.ContainsAny(r.Warehouse, ":@=") {
				return nil, nil, errors.New("set --table to the source table, and --to to the name of a warehouse in the nodes' --warehouse")
			}
			query := url.Values{"source": {r.Table}, "warehouse": {r.Warehouse}, "target-schema": {r.TargetSchema}, "target-table": {r.TargetTable}}
			if r.ReuseTarget {
				query.Set("reuse-target", "true")
			}
			if f.Changed("refresh-interval") {
				query.Set("refresh-interval", interval.String())
			}
			return query, nil, nil
		},
		outcome: func(d *zeroetl.Description) (string, error) {
			if interval != 0 && d.RefreshInterval() != interval {
				return "", fmt.Errorf("integration %s was created, but the node is too old for a refresh interval: upgrade, and run roundtable integration update", d.Name)
			}
			return fmt.Sprintf("Created integration %s. Loading table %s into %s of warehouse %s. Changes are applied %s.",
				d.Name, d.Table, d.Target, d.Warehouse, zeroetl.RefreshSchedule(d.RefreshInterval())), nil
		},
	})
}

const refreshIntervalHelp = "time between updates of the warehouse, in whole minutes up to 12h; 0 applies changes continuously"

func updateIntegrationCommand() *cobra.Command {
	var interval time.Duration
	cmd := &cobra.Command{
		Use:   "update NAME",
		Short: "Change an integration's refresh interval",
		Long: `With a refresh interval, an integration uses its warehouse only at multiples of the interval, and
only if the table has changed. Changes that are waiting are applied when the interval changes.`,
		Example: `  roundtable integration update orders --refresh-interval 1h`,
	}
	cmd.Flags().DurationVar(&interval, "refresh-interval", 0, refreshIntervalHelp)
	return integrations.change(cmd, destinationChange[zeroetl.Description]{
		action: "update",
		request: func() (url.Values, any, error) {
			if !cmd.Flags().Changed("refresh-interval") {
				return nil, nil, errors.New("set --refresh-interval")
			}
			return url.Values{"refresh-interval": {interval.String()}}, nil, nil
		},
		outcome: func(d *zeroetl.Description) (string, error) {
			return fmt.Sprintf("Updated integration %s. Changes are applied %s.", d.Name, zeroetl.RefreshSchedule(d.RefreshInterval())), nil
		},
	})
}

func enableIntegrationCommand() *cobra.Command {
	return integrations.change(&cobra.Command{
		Use:   "enable NAME",
		Short: "Start an integration that was restored with a lost region",
		Long: `Takes over the target table of the lost region's integration and reloads it. Readers see the old
rows until the load is complete. Do not use it while the original region still writes that table.`,
		Example: `  roundtable integration enable orders`,
	}, destinationChange[zeroetl.Description]{
		action: "enable",
		outcome: func(d *zeroetl.Description) (string, error) {
			return fmt.Sprintf("Enabled integration %s. Loading table %s into %s of warehouse %s.", d.Name, d.Table, d.Target, d.Warehouse), nil
		},
	})
}

func listIntegrationsCommand() *cobra.Command {
	return integrations.list(&cobra.Command{
		Use:     "list",
		Short:   "List the region's integrations",
		Long:    `Lists the region's integrations with their state, lag and current error.`,
		Example: `  roundtable integration list`,
	}, nil)
}

func describeIntegrationCommand() *cobra.Command {
	return integrations.describe(&cobra.Command{
		Use:     "describe NAME",
		Short:   "Show an integration's state, lag and last error",
		Long:    `Shows an integration's target, state, lag, row counts and last error.`,
		Example: `  roundtable integration describe orders`,
	})
}

func deleteIntegrationCommand() *cobra.Command {
	var o zeroetl.DeleteOptions
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Stop an integration, and keep or drop its target table",
		Long:  `Stops an integration and removes its state from the warehouse. The target table is kept unless --drop-table is set.`,
		Example: `  roundtable integration delete orders
  roundtable integration delete orders --drop-table`,
		Args: integrations.checkName,
	}
	cmd.Flags().BoolVar(&o.DropTable, "drop-table", false, "also drop the target table and its view")
	cmd.Flags().BoolVar(&o.Force, "force", false, "delete the integration even if the warehouse cannot be cleaned up")
	return operatorCommand(cmd, func(endpoint string, args []string) error {
		query := url.Values{"drop-table": {strconv.FormatBool(o.DropTable)}, "force": {strconv.FormatBool(o.Force)}}
		if err := operations.Change(cmd.Context(), endpoint, operations.Path("/integrations/%s/delete?", args[0])+query.Encode()); err != nil {
			return err
		}
		outcome := "Its target table was kept."
		if o.Force {
			outcome = "Its tables may remain in the warehouse."
		} else if o.DropTable {
			outcome = "Its target table was dropped."
		}
		return cli.PrintOutcome(cmd, cli.Object{"deleted": args[0], "dropTable": o.DropTable, "force": o.Force}, "Deleted integration %s. %s", args[0], outcome)
	})
}

func integrationState(d zeroetl.Description) string {
	state := string(d.State)
	if d.Job != "" {
		state += fmt.Sprintf(" %d%%", int(100*d.Progress))
	}
	if d.Failing {
		state += ", failing"
	}
	return state
}

func integrationLag(d zeroetl.Description) time.Duration {
	return time.Duration(d.LagSeconds) * time.Second
}

func showIntegrations(out io.Writer, all []zeroetl.Description) error {
	return cli.PrintList(out, all, "No integrations.", "NAME\tTABLE\tWAREHOUSE\tTARGET\tSTATE\tLAG\tERROR", func(d zeroetl.Description) []any {
		problem := "-"
		if d.Failing {
			problem = oneLine(d.LastError)
		}
		return []any{d.Name, d.Table, d.Warehouse, d.Target, integrationState(d), integrationLag(d), problem}
	})
}

func showIntegration(out io.Writer, d zeroetl.Description) error {
	var keys []string
	for _, c := range d.Target.Keys {
		keys = append(keys, fmt.Sprintf("%s (%s, from %q)", c.Name, c.Kind, c.Attribute))
	}
	var watermark, lastError string
	if !d.Watermark.IsZero() {
		watermark = d.Watermark.Format(time.RFC3339)
	}
	if d.LastError != "" {
		lastError = d.LastErrorTime.Format(time.RFC3339) + " " + oneLine(d.LastError)
	}
	refresh := zeroetl.RefreshSchedule(d.RefreshInterval())
	if d.RefreshSeconds > 0 && d.State == zeroetl.Active && !d.NextRefresh.IsZero() {
		refresh += ", next due at " + d.NextRefresh.Format(time.RFC3339)
	}
	return cli.PrintFields(out, [][2]string{
		{"Name", d.Name}, {"Table", d.Table}, {"Warehouse", d.Warehouse}, {"Target", d.Target.String()},
		{"Key columns", strings.Join(keys, ", ")}, {"State", integrationState(d)}, {"Node", string(d.Node)}, {"Load job", d.Job},
		{"Watermark", watermark}, {"Lag", integrationLag(d).String()}, {"Refresh", refresh},
		{"Rows written", strconv.FormatInt(d.Rows, 10)}, {"Rows altered", strconv.FormatInt(d.Altered, 10)},
		{"Last reload", d.ReloadReason}, {"Last error", lastError},
	})
}
