package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/tools/tour"
	"github.com/roundtabledb/roundtable/region/admin/console"
)

// demoRegions are the regions of the demo, in the order of their ports.
var demoRegions = []string{"us-east-1", "eu-west-1", "ap-northeast-1"}

const demoNodes = 3

// stateDir is where dev and the demo keep their data unless told otherwise.
const stateDir = ".roundtable"

func demoCommand() *cobra.Command {
	var d demo
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run three regions in one process, with a guided tour",
		Long: `Runs three regions of three nodes each in one process: us-east-1, eu-west-1 and
ap-northeast-1. Nodes connect over loopback with gRPC and mTLS, and latency between
regions is simulated. A tour then uses the public API to show a global table,
replication, conflicts, the restore of a deleted table, an evacuation, failover under
load, a network partition and convergence.

Each region has its own endpoint. The next port is the global endpoint, which sends
each request to the region that it is signed for, or to its successor after a failover.

Afterwards it keeps running and prints commands to try. With --once it exits
instead, with status 0 only if every check passed.`,
		Example: `  roundtable demo
  roundtable demo --once
  roundtable demo --wan-delay 120ms --port 9001`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := settle(cmd); err != nil {
				return err
			}
			return d.run(cmd.Context())
		},
	}
	f := cmd.Flags()
	f.BoolVar(&d.once, "once", false, "exit after the tour")
	f.IntVar(&d.port, "port", 8001, "first of four consecutive ports: the three regions' DynamoDB endpoints and the global endpoint; 0 picks free ports")
	f.DurationVar(&d.wanDelay, "wan-delay", 40*time.Millisecond, "one-way latency between regions")
	f.StringVar(&d.data.dir, "data", filepath.Join(stateDir, "demo"), "data directory, deleted on exit")
	f.StringVar(&d.logLevel, "log-level", "error", "log level: debug, info, warn or error")
	localStoreFlags(f, &d.store)
	destinationFlags(f, d.destinations.Drivers())
	return cmd
}

func (d *demo) run(ctx context.Context) error {
	logger, err := newLogger(d.logLevel, "text")
	if err != nil {
		return err
	}
	d.logger = logger
	if err := d.choosePorts(); err != nil {
		return err
	}
	fmt.Printf("Starting three regions of three nodes, %s apart, with data under %s\n", d.wanDelay, d.data.dir)
	begin := time.Now()
	if err := d.start(ctx); err != nil {
		return errors.Join(err, d.close())
	}
	fmt.Printf("All nodes are ready after %s\n\n", time.Since(begin).Round(time.Millisecond))
	fmt.Printf("Global endpoint: http://%s\nIt serves the clients of all regions, and follows their failovers.\n\n", d.globalEndpoint())
	table := "tour-" + time.Now().UTC().Format("20060102-150405")
	err = tour.Run(ctx, tour.Options{
		Regions: d.regions(), Environment: d, Table: table, Restore: true, Out: os.Stdout,
		EvacuateEndpoint: d.endpoint(0), GlobalEndpoint: "http://" + d.globalEndpoint(),
	})
	if err == nil && !d.once {
		d.invite(table)
		err = d.stay(ctx)
	}
	return errors.Join(reported(err), d.close())
}

// invite prints what to try, as it can be pasted into a shell.
func (d *demo) invite(table string) {
	first, last := d.regions()[0], d.regions()[len(demoRegions)-1]
	// Not before the tour, whose checks fail if someone else changes its table.
	fmt.Printf("\nConsole: %s%s\n", first.Endpoint, console.Path)
	fmt.Print("\nPress Ctrl-C to stop the regions and delete their data. Try in another terminal:\n\n")
	fmt.Print(anyCredentials(first.Name))
	fmt.Printf("  aws dynamodb put-item --endpoint-url %s --table-name %s --item '{\"pk\":{\"S\":\"hello\"},\"v\":{\"S\":\"world\"}}'\n", first.Endpoint, table)
	fmt.Printf("  aws dynamodb get-item --endpoint-url %s --table-name %s --key '{\"pk\":{\"S\":\"hello\"}}'\n", last.Endpoint, table)
	fmt.Printf("  %s status --endpoint %s\n", os.Args[0], first.Endpoint)
}

// stay waits for the user, or for a node that fails.
func (d *demo) stay(ctx context.Context) error {
	select {
	case err := <-d.failed:
		return err
	case <-ctx.Done():
		return nil
	}
}

func (d *demo) regions() []tour.Region {
	var all []tour.Region
	for i, name := range demoRegions {
		all = append(all, tour.Region{Name: name, Endpoint: "http://" + d.endpoint(i)})
	}
	return all
}
