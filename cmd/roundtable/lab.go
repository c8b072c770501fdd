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

	"github.com/roundtabledb/roundtable/cmd/dynamo"
	"github.com/roundtabledb/roundtable/cmd/lab"
)

// labSettings is what `roundtable lab` can be told.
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
		Short: "Replay a conflict between regions, and see which write wins",
		Long: `Replays a scenario: who writes what in which region, while links break, clocks
differ or regions stop. It shows step by step what each region holds, which write
won and why, and what was lost. It exits 0 only if the regions held what the
scenario expects.

A scenario is a YAML file, or the name of one that comes with the program. To write
one for your own data, begin with what --show prints.

It starts the regions itself, in this process, and removes them at the end. With
--endpoint it uses regions that run already: it makes the scenario's tables there,
which must not exist, and drops them at the end. With --operations, too, it keeps
them apart where the scenario says so, by pausing the replication of these tables.
Scenarios that stop regions or change their time are refused there.`,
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
			return s.run(cmd.Context(), args, cmd.OutOrStdout())
		},
	}
	f := cmd.Flags()
	f.BoolVar(&s.list, "list", false, "list the scenarios that come with the program")
	f.BoolVar(&s.show, "show", false, "print the scenario's file instead of replaying it")
	f.BoolVar(&s.json, "json", false, "a line of JSON for each step")
	f.StringArrayVar(&s.endpoints, "endpoint", nil, "region=URL of a region that runs already; once for each region")
	f.StringArrayVar(&s.operations, "operations", nil, "region=URL of the operations port of one of its nodes, on this machine or by a tunnel; once for each region")
	f.StringVar(&s.accessKey, "access-key", "lab", "access key id for them")
	f.StringVar(&s.secret, "secret-key", "lab", "secret access key for them")
	f.StringVar(&s.logLevel, "log-level", "error", "debug, info, warn or error")
	return cmd
}

func (s *labSettings) run(ctx context.Context, args []string, out io.Writer) error {
	// Whoever reads no further, as head does, must not keep the lab from cleaning up.
	signal.Ignore(syscall.SIGPIPE)
	if s.list {
		return listScenarios(out)
	}
	if len(args) == 0 {
		return errors.New("name a scenario: roundtable lab --list has some")
	}
	text, shipped := lab.ShippedText(args[0])
	if s.show {
		if !shipped {
			return fmt.Errorf("no scenario %q comes with the program, only %s", args[0], strings.Join(lab.Shipped(), ", "))
		}
		_, err := out.Write(text)
		return err
	}
	read := func() (*lab.Scenario, error) { return lab.Read(args[0]) }
	if shipped {
		read = func() (*lab.Scenario, error) { return lab.Parse(text) }
	}
	scenario, err := read()
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("there is no file %s, and no scenario of that name, only %s", args[0], strings.Join(lab.Shipped(), ", "))
	}
	if err != nil {
		return err
	}
	o := lab.Options{Tell: lab.Text(out)}
	if s.json {
		o.Tell = lab.Lines(out)
	}
	if len(s.endpoints)+len(s.operations) > 0 {
		return s.visit(ctx, scenario, o)
	}
	return s.start(ctx, scenario, o)
}

func listScenarios(out io.Writer) error {
	for _, name := range lab.Shipped() {
		text, _ := lab.ShippedText(name)
		s, err := lab.Parse(text)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if _, err := fmt.Fprintf(out, "%-10s %s\n", name, s.Title); err != nil {
			return err
		}
	}
	return nil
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
			return nil, fmt.Errorf("region %s has two endpoints: give one of them", region)
		}
		all[region] = address
	}
	return all, nil
}

// start replays a scenario in regions that last as long.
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
