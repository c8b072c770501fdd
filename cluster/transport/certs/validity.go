package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

func checkDates(c *x509.Certificate) error {
	switch now := time.Now(); {
	case now.After(c.NotAfter):
		return fmt.Errorf("certificate %q expired at %s", c.Subject, c.NotAfter.Format(time.RFC3339))
	case now.Before(c.NotBefore):
		return fmt.Errorf("certificate %q is not valid before %s", c.Subject, c.NotBefore.Format(time.RFC3339))
	}
	return nil
}

func checkServerUsage(c *x509.Certificate) error {
	return checkUsage(c, x509.ExtKeyUsageServerAuth, "serverAuth")
}

func checkUsage(c *x509.Certificate, usage x509.ExtKeyUsage, name string) error {
	if len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 || slices.Contains(c.ExtKeyUsage, usage) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny) {
		return nil
	}
	return fmt.Errorf("certificate %q lacks the extended key usage %s", c.Subject, name)
}

func checkIssuer(c *x509.Certificate) error {
	if c.Version >= 3 && !c.IsCA || c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageCertSign == 0 {
		return fmt.Errorf("certificate %q is not a CA with the key usage keyCertSign", c.Subject)
	}
	return nil
}

// problems lists what is wrong now with any certificate in the files.
func (h *held) problems(f Files) []string {
	var all []string
	check := func(file string, certificates ...*x509.Certificate) {
		for _, c := range certificates {
			errs := []error{checkDates(c), checkServerUsage(c)}
			if f.CA != "" {
				errs = append(errs, checkUsage(c, x509.ExtKeyUsageClientAuth, "clientAuth"))
			}
			if !c.Equal(h.pair.Leaf) {
				errs = append(errs, checkIssuer(c))
			}
			for _, err := range errs {
				if err != nil {
					all = append(all, file+": "+err.Error())
				}
			}
		}
	}
	check(f.Certificate, h.pair.Leaf)
	check(f.Certificate, h.intermediates...)
	check(f.CA, h.authorities...)
	return all
}

// checkDates reports the first certificate of the path that is not valid now.
func (h *held) checkDates() error {
	for _, c := range h.path() {
		if err := checkDates(c); err != nil {
			return err
		}
	}
	return nil
}

// chain returns the certificates that the node presents.
func (h *held) chain() []*x509.Certificate {
	return append([]*x509.Certificate{h.pair.Leaf}, h.intermediates...)
}

// presenting returns another node's chain together with the CAs of h.
func (h *held) presenting(chain []*x509.Certificate) *held {
	return &held{pair: tls.Certificate{Leaf: chain[0]}, intermediates: chain[1:], roots: h.roots, authorities: h.authorities}
}

// trusts reports whether a chain leads to one of the CAs, even if it has expired.
func (h *held) trusts(chain []*x509.Certificate) bool {
	if len(chain) == 0 {
		return false
	}
	other := h.presenting(chain)
	if path := other.path(); slices.ContainsFunc(h.authorities, path[len(path)-1].Equal) {
		return true
	}
	// A cross-signed chain has several paths, and path follows only one.
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: h.roots, Intermediates: poolOf(other.intermediates), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	return err == nil
}

// sameIssuers reports whether every node that trusts one of two certificates trusts the other.
func sameIssuers(a, b *held) bool {
	issuers := func(h *held) []*x509.Certificate {
		if path := h.path(); len(path) > 1 {
			return slices.Concat(path[1:], h.intermediates)
		}
		return h.chain() // the certificate itself is trusted
	}
	return slices.EqualFunc(issuers(a), issuers(b), (*x509.Certificate).Equal)
}

// sameRoot reports whether two certificates lead to the same CA, although an intermediate may have been
// replaced, or the CA's own certificate extended.
func sameRoot(a, b *held) bool {
	one, other := a.path(), b.path()
	x, y := one[len(one)-1], other[len(other)-1]
	return len(one) > 1 && bytes.Equal(x.RawSubject, y.RawSubject) && bytes.Equal(x.RawSubjectPublicKeyInfo, y.RawSubjectPublicKeyInfo)
}

// withdraws reports whether h lacks a CA of old.
func (h *held) withdraws(old *held) bool {
	return slices.ContainsFunc(old.authorities, func(c *x509.Certificate) bool { return !slices.ContainsFunc(h.authorities, c.Equal) })
}

// path returns the leaf and its issuers, as far as the files have them. Unlike x509's Verify it
// works with expired certificates and without a root. Of several versions of an issuer it takes
// the one that expires last.
func (h *held) path() []*x509.Certificate {
	issuers := slices.Concat(h.authorities, h.intermediates)
	slices.SortStableFunc(issuers, func(a, b *x509.Certificate) int { return b.NotAfter.Compare(a.NotAfter) })
	path := []*x509.Certificate{h.pair.Leaf}
	for {
		last := path[len(path)-1]
		i := slices.IndexFunc(issuers, func(c *x509.Certificate) bool {
			return bytes.Equal(last.RawIssuer, c.RawSubject) && last.CheckSignatureFrom(c) == nil
		})
		if i < 0 || slices.ContainsFunc(h.authorities, last.Equal) || slices.ContainsFunc(path, issuers[i].Equal) {
			return path
		}
		path = append(path, issuers[i])
	}
}

// serves returns the reason why clients would reject the chain as a server's.
func (h *held) serves() error {
	var errs []error
	for _, c := range h.path() {
		errs = append(errs, checkDates(c), checkServerUsage(c))
	}
	return errors.Join(errs...)
}

// replaces returns the reason why h must not replace the certificate in use. If that one is already defective as a
// server certificate, h may be too. Otherwise it could never be renewed.
func (h *held) replaces(old *held, name string) error {
	// After an expiry the CA file must still change, since replacing an expired CA begins with that.
	if h.text.certificate == old.text.certificate && old.checkDates() != nil && h.trusts(h.chain()) {
		return nil
	}
	if err := h.valid(name); err != nil || old.serves() != nil {
		return err
	}
	return h.serves()
}
