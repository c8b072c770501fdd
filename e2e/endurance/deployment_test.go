package endurance

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/must"
)

const (
	memoryMB = 256
	wanDelay = 10 * time.Millisecond
)

// deployment is three regions of three nodes, with the settings that `roundtable init` writes.
type deployment struct {
	*local.Deployment
	// dir has the logs and plots. Its subdirectory data is kept only after a failure.
	dir, objects string
	// current is the binary of the working tree.
	current string
	// The nodes use installed, from the previous release. The current one has written upgraded.
	installed, upgraded installation
	events              *os.File
	call                sdk.Call
}

func newDeployment(t *testing.T, tables []*table) *deployment {
	d := &deployment{dir: filepath.Join(must.Get(filepath.EvalSymlinks(repository())), ".roundtable", "endurance", time.Now().Format("20060102-150405"))}
	t.Logf("logs and plots are in %s", d.dir)
	data := filepath.Join(d.dir, "data")
	must.Succeed(t, os.MkdirAll(data, 0o755))
	d.objects, d.events = filepath.Join(data, "objects"), must.Get(os.Create(filepath.Join(d.dir, "events.log")))
	d.current = build(t, repository(), filepath.Join(data, "roundtable"))
	previous := buildPrevious(t, filepath.Join(data, "roundtable-"+previousRelease))
	d.installed = install(t, previous, filepath.Join(data, "installed"), d.objects)
	d.upgraded = install(t, d.current, filepath.Join(data, "upgraded"), d.objects)
	args := []string{
		"--memory-mb", fmt.Sprint(memoryMB),
		"--compare-every", "10m", "--scrub-every", "20m", "--compare-peers-every", "20m", "--pprof",
		// A node that was down for long needs snapshots.
		"--trailing-logs", "512", "--snapshot-threshold", "256",
	}
	for _, table := range tables {
		args = append(args, "--function", table.name+"="+table.function.url)
	}
	trust, accessKey, secretKey := d.installed.loadProfile(t)
	d.Deployment = must.Get(local.New(local.Options{
		Binary: previous, Folder: d.dir, Regions: 3, Delay: wanDelay, FaultInjection: true, Args: args,
		Credentials: d.installed.file(local.Regions[0], nodeIDs[0], "credentials"),
		Dir:         func(region, node string) string { return filepath.Join(data, region, node) },
	}))
	// Nine nodes that each use all cores of a small machine stall in the pauses of their garbage collectors.
	t.Setenv("GOMAXPROCS", fmt.Sprint(max(1, runtime.NumCPU()/4)))
	t.Cleanup(func() {
		for _, p := range d.Processes() {
			if err := p.Failure(); err != nil {
				t.Error(err)
			}
		}
		must.Succeed(t, d.Close())
		must.Succeed(t, d.events.Close())
		if !t.Failed() {
			must.Succeed(t, os.RemoveAll(data))
		}
	})
	for _, region := range d.Regions {
		region.TLS, region.AccessKey, region.SecretKey = trust, accessKey, secretKey
		for _, n := range region.Nodes {
			n.Args = slices.DeleteFunc(n.Args, func(arg string) bool { return arg == "--insecure-peers" })
			n.Args = append(n.Args, "--config", d.installed.config(n), "--peer-advertise", n.Peer, "--gossip-advertise", n.Gossip, "--routing-listen", "127.0.0.1:0")
			n.Operations = "https://" + n.Operations
		}
	}
	d.call = must.Get(sdk.NewCall(t.Context(), d.Regions))
	return d
}

// execute runs the node's binary as a client of its operations port.
func execute(ctx context.Context, n *local.Node, args ...string) error {
	out, err := exec.CommandContext(ctx, n.Binary, slices.Concat(args, []string{"--endpoint", n.Operations})...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s at %s: %w: %s", strings.Join(args, " "), n.Name(), err, out)
	}
	return nil
}

// command returns a step that repeats execute until it succeeds.
func command(n *local.Node, args ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		return eventually(ctx, func() error { return execute(ctx, n, args...) })
	}
}

// eventually repeats do until it succeeds. If ctx ends first, it returns the error of the last complete attempt.
func eventually(ctx context.Context, do func() error) error {
	err := do()
	for err != nil && loop.Sleep(ctx, time.Second) {
		if next := do(); next == nil || ctx.Err() == nil {
			err = next
		}
	}
	return err
}
