package main

import (
	"context"
	"encoding/json"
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

	"github.com/roundtabledb/roundtable/cmd/chaos"
	"github.com/roundtabledb/roundtable/cmd/chaos/fault"
)

// chaosSettings is what `roundtable chaos` can be told.
type chaosSettings struct {
	duration          time.Duration
	seed              uint64
	faults            []string
	dir               string
	endpoints         []string
	accessKey, secret string
	own               []string
	json              bool
}

func chaosCommand() *cobra.Command {
	var s chaosSettings
	cmd := &cobra.Command{
		Use:   "chaos",
		Short: "Break regions again and again while clients write, and see that nothing is lost",
		Long: `Has clients read and write in three regions while one thing after the other breaks.
Each time that all is healed it checks every promise, and in the end it says what
became of the writes. It exits 1 if one was lost, if regions do not come to hold the
same, or if anything else that is promised did not hold.

It starts three regions of three nodes itself, as processes on this machine, and
removes them at the end. If a promise was broken, their data and logs stay, and it says
where. --faults chooses what breaks:

  kill       nodes, two of three, whole regions and all at once (kill -9)
  restart    the nodes of a region in turn, in good order
  pause      nodes, as when a virtual machine is moved (SIGSTOP)
  cut        regions or nodes from all others, or from one, also one way only
  slow-net   the links between regions
  slow-disk  the disk of a node's log, or of those of a region
  full-disk  the disk of a node; on Linux, for those who may mount one
  clock      of nodes, up to 10 minutes off, or of whole regions, up to 2 seconds

With --endpoints it works on regions that run already, in tables of its own, which it
removes. What breaks there is up to you, or to commands that you give as --fault
"name=command;command": the first breaks something, and the one behind the last
semicolon heals it.

Ctrl-C ends the round that is under way: it heals, checks, and prints what came of it
all.`,
		Example: `  roundtable chaos
  roundtable chaos --duration 1h --seed 7
  roundtable chaos --faults kill,cut
  roundtable chaos --endpoints http://127.0.0.1:8001,http://127.0.0.1:8002,http://127.0.0.1:8003
  roundtable chaos --endpoints http://10.0.1.5:8000 --fault "node b=ssh b systemctl kill -s KILL roundtable;ssh b systemctl start roundtable"`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := settle(cmd); err != nil {
				return err
			}
			if !cmd.Flags().Changed("seed") {
				s.seed = rand.Uint64N(1_000_000)
			}
			return s.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	f := cmd.Flags()
	f.DurationVar(&s.duration, "duration", time.Minute, "how long to go on; the round that is under way then is finished")
	f.Uint64Var(&s.seed, "seed", 0, "the same gives the same faults in the same order (default: another each time)")
	f.StringSliceVar(&s.faults, "faults", nil, "what breaks: some of "+strings.Join(chaos.Kinds(), ",")+" (default all)")
	f.StringVar(&s.dir, "dir", "", "where the nodes store their data (default: where temporary files go)")
	f.StringSliceVar(&s.endpoints, "endpoints", nil, "URLs of regions that run already; as region=URL where signatures are checked; several of one region are its nodes")
	f.StringVar(&s.accessKey, "access-key", "", "access key id for them")
	f.StringVar(&s.secret, "secret-key", "", "secret access key for them")
	f.StringArrayVar(&s.own, "fault", nil, "name=command that breaks them;command that heals them; more than once")
	f.BoolVar(&s.json, "json", false, "print the result as JSON; what happens goes to standard error")
	return cmd
}

func (s *chaosSettings) run(ctx context.Context, out, progress io.Writer) error {
	// Whoever reads no further, as head does, must not keep the regions from being removed.
	signal.Ignore(syscall.SIGPIPE)
	if !s.json {
		progress = out
	}
	o := chaos.Options{
		Duration: s.duration, Seed: s.seed, Table: chaos.TableName(),
		Tell: func(line string) { fmt.Fprintln(progress, line) },
	}
	own, err := s.check()
	if err != nil {
		return err
	}
	if len(s.endpoints) == 0 {
		return s.here(ctx, o, out)
	}
	var endpoints []chaos.Endpoint
	for _, text := range s.endpoints {
		e, err := chaos.ParseEndpoint(text)
		if err != nil {
			return err
		}
		endpoints = append(endpoints, e)
	}
	if o.Regions, err = chaos.Connect(ctx, endpoints, o.Table, s.accessKey, s.secret); err != nil {
		return err
	}
	o.Plan = chaos.Given(own...)
	return s.attempt(ctx, o, out, func(*chaos.Result) {})
}

// check says what is wrong with what was asked for, and makes faults of commands.
func (s *chaosSettings) check() ([]fault.Fault, error) {
	switch {
	case s.duration <= 0:
		return nil, errors.New("--duration must be more than nothing")
	case len(s.endpoints) > 0 && len(s.faults) > 0:
		return nil, errors.New("--faults breaks only what this command starts: give --fault a command that breaks what stands behind --endpoints")
	case len(s.endpoints) == 0 && len(s.own) > 0:
		return nil, errors.New("--fault is for regions that run already: give their --endpoints")
	case (s.accessKey == "") != (s.secret == ""):
		return nil, errors.New("give both of --access-key and --secret-key, or none")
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

// here starts regions to break.
func (s *chaosSettings) here(ctx context.Context, o chaos.Options, out io.Writer) error {
	keepPrivate()
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	var notIsolated error
	if len(s.faults) == 0 || slices.Contains(s.faults, "full-disk") {
		notIsolated = chaos.IsolateMounts(binary)
	}
	o.Tell("Starting three regions of three nodes")
	regions, err := chaos.Start(ctx, binary, s.dir, s.faults)
	if err != nil {
		return err
	}
	if regions.Missing != nil {
		o.Tell(fmt.Sprintf("No disk is filled: %v", regions.Missing))
	}
	if notIsolated != nil && len(regions.Mounted) > 0 {
		o.Tell(fmt.Sprintf("If this process is killed, unmount the disks below %s: %v", regions.Dir, notIsolated))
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
		o.Tell("Not all was removed: " + failed.Error())
	}
	return err
}

// attempt runs it and prints the result, to which there may be something to add.
func (s *chaosSettings) attempt(ctx context.Context, o chaos.Options, out io.Writer, complete func(*chaos.Result)) error {
	defer context.AfterFunc(ctx, func() {
		o.Tell("Healing and checking; another Ctrl-C ends it at once")
		signal.Reset(os.Interrupt, syscall.SIGTERM)
	})()
	result, err := chaos.Run(ctx, o)
	if err != nil {
		return err
	}
	complete(result)
	if s.json {
		e := json.NewEncoder(out)
		e.SetIndent("", "  ")
		err = e.Encode(result)
	} else {
		fmt.Fprintln(out)
		err = result.Write(out)
	}
	if result.Err() != nil {
		return errReported
	}
	return err
}
