package certs

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// contents is the text of the files.
type contents struct{ certificate, key, authority string }

func (f Files) read() (contents, error) {
	var text [3][]byte
	for i, name := range []string{f.Certificate, f.Key, f.CA} {
		if name == "" {
			continue
		}
		var err error
		if text[i], err = os.ReadFile(name); err != nil {
			return contents{}, fmt.Errorf("read a certificate: %w", err)
		}
	}
	return contents{string(text[0]), string(text[1]), string(text[2])}, nil
}

func (f Files) parse(text contents) (held, error) {
	h, err := parsePair(f, []byte(text.certificate), []byte(text.key))
	if err != nil {
		return held{}, err
	}
	if f.CA != "" {
		if h.authorities, err = parseCertificates(f.CA, []byte(text.authority)); err != nil {
			return held{}, err
		}
		h.roots = poolOf(h.authorities)
	}
	h.text = text
	return h, nil
}

// change is a set of valid files that could disconnect the node from others.
type change struct {
	held
	// objection is why they are not in use yet.
	objection error
}

var errUnchecked = errors.New("they are being checked against the other nodes")

func (k *Reloader) reloadLocked() {
	k.mu.looked = time.Now()
	k.mu.refusal = k.read()
	k.report()
}

// read adopts changed files, or returns why it does not. The caller holds the lock.
func (k *Reloader) read() error {
	current, pending := &k.mu.held, k.mu.pending
	k.mu.pending = nil
	text, err := k.files.read()
	running := current.pair.Leaf != nil
	if err != nil || running && text == current.text {
		return err
	}
	next, err := k.files.parse(text)
	if err != nil {
		return err
	}
	if running {
		if err := next.replaces(current, k.mu.name); err != nil {
			if problems := next.problems(k.files); len(problems) > 0 {
				err = fmt.Errorf("%w (%s)", err, strings.Join(problems, "; "))
			}
			return fmt.Errorf("%s: %w", k.files.Certificate, err)
		}
	}
	if k.mu.watched && (!sameIssuers(&next, current) || next.withdraws(current)) {
		if pending == nil || pending.text != text {
			pending = &change{next, errUnchecked}
			loop.Signal(k.changed)
		}
		k.mu.pending = pending
		return pending.objection
	}
	k.adoptLocked(next)
	return nil
}

// adoptLocked puts files to use, and closes the connections that they do not trust.
func (k *Reloader) adoptLocked(next held) {
	next.expires = slices.MinFunc(next.path(), func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
	if strings.Contains(next.text.authority, "BEGIN X509 CRL") {
		k.log.Warn("certificate revocation lists are ignored", "file", k.files.CA)
	}
	old := k.mu.held
	k.mu.held = next
	if old.pair.Leaf == nil {
		return
	}
	k.log.Info("reloaded the certificate files", "file", k.files.Certificate, "expires", next.expires)
	names := namesOf(next.pair.Leaf)
	if dropped := slices.DeleteFunc(namesOf(old.pair.Leaf), func(n string) bool { return slices.Contains(names, n) }); len(dropped) > 0 {
		k.log.Warn("the new certificate lacks host names of the previous one", "file", k.files.Certificate, "hosts", dropped)
	}
	if k.files.CA == "" && !bytes.Equal(old.pair.Leaf.AuthorityKeyId, next.pair.Leaf.AuthorityKeyId) {
		k.log.Warn("the new certificate has another issuer, which clients must trust", "file", k.files.Certificate, "issuer", next.pair.Leaf.Issuer.String())
	}
	if next.withdraws(&old) {
		k.closeUntrustedLocked()
	}
	loop.Signal(k.changed)
}
