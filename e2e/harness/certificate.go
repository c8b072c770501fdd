package harness

import (
	"crypto/tls"
	"path/filepath"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/certs"
)

// Certificate is that of a region's nodes, by which clients know them on loopback, too.
type Certificate struct {
	certs.Files
	// Trust is for clients that trust its authority.
	Trust *tls.Config
}

// Certify has the authority of a folder sign a certificate, in the place of the region's last one.
func Certify(t testing.TB, dir, region string, lasts time.Duration) Certificate {
	t.Helper()
	const deployment = "roundtable"
	authority, err := certs.OpenAuthority(dir, deployment)
	if err != nil {
		t.Fatal(err)
	}
	c := Certificate{certs.Files{Authority: filepath.Join(dir, "ca.pem")}, &tls.Config{RootCAs: authority.Roots()}}
	if c.Certificate, c.Key, err = authority.Issue(dir, region, deployment, []string{"127.0.0.1"}, lasts); err != nil {
		t.Fatal(err)
	}
	return c
}

// Args has a node use it with other nodes and with clients.
func (c Certificate) Args() []string {
	return []string{"--tls-ca", c.Authority, "--tls-cert", c.Certificate, "--tls-key", c.Key, "--api-tls-cert", c.Certificate, "--api-tls-key", c.Key}
}
