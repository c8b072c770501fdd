package install

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
)

// Node is a node to generate.
type Node struct {
	Region, Zone, Name string
	// Host is the name or IP address at which other nodes and clients reach it.
	Host string
	// FirstPort is the first of four consecutive ports, or five with a global endpoint. It is 0 for the default ports.
	FirstPort int
}

// port is one of a node's ports, in the order in which they follow FirstPort.
type port int

const (
	apiPort port = iota
	peerPort
	gossipPort
	opsPort
	globalPort
)

var (
	defaultPorts   = [...]int{8000, 7000, 7001, 8080, 8001}
	listenSettings = [...]string{"api-listen", "peer-listen", "gossip-listen", "ops-listen"}
)

var (
	// A region and the deployment's name are parts of a DNS name in the certificate.
	isRegion   = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`).MatchString
	isName     = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`).MatchString
	isHostName = regexp.MustCompile(`^([A-Za-z0-9][A-Za-z0-9-]{0,62}\.)*[A-Za-z0-9-]{0,62}[A-Za-z][A-Za-z0-9-]*$`).MatchString
)

// ParseNode parses REGION/ZONE/NAME=HOST or REGION/ZONE/NAME=HOST:PORT. Generate validates the parts.
func ParseNode(text string) (Node, error) {
	path, address, _ := strings.Cut(text, "=")
	parts := strings.Split(path, "/")
	if len(parts) != 3 || address == "" {
		return Node{}, fmt.Errorf("%q is not REGION/ZONE/NAME=HOST, such as eu-west-1/rack-1/a=10.1.0.11", text)
	}
	n := Node{Region: parts[0], Zone: parts[1], Name: parts[2], Host: strings.TrimSuffix(strings.TrimPrefix(address, "["), "]")}
	if host, first, err := net.SplitHostPort(address); err == nil {
		n.Host = host
		if n.FirstPort, err = strconv.Atoi(first); err != nil || n.FirstPort < 1 || n.FirstPort > 65535-int(globalPort) {
			return Node{}, fmt.Errorf("%s: the port must be a number from 1 to 65531", text)
		}
	}
	// One spelling for each host lets the checks for duplicates compare texts.
	if ip, err := netip.ParseAddr(n.Host); err == nil {
		n.Host = ip.Unmap().String()
	} else {
		n.Host = strings.ToLower(n.Host)
	}
	return n, nil
}

func (n Node) String() string { return n.Region + "/" + n.Name }

func (n Node) validate() error {
	switch {
	case !isRegion(n.Region):
		return fmt.Errorf("invalid region %q: use up to 63 lowercase letters, digits and hyphens", n.Region)
	case n.Region == "ca" || strings.HasSuffix(n.Region, "-key"):
		return fmt.Errorf("invalid region %q: its certificate would have the name of another file", n.Region)
	case !isName(n.Zone):
		return fmt.Errorf("invalid zone %q: use up to 63 letters, digits, dots, hyphens and underscores", n.Zone)
	case !isName(n.Name):
		return fmt.Errorf("invalid node name %q: use up to 63 letters, digits, dots, hyphens and underscores", n.Name)
	}
	return checkHost(n.Host)
}

func checkHost(host string) error {
	if ip, err := netip.ParseAddr(host); err == nil && !ip.IsUnspecified() && !ip.IsMulticast() && ip.Zone() == "" {
		return nil
	}
	if !isHostName(host) || strings.HasPrefix(host, "-") {
		return fmt.Errorf("invalid host %q: use a DNS name or an IP address that others can connect to", host)
	}
	return nil
}

func (n Node) port(p port) string {
	if n.FirstPort == 0 {
		return strconv.Itoa(defaultPorts[p])
	}
	return strconv.Itoa(n.FirstPort + int(p))
}

func (n Node) address(p port) string { return net.JoinHostPort(n.Host, n.port(p)) }

