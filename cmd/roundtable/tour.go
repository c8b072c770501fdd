package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/tools/tour"
)

func tourCommand() *cobra.Command {
	var (
		endpoints                     []string
		key, secret, evacuate, global string
		cut, heal, stopNode, startIt  string
		cutFor                        time.Duration
		restore                       bool
	)
	cmd := &cobra.Command{
		Use:   "tour",
		Short: "Run the demo's tour against existing regions",
		Long: `Runs the tour of "roundtable demo" against the public endpoints of existing regions.
It creates a global table and checks replication, conflict resolution and
convergence. It exits 0 only if every check passed.

With --stop-node, --start-node, --cut and --heal, it also tests failover and a network
partition. These commands run in a shell with the region's name in $REGION.`,
		Example: `  roundtable tour --endpoint us-east-1=http://127.0.0.1:8001 \
      --endpoint eu-west-1=http://127.0.0.1:8002 --access-key K --secret-key S`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := settle(cmd); err != nil {
				return err
			}
			o := tour.Options{AccessKey: key, SecretKey: secret, CutFor: cutFor, Restore: restore, EvacuateEndpoint: evacuate, GlobalEndpoint: global}
			for _, e := range endpoints {
				region, endpoint, ok := strings.Cut(e, "=")
				if !ok {
					return fmt.Errorf("endpoint %q is not region=URL", e)
				}
				o.Regions = append(o.Regions, tour.Region{Name: region, Endpoint: endpoint})
			}
			if global != "" && evacuate == "" {
				return errors.New("--global-endpoint needs --evacuate-endpoint")
			}
			switch given := nonEmpty(cut, heal, stopNode, startIt); given {
			case 0:
			case 4:
				o.Environment = shell{cut: cut, heal: heal, stop: stopNode, start: startIt}
			default:
				return errors.New("--cut, --heal, --stop-node and --start-node must be set together")
			}
			return cli.Narrate(cmd, func(text io.Writer) (any, error) {
				var checks []tour.Check
				o.Out, o.OnCheck = text, func(c tour.Check) { checks = append(checks, c) }
				err := tour.Run(cmd.Context(), o)
				if len(checks) == 0 {
					return nil, err
				}
				return cli.Object{"ok": err == nil, "checks": checks}, reported(err)
			})
		},
	}
	f := cmd.Flags()
	declareEndpoint(cmd, &endpoints, "API port of a region, as REGION=URL or REGION=HOST:PORT")
	cli.JSONFlag(cmd)
	f.StringVar(&key, "access-key", "", "access key id")
	f.StringVar(&secret, "secret-key", "", "secret access key")
	f.StringVar(&cut, "cut", "", "command that partitions $REGION from the other regions")
	f.StringVar(&heal, "heal", "", "command that heals the partition")
	f.StringVar(&stopNode, "stop-node", "", "command that kills a node of $REGION")
	f.StringVar(&startIt, "start-node", "", "command that restarts the killed node")
	f.DurationVar(&cutFor, "cut-for", 5*time.Second, "duration of the partition")
	f.BoolVar(&restore, "restore", false, "also delete a table and restore it; needs an object store, and leaves a system backup for 35 days")
	f.StringVar(&evacuate, "evacuate-endpoint", "", "also evacuate and resume the first region through this operations port; ALL its tables briefly refuse writes")
	f.StringVar(&global, "global-endpoint", "", "URL of the global endpoint, where a client keeps counting during an evacuation; needs --evacuate-endpoint")
	return cmd
}

func nonEmpty(all ...string) int {
	n := 0
	for _, s := range all {
		if s != "" {
			n++
		}
	}
	return n
}

// reported keeps main from saying again what the tour has said.
func reported(err error) error {
	if errors.Is(err, tour.ErrFailed) {
		return errReported
	}
	return err
}

// shell is an environment that commands change.
type shell struct{ cut, heal, stop, start string }

var _ tour.Environment = shell{}

func (s shell) StopNode(ctx context.Context, region string) error {
	return run(ctx, s.stop, region)
}

func (s shell) StartNode(ctx context.Context, region string) error {
	return run(ctx, s.start, region)
}

func (s shell) Cut(ctx context.Context, region string) error { return run(ctx, s.cut, region) }

func (s shell) Heal(ctx context.Context, region string) error { return run(ctx, s.heal, region) }

func run(ctx context.Context, command, region string) error {
	cmd := exec.CommandContext(ctx, "sh", "-c", command)
	cmd.Env = append(os.Environ(), "REGION="+region)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s (REGION=%s): %w\n%s", command, region, err, out)
	}
	return nil
}
