package process

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/partial"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// packetScenario is a fault, with the name of its target unless that is a leader.
type packetScenario struct {
	partial.Fault
	target string
}

func packetScenarios() map[string]packetScenario {
	const hold = 30 * time.Second
	all := map[string]packetScenario{}
	for _, scope := range partial.Scopes() {
		for _, mode := range partial.Modes() {
			all[fmt.Sprintf("%s-%s", scope, mode)] = packetScenario{Fault: partial.Fault{Scope: scope, Mode: mode, Hold: hold}}
		}
	}
	// Any node may be the one to which another region sends.
	for _, id := range []string{"a", "b", "c"} {
		f := partial.Fault{Scope: partial.NoLAN, Mode: partial.Down, Idle: true, Delay: 10 * time.Second, Burst: true, Hold: hold}
		all["receiver-"+id] = packetScenario{f, local.Regions[0] + "/" + id}
	}
	return all
}

// TestDroppedPackets checks the recovery from partial network failures with the kernel's TCP. It runs the
// scenarios whose names match the regular expression PACKETS.
func TestDroppedPackets(t *testing.T) {
	for _, name := range chosenPacketScenarios(t) {
		t.Run(name, func(t *testing.T) {
			inPrivateNetwork(t, 10*time.Minute, func(t *testing.T) { packetScenarios()[name].run(t, startBridged(t, 3)) })
		})
	}
}

func chosenPacketScenarios(t *testing.T) []string {
	if os.Getenv("PACKETS") == "" {
		t.Skip("set PACKETS=. or run make soak ONLY=packets")
	}
	pattern, err := regexp.Compile(os.Getenv("PACKETS"))
	must(t, err)
	names := slices.Sorted(maps.Keys(packetScenarios()))
	if !slices.ContainsFunc(names, pattern.MatchString) {
		t.Fatalf("PACKETS=%s matches none of %v", pattern, names)
	}
	return slices.DeleteFunc(names, func(name string) bool { return !pattern.MatchString(name) })
}

// inPrivateNetwork runs a test in a child process, whose network namespace has no route to anything else.
func inPrivateNetwork(t *testing.T, timeout time.Duration, test func(*testing.T)) {
	const parentVariable = "_PACKETS_PARENT"
	if os.Getenv(parentVariable) == fmt.Sprint(os.Getppid()) {
		must(t, exec.Command("ip", "link", "set", "lo", "up").Run())
		test(t)
		return
	}
	if out, err := exec.Command("unshare", "--net", "sh", "-ec", "ip link add lan type bridge; nft list ruleset; nsenter -V").CombinedOutput(); err != nil {
		harness.Missing(t, "network namespaces need root, ip, nft, unshare and nsenter: %v: %s", err, out)
	}
	child := exec.CommandContext(t.Context(), "unshare", "--net", os.Args[0], "-test.timeout="+timeout.String(), "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")
	child.Env = append(os.Environ(), fmt.Sprint(parentVariable, "=", os.Getpid()), "NO_PROXY=*")
	child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	child.Stdout, child.Stderr = t.Output(), t.Output()
	must(t, child.Run())
}

// bridged is a deployment in network namespaces, with a global and a strong table.
type bridged struct {
	*local.Deployment
	network *bridge
	test    *partial.Test
}

func startBridged(t *testing.T, partitions int) bridged {
	d := harness.New(t, local.Options{Regions: 3, Nodes: 1, NodesIn: map[string]int{local.Regions[0]: 3}})
	network := newBridge(t, d, partitions)
	ctx := within(t, 5*time.Minute)
	must(t, d.Start(ctx))
	test, err := sdk.NewPartialTest(ctx, d.Regions, "packets", network)
	must(t, err)
	return bridged{d, network, test}
}

func (s packetScenario) run(t *testing.T, d bridged) {
	ctx, test, network := within(t, 5*time.Minute), d.test, d.network
	network.dropped = false
	must(t, test.Prepare(ctx))

	// Every node leads a part of the global table, so prefer one that also leads a part of the strong table.
	leaders, strong := test.Leaders(ctx, test.Nodes), test.Tables[1]
	for i := range strong.Partitions {
		if n := test.Node(leaders[strong.Partition("", i)].Node); n != nil && (s.Scope == partial.WAN || n.Region == local.Regions[0]) {
			s.target = cmp.Or(s.target, n.Name)
		}
	}
	s.Node = cmp.Or(test.Node(s.target), test.Nodes[0])
	s.Other = test.Nodes[slices.IndexFunc(test.Nodes, func(n *partial.Node) bool {
		return n != s.Node && (n.Region != s.Node.Region) == (s.Scope == partial.WAN)
	})]
	began := time.Now()
	recovery, err := test.Run(t.Context(), s.Fault)
	fmt.Printf("%v: %v\n", s.Fault, recovery)
	if err != nil {
		t.Errorf("in the run from %s: %v", began.Format(time.TimeOnly), err)
	}
	if !network.dropped {
		t.Error("no packet was dropped")
	}
}

