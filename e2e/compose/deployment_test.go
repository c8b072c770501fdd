//go:build unix

package compose

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"

	"github.com/roundtabledb/roundtable/e2e/harness"
)

// project is the name of the only deployment that tests have. One test at a
// time has it, so what is left of it when a test begins is nobody's.
const project = "roundtable-test"

// deployment is containers, networks, volumes and an image of a test.
type deployment struct {
	t      *testing.T
	subnet string // the first two bytes of all addresses
	ports  string // the digit before all ports
}

// newDeployment makes room for a deployment, or skips the test where there is no
// docker. It is removed at the end, and so are remains of an earlier one.
func newDeployment(t *testing.T) *deployment {
	t.Helper()
	requireDocker(t)
	alone(t)
	d := &deployment{t: t}
	d.remove()
	t.Cleanup(func() {
		d.checkLogs(d.owned("container")...)
		if t.Failed() {
			d.explain()
		}
		d.remove()
		for _, kind := range kinds {
			if left := d.owned(kind); len(left) > 0 {
				t.Errorf("of kind %s there are left: %q", kind, left)
			}
		}
	})
	d.subnet, d.ports = d.freeSubnet(), freePorts(t)
	return d
}

func requireDocker(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("docker"); err != nil {
		harness.Missing(t, "there is no docker on this machine: nothing is known of deploy/compose here")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if out, err := exec.CommandContext(ctx, "docker", "version").CombinedOutput(); err != nil {
		harness.Missing(t, "no docker engine answers: nothing is known of deploy/compose here: %v\n%s", err, out)
	}
	if exec.CommandContext(ctx, "docker", "compose", "version").Run() != nil {
		if _, err := exec.LookPath("docker-compose"); err != nil {
			harness.Missing(t, "docker has no compose here, neither 1 nor 2")
		}
	}
}

// composeCommand returns the command of the installed version of Compose.
func composeCommand() string {
	if exec.Command("docker", "compose", "version").Run() != nil {
		return "docker-compose"
	}
	return "docker compose"
}

// alone waits until no other test process has the deployment. The lock goes
// with the process, however it ends.
func alone(t *testing.T) {
	t.Helper()
	lock, err := os.OpenFile(filepath.Join(os.TempDir(), project+".lock"), os.O_CREATE|os.O_RDWR, 0o666)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { lock.Close() })
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
}

// script runs a script of deploy/compose and returns what it said.
func (d *deployment) script(patience time.Duration, name string, args ...string) string {
	d.t.Helper()
	return d.bash(patience, os.Environ(), append([]string{folder + name}, args...)...)
}

// bash runs with the deployment's settings added to env, and returns its output.
func (d *deployment) bash(patience time.Duration, env []string, args ...string) string {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", args...)
	cmd.Env = append(env,
		"ROUNDTABLE_PROJECT="+project, "ROUNDTABLE_IMAGE="+project+":local",
		"ROUNDTABLE_SUBNET="+d.subnet, "ROUNDTABLE_PORTS="+d.ports, "ONCE=")
	// A script that takes too long goes with all that it has started.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	said := &log{t: d.t}
	cmd.Stdout, cmd.Stderr = said, said
	if err := cmd.Run(); err != nil {
		d.t.Fatalf("%s: %v", strings.Join(args, " "), errors.Join(err, ctx.Err()))
	}
	return said.all.String()
}

// try pastes what the demo says to try into a shell with nothing set.
func (d *deployment) try(said string) {
	d.t.Helper()
	_, try, found := strings.Cut(said, "Try:\n")
	try, _, ended := strings.Cut(try, "To stop them")
	if !found || !ended {
		d.t.Fatal("the demo says nothing to try")
	}
	if _, err := exec.LookPath("aws"); err != nil {
		d.t.Log("without the AWS CLI nobody can try what the demo says")
		return
	}
	ctx, cancel := context.WithTimeout(d.t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-e", "-c", try)
	cmd.Dir, cmd.Env = "../..", []string{"HOME=" + d.t.TempDir(), "PATH=" + os.Getenv("PATH"), "AWS_EC2_METADATA_DISABLED=true"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		d.t.Errorf("what the demo says to try: %v\n%s\n%s", err, try, out)
	}
}

// docker runs a command of docker and returns its words. It does not ask the
// test's context, which has ended when the deployment is removed.
func (d *deployment) docker(args ...string) []string {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, "docker", args...).CombinedOutput()
	if err != nil {
		d.t.Errorf("docker %s: %v\n%s", strings.Join(args, " "), errors.Join(err, ctx.Err()), out)
		return nil
	}
	return strings.Fields(string(out))
}

