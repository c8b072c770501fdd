package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// The credentials that every Region accepts, and no others.
const (
	AccessKey = "BENCHMARK"
	SecretKey = "only-for-benchmarks"
)

// Region is some nodes of one region. Signatures are verified.
type Region struct {
	Name  string
	Nodes []*Node
}

// Node is one `roundtable serve`.
type Node struct {
	// API, Operations and Peer are where it listens.
	API, Operations, Peer string
	// Dir is its data directory.
	Dir string

	binary, log string
	arguments   []string
	// environment has the settings whose flags the previous release would refuse.
	environment []string
	process     *Process
	// https is set if the API and the operations port use TLS.
	https *http.Client
}

// RegionOptions say what a region is made of.
type RegionOptions struct {
	Binary string
	// Dir is where nodes keep everything.
	Dir   string
	Name  string
	Nodes int
	// Arguments are further ones of serve.
	Arguments []string
	// Unencrypted makes OpenDeployment remove the encryption key from the nodes' settings.
	Unencrypted bool
}

// NewRegion prepares a region of which nothing runs.
func NewRegion(o RegionOptions) (*Region, error) {
	if err := os.MkdirAll(o.Dir, 0o755); err != nil {
		return nil, err
	}
	credentials := filepath.Join(o.Dir, "credentials")
	text := fmt.Sprintf("[bench]\naws_access_key_id = %s\naws_secret_access_key = %s\n", AccessKey, SecretKey)
	if err := os.WriteFile(credentials, []byte(text), 0o600); err != nil {
		return nil, err
	}
	const ports = 4
	addresses, err := Addresses(ports * o.Nodes)
	if err != nil {
		return nil, err
	}
	r := &Region{Name: o.Name}
	for i := range o.Nodes {
		id, a := NodeID(i), addresses[ports*i:]
		n := &Node{
			API: a[0], Operations: a[1], Peer: a[2], Dir: filepath.Join(o.Dir, id),
			binary: o.Binary, log: filepath.Join(o.Dir, id+".log"), environment: []string{"ROUNDTABLE_INSECURE_PEERS=true"},
		}
		n.arguments = []string{
			"serve", "--node-id", id, "--region", o.Name, "--data-dir", n.Dir,
			"--api-listen", n.API, "--ops-listen", n.Operations, "--peer-listen", n.Peer, "--gossip-listen", a[3],
			"--credentials", credentials, "--expect", strconv.Itoa(o.Nodes), "--log-level", "warn",
		}
		if i > 0 {
			n.arguments = append(n.arguments, "--seeds", addresses[3])
		}
		n.arguments = append(n.arguments, o.Arguments...)
		r.Nodes = append(r.Nodes, n)
	}
	return r, nil
}

// AddArguments gives all nodes further arguments for their next start.
func (r *Region) AddArguments(arguments ...string) {
	for _, n := range r.Nodes {
		n.arguments = append(n.arguments, arguments...)
	}
}

// startPatience is how long a region may take to be ready.
const startPatience = 2 * time.Minute

// WithoutPrivileges returns the command that takes root's capabilities from a node, as the unit and the chart do.
// The node keeps its access to files, because under sudo its data may be in another user's home.
func WithoutPrivileges() []string {
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		return nil
	}
	return []string{"setpriv", "--bounding-set=-all,+dac_override", "--inh-caps=-all", "--no-new-privs"}
}

// Launch starts all nodes without waiting for them.
func (r *Region) Launch() error {
	for _, n := range r.Nodes {
		p, err := local.Start(n.binary, n.log, "env", slices.Concat(n.environment, WithoutPrivileges(), []string{n.binary}, n.arguments)...)
		if err != nil {
			return err
		}
		n.process = &Process{p}
	}
	return nil
}

// Start starts all nodes and waits until they are ready.
func (r *Region) Start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startPatience)
	defer cancel()
	if err := r.Launch(); err != nil {
		return err
	}
	for _, n := range r.Nodes {
		if err := n.process.Await(ctx, n.ready); err != nil {
			return err
		}
	}
	return nil
}

// Ended reports which nodes have ended by themselves.
func (r *Region) Ended() error {
	var errs []error
	for _, n := range r.Nodes {
		if n.process != nil {
			errs = append(errs, n.process.Ended())
		}
	}
	return errors.Join(errs...)
}

// Kill ends all nodes at once. They can be started again.
func (r *Region) Kill() error {
	var errs []error
	for _, n := range r.Nodes {
		if n.process != nil {
			errs = append(errs, n.process.Kill())
			n.process = nil
		}
	}
	return errors.Join(errs...)
}

// Endpoints are the URLs of all nodes.
func (r *Region) Endpoints() []string {
	var all []string
	for _, n := range r.Nodes {
		all = append(all, n.url(n.API))
	}
	return all
}

// Processes are the process ids of all nodes.
func (r *Region) Processes() []int {
	var all []int
	for _, n := range r.Nodes {
		all = append(all, n.process.ID())
	}
	return all
}

// Process is the node's process.
func (n *Node) Process() *Process { return n.process }

// Status is what the node says of its region.
func (n *Node) Status(ctx context.Context) (status.Status, error) {
	var s status.Status
	body, err := n.Get(ctx, "/status", routeTimeout)
	if err == nil {
		err = json.Unmarshal(body, &s)
	}
	return s, err
}

// Metric returns the sum of a metric's series that have all the labels, each given as name="value".
func (n *Node) Metric(ctx context.Context, name string, labels ...string) (float64, error) {
	page, err := n.Get(ctx, "/metrics", routeTimeout)
	if err != nil {
		return 0, err
	}
	return sumMetric(string(page), name, labels)
}

func sumMetric(page, name string, labels []string) (sum float64, err error) {
	found := false
	for line := range strings.Lines(page) {
		if !strings.HasPrefix(line, name+"{") && !strings.HasPrefix(line, name+" ") ||
			slices.ContainsFunc(labels, func(label string) bool { return !strings.Contains(line, label) }) {
			continue
		}
		value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
		if err != nil {
			return 0, err
		}
		sum, found = sum+value, true
	}
	if !found {
		return 0, fmt.Errorf("no metric %s with labels %v", name, labels)
	}
	return sum, nil
}
