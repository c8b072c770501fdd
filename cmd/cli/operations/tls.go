package operations

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// Trust says how a node's certificate is verified.
type Trust struct {
	// CAFile replaces the system's roots and those that the environment names.
	CAFile string
	// ServerName replaces the endpoint's host.
	ServerName string
}

type trustKey struct{}

// WithTrust applies t to all requests made with the returned context.
func WithTrust(ctx context.Context, t Trust) context.Context {
	return context.WithValue(ctx, trustKey{}, t)
}

var caVariables = []string{"ROUNDTABLE_TLS_CA", "AWS_CA_BUNDLE"}

// CAVariable returns the name of a variable that is set to a private CA, or "".
func CAVariable() string {
	for _, name := range caVariables {
		if os.Getenv(name) != "" {
			return name
		}
	}
	return ""
}

// installedCA is where a node from roundtable init has its CA. Tests change it.
var installedCA = "/etc/roundtable/ca.pem"

// caFiles lists the sources of roots for a host. "" is the system's, which honours SSL_CERT_FILE.
func (t Trust) caFiles(host string) []string {
	if t.CAFile != "" {
		return []string{t.CAFile}
	}
	files := []string{""}
	for _, variable := range caVariables {
		if file := os.Getenv(variable); file != "" {
			files = append(files, file)
		}
	}
	if _, err := os.Stat(installedCA); err == nil && opsguard.IsLocalHost(host) {
		files = append(files, installedCA)
	}
	return files
}

// send tries each source of roots. That is safe because a failed handshake sends no request.
func send(req *http.Request) (resp *http.Response, err error) {
	if req.URL.Scheme != "https" {
		return roundTrip(req, nil, "")
	}
	trust, _ := req.Context().Value(trustKey{}).(Trust)
	for _, file := range trust.caFiles(req.URL.Hostname()) {
		var roots *x509.CertPool
		if file != "" {
			if roots, err = certs.ReadRoots(file); err != nil {
				continue
			}
		}
		resp, err = roundTrip(req, roots, trust.ServerName)
		// Certificates name the public host. On loopback there is no DNS or network to redirect
		// the connection, so the certificate is verified under its own name.
		if mismatch, ok := errors.AsType[x509.HostnameError](err); ok && trust.ServerName == "" && opsguard.IsLocalHost(req.URL.Hostname()) {
			resp, err = roundTrip(req, roots, nameOf(mismatch.Certificate))
		}
		if errors.Is(err, http.ErrSchemeMismatch) {
			return nil, fmt.Errorf("%w (to connect without TLS, use the endpoint http://%s)", err, req.URL.Host)
		}
		if _, rejected := errors.AsType[*tls.CertificateVerificationError](err); !rejected {
			return resp, err
		}
	}
	return nil, fmt.Errorf("%w (name the CA with --ca-file or SSL_CERT_FILE, and the certificate's host with --tls-server-name)", err)
}

func nameOf(c *x509.Certificate) string {
	switch {
	case len(c.DNSNames) > 0:
		return strings.Replace(c.DNSNames[0], "*", "node", 1)
	case len(c.IPAddresses) > 0:
		return c.IPAddresses[0].String()
	}
	return ""
}

// roundTrip follows no redirects, which would carry a session token to another host.
func roundTrip(req *http.Request, roots *x509.CertPool, name string) (*http.Response, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = &tls.Config{RootCAs: roots, ServerName: name}
	transport.DisableKeepAlives = true // a restarted node has lost its connections
	client := http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return client.Do(req)
}