func (d *deployment) inspect(node, format string) string {
	d.t.Helper()
	return strings.Join(d.docker("inspect", "-f", format, project+"-"+node), " ")
}

var kinds = []string{"container", "network", "volume"}

// owned is what the deployment has of a kind.
func (d *deployment) owned(kind string) []string {
	args := []string{kind, "ls", "-q", "--filter", "label=com.docker.compose.project=" + project}
	if kind == "container" {
		args = append(args, "-a")
	}
	return d.docker(args...)
}

// remove removes everything that the deployment has.
func (d *deployment) remove() {
	for _, kind := range kinds {
		if all := d.owned(kind); len(all) > 0 {
			d.docker(append(strings.Fields(kind+" rm"+map[string]string{"container": " -f -v"}[kind]), all...)...)
		}
	}
	for _, image := range []string{project + ":local", hostImage} {
		if len(d.docker("image", "ls", "-q", image)) > 0 {
			d.docker("image", "rm", image)
		}
	}
}

// checkLogs fails the test if a container has logged a panic.
func (d *deployment) checkLogs(containers ...string) {
	for _, id := range containers {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		log, err := exec.CommandContext(ctx, "docker", "logs", id).CombinedOutput()
		cancel()
		if err == nil {
			err = local.CheckLog("panic", string(log))
		}
		if err != nil {
			d.t.Errorf("log of container %s: %v", id, err)
		}
	}
}

// explain shows what there is and what each node said last.
func (d *deployment) explain() {
	for _, id := range d.owned("container") {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		state, _ := exec.CommandContext(ctx, "docker", "inspect", "-f", "{{.Name}} {{.State.Status}} exit {{.State.ExitCode}}", id).CombinedOutput()
		said, _ := exec.CommandContext(ctx, "docker", "logs", "--tail", "15", id).CombinedOutput()
		cancel()
		d.t.Logf("%s%s", state, said)
	}
}

// freeSubnet is the first two bytes of networks that overlap none of docker's.
func (d *deployment) freeSubnet() string {
	d.t.Helper()
	var taken []netip.Prefix
	networks := d.docker("network", "ls", "-q")
	for _, s := range d.docker(append([]string{"network", "inspect", "-f", "{{range .IPAM.Config}}{{.Subnet}} {{end}}"}, networks...)...) {
		if p, err := netip.ParsePrefix(s); err == nil {
			taken = append(taken, p)
		}
	}
candidates:
	for _, subnet := range []string{"172.29", "10.213", "10.214", "192.168"} {
		for _, p := range taken {
			if p.Overlaps(netip.MustParsePrefix(subnet + ".0.0/22")) {
				continue candidates
			}
		}
		return subnet
	}
	harness.Missing(d.t, "the networks of docker leave no room for those of the test: %v", taken)
	return ""
}

// freePorts is the digit that makes all ports of a deployment free ones.
func freePorts(t *testing.T) string {
	t.Helper()
candidates:
	for _, digit := range []string{"1", "2"} {
		for _, base := range []int{8100, 8110, 8200, 8210, 8300, 8310, 9100, 9200, 9300} {
			for n := 1; n <= 3; n++ {
				l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%s%d", digit, base+n))
				if err != nil {
					continue candidates
				}
				l.Close()
			}
		}
		return digit
	}
	harness.Missing(t, "neither the ports 18101 to 19303 nor 28101 to 29303 are all free")
	return ""
}
