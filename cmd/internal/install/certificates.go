package install

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
)

const (
	caKeyFile = "ca-key.pem"
	validFor  = 365 * 24 * time.Hour
	// minValidity is how long a region's certificate must still be valid to be given to a new node.
	minValidity = 30 * 24 * time.Hour
)

func certificateFile(region string) string { return region + ".pem" }
func keyFile(region string) string         { return region + "-key.pem" }

// prepareCA creates the CA of a new deployment, unless its folder has one. Existing nodes would not
// trust a new one.
func (g *generator) prepareCA() error {
	if found, err := exists(filepath.Join(g.result.CA, caFile)); found || err != nil {
		return err
	}
	if len(g.existing) > 0 {
		return fmt.Errorf("%s is missing: bring the CA's folder back to add nodes", filepath.Join(g.result.CA, caFile))
	}
	if _, err := certs.OpenCA(g.scratch, g.cluster()); err != nil {
		return err
	}
	pair, err := readPair(g.scratch, caFile, caKeyFile)
	if err != nil {
		return err
	}
	return g.changes.create(g.result.CA, pair...)
}

// readPair reads a certificate and its key.
func readPair(dir, certificate, key string) (pair files, err error) {
	pair = files{{name: certificate, mode: publicFile}, {name: key, mode: privateFile}}
	for i := range pair {
		if pair[i].content, err = os.ReadFile(filepath.Join(dir, pair[i].name)); err != nil {
			return nil, err
		}
	}
	return pair, nil
}

// parsePair returns the certificate of a pair, followed by its intermediates.
func parsePair(pair files) (chain []*x509.Certificate, err error) {
	parsed, err := tls.X509KeyPair(pair[0].content, pair[1].content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", pair[0].name, err)
	}
	return x509.ParseCertificates(slices.Concat(parsed.Certificate...))
}

// certificates returns the TLS files for the new nodes of a region. The certificate in the CA's folder
// always names all hosts of the region, because a renewal starts from it.
func (g *generator) certificates(region string, model *member) (files, error) {
	// The existing nodes may trust further CAs, such as another region's, or the old one during a rotation.
	trusting := g.result.CA
	if model != nil {
		trusting = model.dir
	}
	ca, err := os.ReadFile(filepath.Join(trusting, caFile))
	if err != nil {
		return nil, err
	}
	hosts := g.hosts(region)
	pair, err := readPair(g.result.CA, certificateFile(region), keyFile(region))
	usable := false
	if err == nil {
		chain, err := parsePair(pair)
		if err != nil {
			return nil, err
		}
		known := hostsOf(chain[0])
		lacks := func(host string) bool { return !slices.Contains(known, host) && chain[0].VerifyHostname(host) != nil }
		usable = !slices.ContainsFunc(hosts, lacks) && time.Until(chain[0].NotAfter) > minValidity && g.verify(pair, region, g.result.CA) == nil
		hosts = append(hosts, known...)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if !usable {
		if pair, err = g.issue(region, hosts); err != nil {
			return nil, err
		}
	}
	if model != nil {
		if err := g.verify(pair, region, model.dir); err != nil {
			return nil, fmt.Errorf("existing nodes would refuse a certificate of the CA in %s: %w; if you have replaced the CA, update %s",
				g.result.CA, err, filepath.Join(model.dir, caFile))
		}
	}
	return append(pair, file{caFile, ca, publicFile}), nil
}

// hosts returns the names by which the nodes of a region are called, including from their own machines.
func (g *generator) hosts(region string) []string {
	hosts := append([]string{"localhost", "127.0.0.1"}, g.Hosts...)
	for _, m := range g.existing {
		if m.Region == region {
			hosts = append(hosts, m.host())
		}
	}
	for _, n := range inRegion(g.Nodes, region) {
		hosts = append(hosts, n.Host)
	}
	return hosts
}

func hostsOf(c *x509.Certificate) []string {
	hosts := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// verify checks that a node with the ca.pem in dir accepts the pair as that of the region.
func (g *generator) verify(pair files, region, dir string) error {
	chain, err := parsePair(pair)
	if err != nil {
		return err
	}
	options := x509.VerifyOptions{DNSName: certs.Name(region, g.cluster()), Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	if options.Roots, err = certs.ReadRoots(filepath.Join(dir, caFile)); err != nil {
		return err
	}
	_, err = chain[0].Verify(options)
	return err
}

// issue puts a new certificate of the region into the CA's folder, and returns it.
func (g *generator) issue(region string, hosts []string) (files, error) {
	key := filepath.Join(g.result.CA, caKeyFile)
	if _, err := os.Stat(key); err != nil {
		return nil, fmt.Errorf("the new nodes need a certificate, so bring the CA's key back: %w", err)
	}
	authority, err := certs.OpenCA(g.result.CA, g.cluster())
	if err != nil {
		return nil, err
	}
	hosts = slices.DeleteFunc(hosts, func(host string) bool { return host == certs.Name(region, g.cluster()) }) // Issue adds it
	slices.Sort(hosts)
	if _, _, err := authority.Issue(g.scratch, region, g.cluster(), slices.Compact(hosts), validFor); err != nil {
		return nil, err
	}
	pair, err := readPair(g.scratch, certificateFile(region), keyFile(region))
	if err != nil {
		return nil, err
	}
	if err := g.setAside(region, pair); err != nil {
		return nil, err
	}
	return pair, g.changes.create(g.result.CA, pair...)
}

// setAside moves the files in the CA's folder that have the names of pair to a new subfolder.
func (g *generator) setAside(region string, pair files) error {
	var dir string
	for n, taken := 1, true; taken; n++ {
		dir = filepath.Join(g.result.CA, "replaced", region+"-"+strconv.Itoa(n))
		var err error
		if taken, err = exists(dir); err != nil {
			return err
		}
	}
	for _, f := range pair {
		old := filepath.Join(g.result.CA, f.name)
		if found, err := exists(old); err != nil {
			return err
		} else if !found {
			continue
		}
		if err := g.changes.mkdirAll(dir); err != nil {
			return err
		}
		if err := g.changes.move(old, filepath.Join(dir, f.name)); err != nil {
			return err
		}
		g.result.Replaced = slices.Compact(append(g.result.Replaced, dir))
	}
	return nil
}
