package install

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/roundtabledb/roundtable/storage/textfile"
)

// The files of a node, besides its region's certificate.
const (
	configFile        = "node.yaml"
	credentialsFile   = "credentials"
	encryptionKeyFile = "encryption-key"
	caFile            = "ca.pem"
)

// generatedSettings cannot be in Options.Settings: they are generated, or conflict with those that are.
var generatedSettings = []string{
	"node-id", "region", "zone", "peer-advertise", "gossip-advertise", "seeds", "expect", "no-bootstrap", "remotes", "gossip-key",
	"credentials", "any-credentials", "encryption-key-file", "encryption-key-command", metricsTokenSetting,
	"tls-ca", "tls-cert", "tls-key", "api-tls-cert", "api-tls-key", "ops-tls",
}

// config returns the node.yaml of n. It starts from that of model, if there is one.
func (g *generator) config(n Node, model *member, gossipKey string) ([]byte, error) {
	s := settings{&yaml.Node{Kind: yaml.MappingNode}}
	if model != nil {
		s.Content = model.settings().Content
		s.Content[0] = text(s.Content[0].Value) // without the model's heading
	}
	s.set("node-id", text(n.Name))
	s.set("region", text(n.Region))
	s.set("zone", text(n.Zone))
	for p := range opsPort + 1 {
		s.set(listenSettings[p], text(n.listen(p)))
	}
	if listen := g.globalListen(n); listen != "" {
		s.set(globalSetting, text(listen))
	}
	s.set("peer-advertise", text(n.address(peerPort)))
	s.set("gossip-advertise", text(n.address(gossipPort)))
	g.setMembership(s, n)
	if model == nil || model.Region != n.Region {
		s.set("gossip-key", text(gossipKey))
		s.remove("gossip-secondary-key")
	}
	g.setPaths(s, n, model)
	if model == nil {
		s.set("ops-tls", literal("true"))
		s.set("partitioned-indexes", literal("true"))
		s.set("pitr-interval", text("1m"))
		s.set("identity-store", text(g.identityStore))
	}
	for _, name := range slices.Sorted(maps.Keys(g.Settings)) {
		if values := g.Settings[name]; len(values) == 1 {
			s.set(name, text(values[0]))
		} else {
			s.set(name, list(values))
		}
	}
	return encode("# Settings of roundtable serve; see roundtable serve --help. The gossip key makes this file a secret.\n", s.Node)
}

func encode(heading string, content *yaml.Node) ([]byte, error) {
	out := bytes.NewBufferString(heading)
	encoder := yaml.NewEncoder(out)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(content), encoder.Close())
	return out.Bytes(), err
}

// expectAll sets seeds and expect to all nodes of a region, and reports whether some existed before.
func (g *generator) expectAll(s settings, region string) (added bool) {
	var seeds []string
	for _, m := range g.existing {
		if m.Region == region {
			seeds = append(seeds, m.Gossip)
		}
	}
	added = len(seeds) > 0
	for _, other := range inRegion(g.Nodes, region) {
		seeds = append(seeds, other.address(gossipPort))
	}
	s.set("seeds", list(seeds))
	s.set("expect", literal(strconv.Itoa(len(seeds))))
	return added
}

func (g *generator) setMembership(s settings, n Node) {
	// Nodes that are added later could reach expect without the existing ones.
	if g.expectAll(s, n.Region) {
		s.set("no-bootstrap", literal("true"))
	} else {
		s.remove("no-bootstrap")
	}

	remotes, peers := settings{&yaml.Node{Kind: yaml.MappingNode}}, g.peers()
	if old := s.get("remotes"); old != nil && old.Kind == yaml.MappingNode {
		remotes.Content = slices.Clone(old.Content) // it may list regions that are not in the folder
	}
	for _, region := range slices.Sorted(maps.Keys(peers)) {
		remotes.set(region, list(peers[region]))
	}
	if remotes.remove(n.Region); len(remotes.Content) > 0 {
		s.set("remotes", remotes.Node)
	}
}

// setPaths sets the paths of the generated files. It keeps the model's API certificate if that is not the
// region's, and the model's data directory and audit log unless two nodes would share them.
func (g *generator) setPaths(s settings, n Node, model *member) {
	dir, data, audit := "/etc/roundtable", "/var/lib/roundtable", "/var/log/roundtable/audit.json"
	if g.InPlace {
		dir = n.folder(g.root)
		data, audit = filepath.Join(dir, "data"), filepath.Join(dir, "audit.json")
	}
	if model == nil || g.InPlace {
		s.set("data-dir", text(data))
		s.set("audit-log", text(audit))
	}
	type path struct{ setting, file string }
	paths := []path{{"credentials", credentialsFile}, {"tls-ca", caFile}, {"tls-cert", certificateFile(n.Region)}, {"tls-key", keyFile(n.Region)}}
	if model == nil || model.EncryptionKey != "" {
		paths = append(paths, path{"encryption-key-file", encryptionKeyFile})
	}
	if model == nil || model.APICertificate == model.Certificate {
		paths = append(paths, path{"api-tls-cert", certificateFile(n.Region)}, path{"api-tls-key", keyFile(n.Region)})
	}
	if g.metricsToken != nil {
		paths = append(paths, path{metricsTokenSetting, metricsTokenFile})
	}
	for _, p := range paths {
		s.set(p.setting, text(filepath.Join(dir, p.file)))
	}
}

// settings is a YAML mapping that keeps its order and its comments.
type settings struct{ *yaml.Node }

func (s settings) index(name string) int {
	for i := 0; i < len(s.Content); i += 2 {
		if s.Content[i].Value == name {
			return i
		}
	}
	return -1
}

func (s settings) get(name string) *yaml.Node {
	if i := s.index(name); i >= 0 {
		return s.Content[i+1]
	}
	return nil
}