// bridge connects the test and the nodes, each of which has its own network namespace. It implements partial.Network.
type bridge struct {
	// ip and pid, a process in the namespace, are by the node's name.
	ip      map[string]string
	pid     map[string]int
	dropped bool
}

// newBridge gives the nodes of a deployment that has not started their namespaces, and direct connections instead of proxies.
func newBridge(t *testing.T, d *local.Deployment, partitions int) *bridge {
	b := &bridge{ip: map[string]string{}, pid: map[string]int{}}
	configure := func(pid int, format string, args ...any) {
		_, err := runInNamespace(pid, fmt.Sprintf(format, args...))
		must(t, err)
	}
	configure(os.Getpid(), "ip link add lan type bridge; ip addr add 10.77.0.1/24 dev lan; ip link set lan up")
	for i, n := range d.Nodes() {
		ip, pid := fmt.Sprintf("10.77.0.%d", 11+i), holdNamespace(t)
		b.ip[n.Name()], b.pid[n.Name()] = ip, pid
		configure(os.Getpid(), "ip link add v%d type veth peer name eth0 netns %d; ip link set v%[1]d master lan up", i, pid)
		configure(pid, `ip link set lo up; ip addr add %s/24 dev eth0; ip link set eth0 up
			nft 'table ip faults { chain arriving { type filter hook input priority 0; }; }'`, ip)
		wrapper := filepath.Join(t.TempDir(), "node")
		must(t, os.WriteFile(wrapper, fmt.Appendf(nil, "#!/bin/sh\nexec nsenter --net --target %d %q \"$@\"\n", pid, n.Binary), 0o700))
		n.Binary, n.API, n.Operations, n.Peer, n.Gossip = wrapper, ip+":8000", ip+":8080", ip+":7000", ip+":7001"
	}
	for _, r := range d.Regions {
		for _, n := range r.Nodes {
			n.Args = []string{
				"--node-id", n.ID, "--region", r.Name, "--data-dir", n.Dir, "--expect", fmt.Sprint(len(r.Nodes)),
				"--api-listen", n.API, "--ops-listen", n.Operations, "--peer-listen", n.Peer, "--gossip-listen", n.Gossip,
				"--any-credentials", "--memory-mb", "256", "--partitions", fmt.Sprint(partitions),
				"--admission-control=false", // the nodes share their CPUs
			}
			for _, other := range d.Nodes() {
				if other.Region != r.Name {
					n.Args = append(n.Args, "--remotes", other.Region+"="+other.Peer)
				} else if other != n {
					n.Args = append(n.Args, "--seeds", other.Gossip)
				}
			}
		}
	}
	return b
}

// holdNamespace starts a process in a new network namespace, and returns its ID. Both end with the test.
func holdNamespace(t *testing.T) int {
	holder := exec.Command("cat")
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	input, err := holder.StdinPipe()
	must(t, err)
	must(t, holder.Start())
	t.Cleanup(func() {
		must(t, input.Close())
		must(t, holder.Wait())
	})
	return holder.Process.Pid
}

func runInNamespace(pid int, script string) ([]byte, error) {
	out, err := exec.Command("nsenter", "--net", "--target", fmt.Sprint(pid), "sh", "-ec", script).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", script, err, out)
	}
	return out, nil
}

// Drop filters at the receiver, because the sender's kernel would report its own filter to TCP.
func (b *bridge) Drop(links []partial.Link, onlyLarge bool) error {
	over := 0
	if onlyLarge {
		over = partial.MTU
	}
	for _, l := range links {
		rule := fmt.Sprintf("nft add rule ip faults arriving ip saddr %s meta length gt %d counter drop", b.ip[l.From], over)
		if _, err := runInNamespace(b.pid[l.To], rule); err != nil {
			return err
		}
	}
	return nil
}

var countedPackets = regexp.MustCompile(`counter packets [1-9]`)

func (b *bridge) Restore(links []partial.Link) error {
	for _, l := range links {
		rules, err := runInNamespace(b.pid[l.To], "nft list chain ip faults arriving; nft flush chain ip faults arriving")
		if err != nil {
			return err
		}
		b.dropped = b.dropped || countedPackets.Match(rules)
	}
	return nil
}
