// Package install generates the files of a secure deployment, for roundtable init.
//
// A deployment's folder has this layout:
//
//	ca/                  the CA and each region's certificate, as roundtable cert keeps them
//	nodes/REGION/NAME/   all that one node needs
//	clients/             the CA's certificate, and a shell profile for each region and user
//	prometheus/          a configuration that scrapes all nodes, with the token for their metrics
//
// The folder is the only record of the deployment. A node that is added later copies the settings and
// secrets of an existing node's folder, so edits made there carry over.
package install

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// Options say what to generate.
type Options struct {
	// Dir is the deployment's folder. It may exist.
	Dir string
	// Nodes are those to add.
	Nodes []Node
	// Hosts are further names by which clients reach the nodes, such as a load balancer's.
	Hosts []string
	// Settings are further settings of serve, for the new nodes. Several values make a list.
	Settings map[string][]string
	// InPlace makes each node run from its folder and keep its data there, instead of using the
	// paths of the Debian package. Nodes that are added later follow the existing ones.
	InPlace bool
}

// Result lists what was written.
type Result struct {
	// CA is the folder with the CA's key.
	CA       string    `json:"ca"`
	InPlace  bool      `json:"inPlace"`
	Nodes    []Folder  `json:"nodes"`
	Profiles []Profile `json:"profiles,omitempty"`
	// NewDeployment is set if the keys and the credentials are new.
	NewDeployment bool `json:"newDeployment"`
	// NewRegions are those that the new nodes bootstrap. In the others, they join the existing nodes.
	NewRegions []string `json:"newRegions,omitempty"`
	// Outdated are the settings that were updated with the new nodes, so the copies on their machines are out of date.
	Outdated []string `json:"outdated,omitempty"`
	// Opened are the settings of existing nodes that now have a global endpoint, so those need a restart.
	// WithoutGlobalEndpoint are those that have none, because another node uses its port.
	Opened                []string `json:"opened,omitempty"`
	WithoutGlobalEndpoint []string `json:"withoutGlobalEndpoint,omitempty"`
	// Links are those that the regions that existed before need, to reach the new nodes.
	Links []Link `json:"links,omitempty"`
	// Prometheus is the folder for Prometheus, and WithoutMetricsToken those of existing nodes that it cannot scrape.
	Prometheus          string   `json:"prometheus,omitempty"`
	WithoutMetricsToken []string `json:"withoutMetricsToken,omitempty"`
	// Replaced are the folders that keep certificates that lacked a new host.
	Replaced []string `json:"replaced,omitempty"`
	// Zones counts the old and new nodes by region and zone, in the regions that have new ones.
	Zones map[string]map[string]int `json:"zones"`
}

// Folder is the folder of a new node.
type Folder struct {
	Region string `json:"region"`
	Name   string `json:"name"`
	Host   string `json:"host"`
	Path   string `json:"path"`
	// GlobalEndpoint is its URL, if the node has one.
	GlobalEndpoint string `json:"globalEndpoint,omitempty"`
}

// Link says that the region From must be given these addresses of the region To.
type Link struct {
	From      string   `json:"from"`
	To        string   `json:"to"`
	Addresses []string `json:"addresses"`
	// Endpoint is an operations port of From.
	Endpoint string `json:"endpoint"`
}

// generator holds the state of one call of Generate.
type generator struct {
	Options
	// root is Dir as an absolute path, and scratch a folder in it that is removed at the end.
	root, scratch string
	existing      []member
	// identityStore is the name that the regions of a new deployment share.
	identityStore string
	// metricsToken is nil if the operator manages it.
	metricsToken []byte
	changes      changes
	result       Result
}

// Generate adds nodes to a deployment, which it creates if necessary. It changes no existing file except as
// updateFirstNodes and openGlobalEndpoints do, and undoes all its changes if it fails.
func Generate(o Options) (_ Result, err error) {
	if err := o.validate(); err != nil {
		return Result{}, err
	}
	g := &generator{Options: o, identityStore: catalog.NewIdentityStoreName()}
	if g.root, err = filepath.Abs(o.Dir); err != nil {
		return Result{}, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, g.changes.undo())
		}
	}()
	if err := g.changes.mkdirAll(g.Dir); err != nil {
		return Result{}, err
	}
	// The scratch folder is also the lock.
	g.scratch = filepath.Join(g.Dir, ".init")
	if err := os.Mkdir(g.scratch, privateFolder); errors.Is(err, fs.ErrExist) {
		return Result{}, fmt.Errorf("%s exists: another roundtable init is running, or was killed; in that case, remove it", g.scratch)
	} else if err != nil {
		return Result{}, err
	}
	if err := errors.Join(g.generate(), os.RemoveAll(g.scratch)); err != nil {
		return Result{}, err
	}
	return g.result, nil
}

func (g *generator) generate() (err error) {
	if g.existing, err = readMembers(filepath.Join(g.Dir, "nodes")); err != nil {
		return err
	}
	taken, err := g.checkAdditions()
	if err != nil {
		return err
	}
	g.result.CA, g.result.InPlace = filepath.Join(g.Dir, "ca"), g.InPlace
	g.result.NewDeployment = len(g.existing) == 0
	if err := g.checkMissingFolders(); err != nil {
		return err
	}
	if err := g.prepareCA(); err != nil {
		return err
	}
	if err := g.chooseMetricsToken(); err != nil {
		return err
	}
	if err := g.openGlobalEndpoints(taken); err != nil {
		return err
	}
	shared := newSecrets()
	for _, region := range regionsOf(g.Nodes) {
		if err := g.addRegion(region, shared); err != nil {
			return fmt.Errorf("region %s: %w", region, err)
		}
	}
	g.listLinks()
	g.result.Zones = g.countZones()
	return nil
}

