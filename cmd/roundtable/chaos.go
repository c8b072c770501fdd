package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
)

// chaosSettings holds the flags of `roundtable chaos`.
type chaosSettings struct {
	duration          time.Duration
	seed              uint64
	faults            []string
	dir               string
	endpoints         []string
	accessKey, secret string
	tls               *tls.Config
	own               []string
	json              bool
}

func chaosCommand() *cobra.Command {
	var s chaosSettings
	cmd := &cobra.Command{
		Use:   "chaos",
		Short: "Inject faults under load and check that no write is lost",
		Long: `Injects one fault after another while clients read and write in three regions.
After healing each fault, it checks the consistency guarantees. It exits 1 if a
write was lost, the regions did not converge, or another guarantee was violated.

By default it starts three regions of three local processes each, and removes them
on exit. After a violation it keeps their data and logs and prints the location.
One application increments a counter, evacuates its table and switches regions.
Another increments counters in all regions at once, with attribute-level merge.
A third transfers money between the same accounts of a strong table from all
regions, and restores that table.
--faults selects from:

  kill       kill -9 of one node, two nodes, a region or all nodes
  restart    graceful rolling restart of a region
  pause      SIGSTOP of nodes, as in a VM migration
  cut        network partitions between regions or nodes, including one-way ones
  slow-net   added latency between regions
  slow-disk  slow Raft log syncs on one node or in a whole region
  full-disk  a full disk on one node (needs Linux and permission to mount)
  damage     a flipped bit, zeroed page, truncation or missing file on one node,
             which must give no wrong response and repair itself
  clock      clock skew of up to 10 minutes for a node, or 2 seconds for a region
  partial    one link, or a node's LAN or WAN, is down, one-way, flapping or drops
             large packets; requests and replication must recover in 15 seconds.
             Runs only if selected, and needs an otherwise idle machine
  takeover   a region is killed or cut off, and another takes over its clients of
             the global endpoint; they must return with all acknowledged writes.
             Runs only if selected

With --endpoint, it uses temporary tables in existing regions. Inject faults
yourself, or pass --fault "name=command;command". The command after the last
semicolon heals the fault. Evacuation, attribute-level merge and strong tables
are not checked.

Ctrl-C ends the current round, heals the fault, runs the checks and prints the result.`,
		Example: `  roundtable chaos
  roundtable chaos --duration 1h --seed 7
  roundtable chaos --faults kill,cut
  roundtable chaos --endpoint http://127.0.0.1:8001,http://127.0.0.1:8002,http://127.0.0.1:8003
  roundtable chaos --endpoint http://10.0.1.5:8000 --fault "node b=ssh b systemctl kill -s KILL roundtable;ssh b systemctl start roundtable"`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := settle(cmd); err != nil {
				return err
			}
			if !cmd.Flags().Changed("seed") {
				s.seed = rand.Uint64N(1_000_000)
			}
			target, err := findLoadTarget(cmd, &s.endpoints)
			if err != nil {
				return err
			}
			if s.accessKey == "" && s.secret == "" {
				s.accessKey, s.secret = target.accessKey, target.secretKey
			}
			s.tls, s.json = target.tls, cli.WantsJSON(cmd)
			return s.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	f := cmd.Flags()
	f.DurationVar(&s.duration, "duration", time.Minute, "how long to run; the last round is completed")
	f.Uint64Var(&s.seed, "seed", 0, "seed that determines the sequence of faults (default: random)")
	f.StringSliceVar(&s.faults, "faults", nil, "faults to inject, from: "+strings.Join(chaos.Kinds(), ",")+" (default all but partial and takeover)")
	f.StringVar(&s.dir, "dir", "", "data directory (default: a temporary directory)")
	declareEndpoint(cmd, &s.endpoints, "API port of an existing node, as URL or HOST:PORT; prefix it with REGION= if signatures are verified")
	ignoreVariable(cmd, "endpoint") // a variable for other commands must not put load on existing regions
	loadTargetFlag(cmd)
	f.StringVar(&s.accessKey, "access-key", "", "access key ID for --endpoint (default with https: AWS_ACCESS_KEY_ID, with its secret)")
	f.StringVar(&s.secret, "secret-key", "", "secret access key for --endpoint")
	f.StringArrayVar(&s.own, "fault", nil, "custom fault, as name=inject command;heal command (repeatable)")
	cli.JSONFlag(cmd)
	return cmd
}

func (s *chaosSettings) run(ctx context.Context, out, progress io.Writer) error {
	// A reader that closes the pipe, such as head, must not prevent the cleanup of the regions.
	signal.Ignore(syscall.SIGPIPE)
	if !s.json {
		progress = out
	}
	o := chaos.Options{
		Duration: s.duration, Seed: s.seed, Table: chaos.TableName(),
		Log: func(line string) { fmt.Fprintln(progress, line) },
	}
	own, err := s.check()
	if err != nil {
		return err
	}
	if len(s.endpoints) == 0 {
		return s.runLocal(ctx, o, out)
	}
	var endpoints []chaos.Endpoint
	for _, text := range s.endpoints {
		e, err := chaos.ParseEndpoint(text)
		if err != nil {
			return err
		}
		e.TLS = s.tls
		endpoints = append(endpoints, e)
	}
	if o.Regions, err = chaos.Connect(ctx, endpoints, o.Table, s.accessKey, s.secret); err != nil {
		return err
	}
	o.Plan = chaos.NewPlan(own...)
	return s.attempt(ctx, o, out, func(*chaos.Result) {})
}

// check validates the flags, and builds faults from the user's commands.
func (s *chaosSettings) check() ([]fault.Fault, error) {
	switch {
	case s.duration <= 0:
		return nil, errors.New("--duration must be positive")
	case len(s.endpoints) > 0 && len(s.faults) > 0:
		return nil, errors.New("--faults cannot be used with --endpoint: define custom faults with --fault")
	case len(s.endpoints) == 0 && len(s.own) > 0:
		return nil, errors.New("--fault requires --endpoint")
	case (s.accessKey == "") != (s.secret == ""):
		return nil, errors.New("--access-key and --secret-key must be set together")
	}
	var own []fault.Fault
	for _, text := range s.own {
		name, commands, _ := strings.Cut(text, "=")
		at := strings.LastIndex(commands, ";")
		if name == "" || at <= 0 || strings.TrimSpace(commands[at+1:]) == "" {
			return nil, fmt.Errorf("--fault %q is not name=command;command", text)
		}
		own = append(own, fault.Fault{
			Name:  name,
			Begin: func(ctx context.Context) error { return run(ctx, commands[:at], "") },
			End:   func(ctx context.Context) error { return run(ctx, commands[at+1:], "") },
		})
	}
	return own, chaos.CheckKinds(s.faults)
}

// runLocal starts local regions and injects faults into them.
func (s *chaosSettings) runLocal(ctx context.Context, o chaos.Options, out io.Writer) error {
	keepPrivate()
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	var notIsolated error
	if len(s.faults) == 0 || slices.Contains(s.faults, "full-disk") {
		notIsolated = chaos.IsolateMounts(binary)
	}
	o.Log("Starting three regions of three nodes")
	regions, err := chaos.Start(ctx, binary, s.dir, s.faults)
	if err != nil {
		return err
	}
	if regions.Missing != nil {
		o.Log(fmt.Sprintf("Skipping the full-disk fault: %v", regions.Missing))
	}
	if notIsolated != nil && len(regions.Mounted) > 0 {
		o.Log(fmt.Sprintf("If this process is killed, unmount the disks below %s: %v", regions.Dir, notIsolated))
	}
	o.Regions, o.Plan = regions.Regions, regions.Plan
	keep := false
	err = s.attempt(ctx, o, out, func(r *chaos.Result) {
		r.Fail(regions.Failures())
		if keep = r.Err() != nil; keep {
			r.Kept = regions.Dir
		}
	})
	if failed := regions.Close(keep); failed != nil {
		o.Log("Cleanup failed: " + failed.Error())
	}
	return err
}

// attempt runs the test and prints the result, which complete can amend first.
func (s *chaosSettings) attempt(ctx context.Context, o chaos.Options, out io.Writer, complete func(*chaos.Result)) error {
	defer context.AfterFunc(ctx, func() {
		o.Log("Healing and checking; press Ctrl-C again to exit immediately")
		signal.Reset(os.Interrupt, syscall.SIGTERM)
	})()
	result, err := chaos.Run(ctx, o)
	if err != nil {
		return err
	}
	complete(result)
	if s.json {
		err = cli.PrintJSON(out, result)
	} else {
		fmt.Fprintln(out)
		err = result.Write(out)
	}
	if result.Err() != nil {
		return errReported
	}
	return err
}
