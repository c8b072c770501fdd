package harness

import (
	"crypto/tls"
	"path/filepath"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
)

// Certificate is the certificate of a region's nodes. It is also valid for clients that connect over loopback.
type Certificate struct {
	certs.Files
	// Trust is a client configuration that trusts its CA.
	Trust *tls.Config
}

// Certify issues a certificate from the CA in dir, replacing the region's previous one.
func Certify(t testing.TB, dir, region string, lasts time.Duration) Certificate {
	t.Helper()
	const deployment = "roundtable"
	authority, err := certs.OpenCA(dir, deployment)
	if err != nil {
		t.Fatal(err)
	}
	c := Certificate{certs.Files{CA: filepath.Join(dir, "ca.pem")}, &tls.Config{RootCAs: authority.Roots()}}
	if c.Certificate, c.Key, err = authority.Issue(dir, region, deployment, []string{"127.0.0.1"}, lasts); err != nil {
		t.Fatal(err)
	}
	return c
}

// Args returns the flags that make a node use the certificate for both peers and clients. The operations port
// keeps plain HTTP, which the harness uses.
func (c Certificate) Args() []string {
	return []string{"--tls-ca", c.CA, "--tls-cert", c.Certificate, "--tls-key", c.Key, "--api-tls-cert", c.Certificate, "--api-tls-key", c.Key, "--ops-tls=false"}
}