// checkMissingFolders refuses to start afresh where the CA's folder shows that there have been nodes.
// The new ones would be trusted, but would have other keys or form a second cluster.
func (g *generator) checkMissingFolders() error {
	entries, err := os.ReadDir(g.result.CA)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		region, isKey := strings.CutSuffix(e.Name(), keyFile(""))
		if !isKey || e.Name() == caKeyFile {
			continue
		}
		missing := fmt.Sprintf("%s has a certificate of region %s, but %s has none of its nodes", g.result.CA, region, filepath.Join(g.Dir, "nodes"))
		if len(g.existing) == 0 {
			return fmt.Errorf("%s: bring their folders back, because new nodes need their keys; for a separate deployment, use another --dir", missing)
		}
		if len(inRegion(g.Nodes, region)) > 0 && g.model(region).Region != region {
			return fmt.Errorf("%s: bring their folders back to add nodes; to create the region again, remove its files from ca and clients", missing)
		}
	}
	return nil
}

// addRegion writes the new nodes of a region. secrets are used only if there is no node to copy from.
func (g *generator) addRegion(region string, secrets files) (err error) {
	model := g.model(region)
	if model != nil {
		if secrets, err = model.secrets(); err != nil {
			return err
		}
	}
	var added files
	if model != nil && !g.InPlace { // in place, the folder has logs, and the model's paths stay valid
		if added, err = model.addedFiles(); err != nil {
			return fmt.Errorf("copy the files of an existing node: %w", err)
		}
	}
	certificates, err := g.certificates(region, model)
	if err != nil {
		return err
	}
	if err := g.writePrometheus(certificates.content(caFile)); err != nil {
		return err
	}
	if g.metricsToken != nil {
		added = slices.DeleteFunc(added, func(f file) bool { return f.name == metricsTokenFile })
		added = append(added, file{metricsTokenFile, g.metricsToken, privateFile})
	}
	gossipKey := newGossipKey()
	for _, n := range inRegion(g.Nodes, region) {
		config, err := g.config(n, model, gossipKey)
		if err != nil {
			return err
		}
		if err := g.writeNode(n, slices.Concat(files{{configFile, config, privateFile}}, secrets, certificates, added)); err != nil {
			return err
		}
	}
	if model != nil && model.Region == region {
		return g.updateFirstNodes(region)
	}
	g.result.NewRegions = append(g.result.NewRegions, region)
	return g.writeProfiles(inRegion(g.Nodes, region), secrets.content(credentialsFile), certificates.content(caFile))
}

// updateFirstNodes makes the first nodes of a region expect all of its nodes. They could otherwise
// bootstrap a second region after the loss of their disks, which the region itself may survive.
// They do not get no-bootstrap, because they may not have started yet.
func (g *generator) updateFirstNodes(region string) error {
	for _, m := range g.existing {
		if m.Region != region || !m.mayBootstrap() {
			continue
		}
		s := m.settings()
		g.expectAll(s, region)
		if err := g.rewrite(&m, s); err != nil {
			return err
		}
		g.result.Outdated = append(g.result.Outdated, filepath.Join(m.dir, configFile))
	}
	return nil
}

// rewrite replaces the settings of an existing node.
func (g *generator) rewrite(m *member, s settings) error {
	document := *m.document
	document.Content, m.document = []*yaml.Node{s.Node}, &document
	config, err := encode("", m.document)
	if err != nil {
		return err
	}
	return g.changes.replace(m.dir, file{configFile, config, privateFile}, g.scratch)
}

// writeNode fills the folder elsewhere, so that even a crash cannot leave a part of it.
func (g *generator) writeNode(n Node, content files) error {
	draft, err := os.MkdirTemp(g.scratch, "node")
	if err != nil {
		return err
	}
	for _, f := range content {
		if err := f.create(draft); err != nil {
			return err
		}
	}
	path := n.folder(g.Dir)
	if err := g.changes.mkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	if err := g.changes.install(draft, path); err != nil {
		return err
	}
	folder := Folder{Region: n.Region, Name: n.Name, Host: n.Host, Path: path}
	if address := g.globalAddress(n); address != "" {
		folder.GlobalEndpoint = "https://" + address
	}
	g.result.Nodes = append(g.result.Nodes, folder)
	return nil
}

// model returns the existing node that new ones of a region resemble, or nil in a new deployment.
func (g *generator) model(region string) *member {
	if len(g.existing) == 0 {
		return nil
	}
	return &g.existing[max(0, slices.IndexFunc(g.existing, func(m member) bool { return m.Region == region }))]
}

// cluster returns the name of the deployment.
func (g *generator) cluster() string {
	name := ""
	if len(g.existing) > 0 {
		name = g.existing[0].Cluster
	} else if values := g.Settings["cluster"]; len(values) > 0 {
		name = values[0]
	}
	return cmp.Or(name, "roundtable")
}

// peers returns the peer addresses of the existing and the new nodes, by region.
func (g *generator) peers() map[string][]string {
	peers := map[string][]string{}
	for _, m := range g.existing {
		peers[m.Region] = append(peers[m.Region], m.Peer)
	}
	for _, n := range g.Nodes {
		peers[n.Region] = append(peers[n.Region], n.address(peerPort))
	}
	return peers
}

func (g *generator) listLinks() {
	peers := g.peers()
	for i, m := range g.existing {
		if i > 0 && g.existing[i-1].Region == m.Region {
			continue
		}
		for _, to := range regionsOf(g.Nodes) {
			if to != m.Region {
				g.result.Links = append(g.result.Links, Link{m.Region, to, peers[to], m.operations()})
			}
		}
	}
}
