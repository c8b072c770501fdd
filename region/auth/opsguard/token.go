package opsguard

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/storage/textfile"
)

var isToken = regexp.MustCompile(`^[!-~]{16,}$`).MatchString

// Token is the bearer token for metrics, from a file. A nil Token matches no request. It is safe for concurrent use.
type Token struct {
	path   string
	digest atomic.Pointer[[sha256.Size]byte]

	mu sync.Mutex
	// seen is what the last calls of Refresh have read or failed with, and repeats their number.
	seen    string
	repeats int
}

// ReadToken returns nil if path is empty.
func ReadToken(path string) (*Token, error) {
	if path == "" {
		return nil, nil
	}
	t := &Token{path: path}
	return t, t.Reload()
}

// Reload reads the file again. After an error, the previous token stays.
func (t *Token) Reload() error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.use(t.read())
}

// Refresh is Reload once two calls have found the same, because the file may be half written. It returns an error once.
func (t *Token) Refresh() error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	token, err := t.read()
	if seen := fmt.Sprint(digestOf([]byte(token)), err); seen != t.seen {
		t.seen, t.repeats = seen, 0
	}
	if t.repeats++; t.repeats != 2 {
		return nil
	}
	return t.use(token, err)
}

func (t *Token) read() (string, error) {
	text, err := os.ReadFile(t.path)
	if err == nil {
		text, err = textfile.Decode(text)
	}
	token := strings.TrimSpace(string(text))
	if err == nil && !isToken(token) {
		err = fmt.Errorf("%s must hold one token of at least 16 characters without spaces, such as the output of openssl rand -hex 32", t.path)
	}
	return token, err
}

func (t *Token) use(token string, err error) error {
	if err != nil {
		return fmt.Errorf("metrics-token-file: %w", err)
	}
	digest := sha256.Sum256([]byte(token))
	t.digest.Store(&digest)
	return nil
}

func (t *Token) matches(r *http.Request) bool {
	token, ok := bearerToken(r)
	digest := sha256.Sum256([]byte(token))
	return ok && t != nil && subtle.ConstantTimeCompare(digest[:], t.digest.Load()[:]) == 1
}

func bearerToken(r *http.Request) (string, bool) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return strings.TrimSpace(token), strings.EqualFold(scheme, "Bearer")
}
