package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/cmd/tools/lab"
)

// labSettings holds the flags of `roundtable lab`.
type labSettings struct {
	list, show, json      bool
	endpoints, operations []string
	accessKey, secret     string
	logLevel              string
}

func labCommand() *cobra.Command {
	var s labSettings
	cmd := &cobra.Command{
		Use:   "lab SCENARIO",
		Short: "Replay a conflict between regions and show which write wins",
		Long: `Replays a scenario of writes in several regions, with network partitions, clock skew
and outages. For each step it shows each region's items, which write won and why, what
was merged, and what was lost. It exits 0 only if the scenario's expectations are met.
--json prints one line per step.

SCENARIO is a YAML file or the name of a built-in scenario. To write your own, start
from the output of --show.

By default it runs temporary regions in this process. With --endpoint, it creates the
scenario's tables in existing regions and deletes them afterwards; the tables must
not already exist. Add --operations to simulate partitions by pausing replication of
those tables. Scenarios that stop regions, change clocks or have strong tables cannot
use --endpoint.`,
		Example: `  roundtable lab --list
  roundtable lab cart
  roundtable lab --show cart > mine.yaml
  roundtable lab mine.yaml
  roundtable lab cart --endpoint us-east-1=http://127.0.0.1:8001 --endpoint eu-west-1=http://127.0.0.1:8002`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := settle(cmd); err != nil {
				return err
			}
			s.json = cli.WantsJSON(cmd)
			return s.run(cmd.Context(), args, cmd.OutOrStdout())
		},
	}
	f := cmd.Flags()
	f.BoolVar(&s.list, "list", false, "list the built-in scenarios")
	f.BoolVar(&s.show, "show", false, "print the scenario's file instead of replaying it")
	cli.JSONFlag(cmd)
	declareEndpoint(cmd, &s.endpoints, "API port of an existing region, as REGION=URL or REGION=HOST:PORT")
	f.StringArrayVar(&s.operations, "operations", nil, "a node's operations port, local or tunneled, as region=URL (once per region)")
	f.Lookup("operations").Value, f.Lookup("operations").DefValue = newEndpointValue(f.Lookup("operations").Value), ""
	f.StringVar(&s.accessKey, "access-key", "lab", "access key ID for --endpoint")
	f.StringVar(&s.secret, "secret-key", "lab", "secret access key for --endpoint")
	f.StringVar(&s.logLevel, "log-level", "error", "log level: debug, info, warn or error")
	return cmd
}

func (s *labSettings) run(ctx context.Context, args []string, out io.Writer) error {
	// A reader that closes the pipe, such as head, must not prevent the lab's cleanup.
	signal.Ignore(syscall.SIGPIPE)
	if s.list {
		return s.listScenarios(out)
	}
	if len(args) == 0 {
		return errors.New("specify a scenario; see roundtable lab --list")
	}
	text, builtin := lab.BuiltinText(args[0])
	if s.show {
		if !builtin {
			return fmt.Errorf("unknown scenario %q; built-in scenarios: %s", args[0], strings.Join(lab.Builtin(), ", "))
		}
		if s.json {
			return cli.PrintJSON(out, cli.Object{"name": args[0], "text": string(text)})
		}
		_, err := out.Write(text)
		return err
	}
	read := func() (*lab.Scenario, error) { return lab.Read(args[0]) }
	if builtin {
		read = func() (*lab.Scenario, error) { return lab.Parse(text) }
	}
	scenario, err := read()
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("no file or scenario named %s; built-in scenarios: %s", args[0], strings.Join(lab.Builtin(), ", "))
	}
	if err != nil {
		return err
	}
	o := lab.Options{OnStep: lab.Text(out)}
	if s.json {
		o.OnStep = lab.Lines(out)
	}
	if len(s.endpoints)+len(s.operations) > 0 {
		return s.visit(ctx, scenario, o)
	}
	return s.start(ctx, scenario, o)
}

func (s *labSettings) listScenarios(out io.Writer) error {
	var list []cli.Object
	var table strings.Builder
	for _, name := range lab.Builtin() {
		text, _ := lab.BuiltinText(name)
		scenario, err := lab.Parse(text)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		list = append(list, cli.Object{"name": name, "title": scenario.Title})
		fmt.Fprintf(&table, "%-10s %s\n", name, scenario.Title)
	}
	if s.json {
		return cli.PrintJSON(out, list)
	}
	_, err := io.WriteString(out, table.String())
	return err
}

// visit replays a scenario in regions that run already.
func (s *labSettings) visit(ctx context.Context, scenario *lab.Scenario, o lab.Options) error {
	endpoints, err := byRegion(s.endpoints)
	if err != nil {
		return err
	}
	o.Endpoints = map[string]dynamo.Endpoint{}
	for region, address := range endpoints {
		o.Endpoints[region] = labEndpoint(region, address, s.accessKey, s.secret)
	}
	ports, err := byRegion(s.operations)
	if err != nil {
		return err
	}
	if len(ports) > 0 {
		if o.Links, err = newLabPauses(ctx, scenario, ports); err != nil {
			return err
		}
	}
	return lab.Run(ctx, scenario, o)
}

// byRegion reads endpoints of the form region=URL.
func byRegion(endpoints []string) (map[string]string, error) {
	all := map[string]string{}
	for _, e := range endpoints {
		region, address, _ := strings.Cut(e, "=")
		if u, err := url.Parse(address); err != nil || region == "" || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
			return nil, fmt.Errorf("endpoint %q is not region=URL", e)
		}
		if _, ok := all[region]; ok {
			return nil, fmt.Errorf("region %s has two endpoints: specify only one", region)
		}
		all[region] = address
	}
	return all, nil
}

// start replays a scenario in temporary regions.
func (s *labSettings) start(ctx context.Context, scenario *lab.Scenario, o lab.Options) error {
	logger, err := newLogger(s.logLevel, "text")
	if err != nil {
		return err
	}
	keepPrivate()
	ctx, failed := context.WithCancelCause(ctx)
	defer failed(nil)
	regions, err := startLabRegions(ctx, scenario.Regions, failed, logger)
	if err != nil {
		return err
	}
	o.Endpoints, o.Links, o.Control = regions.endpoints(), regions, regions
	return errors.Join(lab.Run(ctx, scenario, o), regions.close())
}