// listen binds all interfaces, because the host may be a name or be behind NAT. A node on loopback
// stays there.
func (n Node) listen(p port) string {
	if isLoopback(n.Host) {
		return n.address(p)
	}
	return ":" + n.port(p)
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

func (n Node) folder(dir string) string { return filepath.Join(dir, "nodes", n.Region, n.Name) }

// regionsOf returns the regions in the order of their first nodes.
func regionsOf(nodes []Node) (regions []string) {
	for _, n := range nodes {
		if !slices.Contains(regions, n.Region) {
			regions = append(regions, n.Region)
		}
	}
	return regions
}

func inRegion(nodes []Node, region string) []Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return n.Region != region })
}

func (o *Options) validate() error {
	if o.Dir == "" {
		return errors.New("the deployment's folder must not be empty")
	}
	if len(o.Nodes) == 0 {
		return errors.New("specify the nodes as REGION/ZONE/NAME=HOST")
	}
	for _, n := range o.Nodes {
		if err := n.validate(); err != nil {
			return err
		}
	}
	for _, host := range o.Hosts {
		if err := checkHost(strings.TrimPrefix(host, "*.")); err != nil {
			return err
		}
	}
	for name, values := range o.Settings {
		if slices.Contains(generatedSettings, name) || slices.Contains(listenSettings[:], name) {
			return fmt.Errorf("the setting %s is generated: to change it, edit node.yaml afterwards", name)
		}
		if name == "cluster" && (len(values) != 1 || !isRegion(values[0])) {
			return errors.New("invalid cluster name: use up to 63 lowercase letters, digits and hyphens")
		}
	}
	return nil
}

// checkAdditions checks the new nodes against each other and against the existing ones. It returns
// the node that uses each address.
func (g *generator) checkAdditions() (map[string]string, error) {
	if len(g.existing) > 0 {
		first := &g.existing[0]
		if g.InPlace && !first.inPlace() {
			return nil, fmt.Errorf("the nodes in %s do not run in place, so new ones cannot", g.Dir)
		}
		g.InPlace = first.inPlace()
		if name := g.Settings["cluster"]; name != nil && name[0] != g.cluster() {
			return nil, fmt.Errorf("the cluster in %s is named %s, not %s", g.Dir, g.cluster(), name[0])
		}
		if id, has := g.Settings["account-id"], cmp.Or(first.Account, cluster.DefaultAccount); id != nil && id[0] != has {
			return nil, fmt.Errorf("the deployment in %s has account ID %s, which cannot change to %s: to accept both, set account-id-aliases on all nodes", g.Dir, has, id[0])
		}
	}
	names, addresses, hosts := map[string]bool{}, map[string]string{}, map[string]string{}
	for _, m := range g.existing {
		name := m.Region + "/" + m.Name
		names[strings.ToLower(name)], hosts[m.host()] = true, name
		for _, address := range m.addresses() {
			addresses[address] = name
		}
	}
	for _, n := range g.Nodes {
		// Some file systems ignore case.
		if names[strings.ToLower(n.String())] {
			return nil, fmt.Errorf("there is already a node %s: name only new nodes, and each once", n)
		}
		if other := hosts[n.Host]; other != "" && !g.InPlace {
			return nil, fmt.Errorf("nodes %s and %s are both on %s: several nodes on one machine need --in-place and different ports", other, n, n.Host)
		}
		names[strings.ToLower(n.String())], hosts[n.Host] = true, n.String()
		own := []string{n.address(apiPort), n.address(peerPort), n.address(gossipPort), n.address(opsPort)}
		if global := g.globalAddress(n); global != "" {
			own = append(own, global)
		}
		for _, address := range own {
			if other := addresses[address]; other != "" {
				return nil, fmt.Errorf("nodes %s and %s would both use %s: give each a HOST:PORT, with ports at least 5 apart", other, n, address)
			}
			addresses[address] = n.String()
		}
	}
	return addresses, nil
}
