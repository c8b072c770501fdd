package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	caFor = 10 * 365 * 24 * time.Hour
	// backdated is subtracted from NotBefore, to allow for nodes whose clocks are behind.
	backdated = time.Hour
)

// CA is the CA that signs a deployment's certificates.
type CA struct {
	certificate *x509.Certificate
	key         crypto.Signer
}

// OpenCA loads the CA in a directory, or creates one there. All nodes need ca.pem. No node needs ca-key.pem.
func OpenCA(dir, deployment string) (*CA, error) {
	certificate, key := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "ca-key.pem")
	pair, err := loadPair(certificate, key)
	if err == nil {
		signer, ok := pair.PrivateKey.(crypto.Signer)
		if !ok || !pair.Leaf.IsCA {
			return nil, fmt.Errorf("%s is not a CA certificate", certificate)
		}
		if err := errors.Join(checkDates(pair.Leaf), checkIssuer(pair.Leaf)); err != nil {
			return nil, fmt.Errorf("%s: %w", certificate, err)
		}
		return &CA{pair.Leaf, signer}, nil
	}
	for _, name := range []string{certificate, key} {
		if _, missing := os.Lstat(name); !errors.Is(missing, fs.ErrNotExist) {
			return nil, fmt.Errorf("the CA in %s cannot be used: %w", dir, err)
		}
	}
	a := new(CA)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: deployment + " authority"}, NotAfter: time.Now().Add(caFor),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	a.certificate, a.key, err = a.sign(template, certificate, key)
	return a, err
}

// Roots returns a pool that contains only this CA.
func (a *CA) Roots() *x509.CertPool {
	roots := x509.NewCertPool()
	roots.AddCert(a.certificate)
	return roots
}

// Issue writes a region's certificate and key to REGION.pem and REGION-key.pem. The certificate is valid between
// nodes, and for clients that connect to one of hosts.
func (a *CA) Issue(dir, region, deployment string, hosts []string, lasts time.Duration) (certificate, key string, err error) {
	if strings.EqualFold(region, "ca") || strings.EqualFold(region, "ca-key") {
		return "", "", fmt.Errorf("the certificate of a region named %q would overwrite the CA", region)
	}
	name := Name(region, deployment)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, NotAfter: time.Now().Add(lasts),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, h)
		}
	}
	certificate, key = filepath.Join(dir, region+".pem"), filepath.Join(dir, region+"-key.pem")
	_, _, err = a.sign(template, certificate, key)
	return certificate, key, err
}

// ReadNames returns the DNS names and IP addresses of the first certificate in a file that is not a CA.
func ReadNames(file string) ([]string, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	all, err := parseCertificates(file, text)
	if err != nil {
		return nil, err
	}
	return namesOf(all[max(0, slices.IndexFunc(all, func(c *x509.Certificate) bool { return !c.IsCA }))]), nil
}

func namesOf(c *x509.Certificate) []string {
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}

// sign generates a key and a certificate for it, and writes both. If the CA has no certificate yet, the new one is
// self-signed.
func (a *CA) sign(template *x509.Certificate, certificateFile, keyFile string) (*x509.Certificate, crypto.Signer, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	if template.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)); err != nil {
		return nil, nil, err
	}
	template.NotBefore = time.Now().Add(-backdated)
	parent, signer := a.certificate, a.key
	if parent == nil {
		parent, signer = template, key
	}
	signed, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	if err != nil {
		return nil, nil, fmt.Errorf("create certificate: %w", err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, nil, err
	}
	if err := write(keyFile, "PRIVATE KEY", secret, 0o600); err != nil {
		return nil, nil, err
	}
	if err := write(certificateFile, "CERTIFICATE", signed, 0o644); err != nil {
		return nil, nil, err
	}
	c, err := x509.ParseCertificate(signed)
	return c, key, err
}

// write replaces a file atomically, because nodes may be reading it.
func write(name, kind string, der []byte, mode os.FileMode) error {
	next := name + ".new"
	if err := os.WriteFile(next, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), mode); err != nil {
		return err
	}
	return os.Rename(next, name)
}
