package opsguard

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
)

const (
	// KeyFileName is the name of the LocalKey's file in the data directory.
	KeyFileName = "operator-key"
	// KeyFileHeader is the response header that tells a local caller the path of that file, percent-encoded.
	KeyFileHeader = "Roundtable-Key-File"
	// ProofHeader is the request header that LocalKey.Prove sets.
	ProofHeader = "Roundtable-Proof"
	// LocalPrincipal names a caller in the audit log who has only the LocalKey.
	LocalPrincipal = "local-operator"

	keyFileTag     = "roundtable-operator-key-1"
	maxKeyFile     = 512
	maxProvenBody  = 64 << 20
	keyFilePrivacy = 0o600
)

// LocalKey makes operators of the local accounts that can read its file. A node has a new one at
// each start, so a copy of the file, or a program that takes the port of a stopped node, gains nothing.
//
// It is independent of the credentials, so it still works when those lock everybody out.
type LocalKey struct {
	// address is where the node listens, and path is empty for a node without a data directory.
	address, path string
	secret        string
}

// NewLocalKey returns a random key for a node that listens at address. dir may be empty.
func NewLocalKey(address, dir string) (*LocalKey, error) {
	k := &LocalKey{address: address, secret: rand.Text()}
	if dir == "" {
		return k, nil
	}
	dir, err := filepath.Abs(dir)
	k.path = filepath.Join(dir, KeyFileName)
	return k, err
}

// Save writes the key's file, unless that is intact and private.
func (k *LocalKey) Save() error {
	if k.path == "" {
		return nil
	}
	text := fmt.Sprintln(keyFileTag, k.address, k.secret)
	if old, mode, err := readKeyFile(k.path); err == nil && old == text && mode == keyFilePrivacy {
		return nil
	}
	// An existing file may be a link, or have another owner or open readers.
	if err := os.Remove(k.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(k.path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, keyFilePrivacy)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}

// ReadLocalKey reads the key of the node at a loopback address. Any local account can listen on a free
// port and name any path, so it accepts only a key file, and only the one for that address.
func ReadLocalKey(path string, at netip.AddrPort) (*LocalKey, error) {
	if !filepath.IsAbs(path) || filepath.Base(path) != KeyFileName {
		return nil, fmt.Errorf("%q is not the name of an operator key", path)
	}
	text, _, err := readKeyFile(path)
	if err != nil {
		return nil, err
	}
	fields := strings.Fields(text)
	if len(fields) != 3 || fields[0] != keyFileTag {
		return nil, fmt.Errorf("%q is not an operator key", path)
	}
	if listener, err := netip.ParseAddrPort(fields[1]); err != nil || !accepts(listener, at) {
		return nil, fmt.Errorf("%q is the key of the node at %s, not at %s", path, fields[1], at)
	}
	return &LocalKey{address: fields[1], secret: fields[2]}, nil
}

// accepts reports whether a connection to a loopback address can have reached only this listener.
func accepts(listener, at netip.AddrPort) bool {
	bound, ip := listener.Addr().Unmap(), at.Addr().Unmap()
	return ip.IsLoopback() && listener.Port() == at.Port() && (bound == ip || bound.IsUnspecified() && (bound.Is6() || ip.Is4()))
}

func readKeyFile(path string) (string, fs.FileMode, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return "", 0, err
	}
	if !info.Mode().IsRegular() {
		return "", 0, fmt.Errorf("%q is not a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return "", 0, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxKeyFile))
	return string(text), info.Mode().Perm(), err
}

// Prove marks a request as a local operator's. The proof fits no other request, and does not reveal the key.
// It leaves Authorization free, so the audit log can still name a caller who also has access keys.
func (k *LocalKey) Prove(r *http.Request, body []byte) {
	digest := digestOf(body)
	r.Header.Set(ProofHeader, digest+"."+k.mac(r, digest))
}

// proves checks what Prove has set. k may be nil.
func (k *LocalKey) proves(r *http.Request) bool {
	digest, mac, ok := strings.Cut(r.Header.Get(ProofHeader), ".")
	if k == nil || !ok || !hmac.Equal([]byte(mac), []byte(k.mac(r, digest))) {
		return false
	}
	body, err := peekBody(r, maxProvenBody)
	return err == nil && digestOf(body) == digest
}

func (k *LocalKey) mac(r *http.Request, digest string) string {
	h := hmac.New(sha256.New, []byte(k.secret))
	fmt.Fprintf(h, "%s\n%s\n%s", r.Method, r.URL.RequestURI(), digest)
	return hex.EncodeToString(h.Sum(nil))
}

func digestOf(body []byte) string { return fmt.Sprintf("%x", sha256.Sum256(body)) }

// peekBody returns the body of a request, and leaves it to be read again, even after an error.
func peekBody(r *http.Request, limit int64) ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(r.Body, limit+1))
	r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(body), r.Body))
	if err == nil && int64(len(body)) > limit {
		err = &http.MaxBytesError{Limit: limit}
	}
	return body, err
}