func (s settings) set(name string, value *yaml.Node) {
	if i := s.index(name); i >= 0 {
		s.Content[i+1] = value
	} else {
		s.Content = append(s.Content, text(name), value)
	}
}

func (s settings) remove(name string) {
	if i := s.index(name); i >= 0 {
		s.Content = slices.Delete(s.Content, i, i+2)
	}
}

func text(value string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}
}

func literal(value string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: value} }

func list(values []string) *yaml.Node {
	l := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, v := range values {
		l.Content = append(l.Content, text(v))
	}
	return l
}

// member is a node whose folder exists.
type member struct {
	Name           string `yaml:"node-id"`
	Region         string `yaml:"region"`
	Zone           string `yaml:"zone"`
	Cluster        string `yaml:"cluster"`
	Account        string `yaml:"account-id"`
	Peer           string `yaml:"peer-advertise"`
	Gossip         string `yaml:"gossip-advertise"`
	API            string `yaml:"api-listen"`
	Operations     string `yaml:"ops-listen"`
	Global         string `yaml:"routing-listen"`
	Credentials    string `yaml:"credentials"`
	EncryptionKey  string `yaml:"encryption-key-file"`
	MetricsToken   string `yaml:"metrics-token-file"`
	NoBootstrap    string `yaml:"no-bootstrap"`
	Certificate    string `yaml:"tls-cert"`
	APICertificate string `yaml:"api-tls-cert"`

	dir      string
	document *yaml.Node
}

// settings returns a copy of the node's settings.
func (m *member) settings() settings {
	mapping := *m.document.Content[0]
	mapping.Content = slices.Clone(mapping.Content)
	return settings{&mapping}
}

// readMembers reads the folders REGION/NAME in dir, in order.
func readMembers(dir string) (members []member, err error) {
	regions, err := subfolders(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	for _, region := range regions {
		nodes, err := subfolders(region)
		if err != nil {
			return nil, err
		}
		for _, folder := range nodes {
			m := member{dir: folder}
			if err := m.read(); err != nil {
				return nil, fmt.Errorf("read the existing node in %s: %w", folder, err)
			}
			members = append(members, m)
		}
	}
	return members, nil
}

func subfolders(dir string) (paths []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !e.Type().IsRegular() {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, err
}

func (m *member) read() error {
	file, err := os.ReadFile(filepath.Join(m.dir, configFile))
	if err != nil {
		return err
	}
	if file, err = textfile.Decode(file); err != nil {
		return err
	}
	var document yaml.Node
	if err := yaml.Unmarshal(file, &document); err != nil {
		return err
	}
	if len(document.Content) == 0 || document.Content[0].Kind != yaml.MappingNode {
		return errors.New(configFile + " has no settings")
	}
	m.document = &document
	if err := document.Decode(m); err != nil {
		return err
	}
	if m.Name == "" || m.Region == "" || m.host() == "" || m.Gossip == "" {
		return errors.New(configFile + " must have node-id, region, peer-advertise and gossip-advertise")
	}
	return nil
}

func (m *member) mayBootstrap() bool {
	never, _ := strconv.ParseBool(cmp.Or(m.NoBootstrap, "false"))
	return !never
}

func (m *member) host() string {
	host, _, _ := net.SplitHostPort(m.Peer) // empty after an error
	return host
}

// reachable returns the address at which others reach a listen address of the node.
func (m *member) reachable(listen string, p port) string {
	_, number, _ := net.SplitHostPort(listen)
	return net.JoinHostPort(m.host(), cmp.Or(number, strconv.Itoa(defaultPorts[p])))
}

func (m *member) operations() string { return m.reachable(m.Operations, opsPort) }

func (m *member) addresses() []string {
	all := []string{m.reachable(m.API, apiPort), m.Peer, m.Gossip, m.operations()}
	if m.Global != "" {
		all = append(all, m.reachable(m.Global, globalPort))
	}
	return all
}

// inPlace reports whether the node's paths lead into a deployment's folder, which may have moved since.
func (m *member) inPlace() bool {
	dir := filepath.Dir(m.Credentials)
	return filepath.Base(dir) == filepath.Base(m.dir) && filepath.Base(filepath.Dir(dir)) == m.Region
}

// secrets reads the files that all nodes of a deployment share.
func (m *member) secrets() (secrets files, err error) {
	names := []string{credentialsFile}
	if m.EncryptionKey != "" { // otherwise a command provides the key
		names = append(names, encryptionKeyFile)
	}
	for _, name := range names {
		content, err := os.ReadFile(filepath.Join(m.dir, name))
		if err != nil {
			return nil, fmt.Errorf("copy the secrets of an existing node: %w", err)
		}
		secrets = append(secrets, file{name, content, privateFile})
	}
	return secrets, nil
}

// addedFiles reads the files that the operator has put into the node's folder, such as the environment
// with the keys of the object store, or a public CA's certificate.
func (m *member) addedFiles() (added files, err error) {
	entries, err := os.ReadDir(m.dir)
	if err != nil {
		return nil, err
	}
	// As prefixes, these also match backup copies, which may hold the keys of another region.
	skipped := []string{".", configFile, credentialsFile, encryptionKeyFile, caFile, caKeyFile, certificateFile(m.Region), keyFile(m.Region)}
	for _, e := range entries {
		if slices.ContainsFunc(skipped, func(prefix string) bool { return strings.HasPrefix(e.Name(), prefix) }) {
			continue
		}
		path := filepath.Join(m.dir, e.Name())
		if info, err := os.Stat(path); err != nil {
			return nil, err
		} else if !info.Mode().IsRegular() {
			continue
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		added = append(added, file{e.Name(), content, privateFile})
	}
	return added, nil
}
