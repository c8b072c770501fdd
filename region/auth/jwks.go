package auth

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

const (
	// keysTTL bounds how long a key is trusted after its provider has withdrawn it.
	keysTTL = 15 * time.Minute
	// refetchInterval bounds the load that unauthenticated callers can put on a provider.
	refetchInterval = 10 * time.Second
	keysTimeout     = 5 * time.Second
	maxKeySetBytes  = 1 << 20
)

var errKeysUnavailable = errors.New("the provider's keys are unavailable")

// keyCache holds a provider's public keys. Unlike oidc.RemoteKeySet it expires them, and does not
// fetch them again for every bad token.
type keyCache struct {
	fetch func(context.Context) ([]byte, error)
	// fetching is a lock that a cancelled request can stop waiting for.
	fetching chan struct{}
	current  atomic.Pointer[cachedKeys]
}

type cachedKeys struct {
	keys             *oidc.StaticKeySet
	expires, refetch time.Time
	// failed says that the last fetch failed. keys are then those of an earlier one.
	failed bool
}

func newKeyCache(fetch func(context.Context) ([]byte, error)) *keyCache {
	c := &keyCache{fetch: fetch, fetching: make(chan struct{}, 1)}
	c.current.Store(new(cachedKeys))
	return c
}

// keysFor returns the keys to verify a token with. It refreshes them if they have expired or none
// of them signed the token.
func (c *keyCache) keysFor(ctx context.Context, token string, log *slog.Logger) (oidc.KeySet, error) {
	if cached := c.current.Load(); time.Now().Before(cached.expires) {
		if _, err := cached.keys.VerifySignature(ctx, token); err == nil {
			return cached.keys, nil
		}
	}
	select {
	case c.fetching <- struct{}{}:
		defer func() { <-c.fetching }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if !time.Now().Before(c.current.Load().refetch) {
		// Other requests share the result, so this one must not cancel the fetch.
		if err := c.refresh(context.WithoutCancel(ctx)); err != nil {
			log.Warn("failed to fetch OIDC provider keys", "err", err)
		}
	}
	if cached := c.current.Load(); !cached.failed {
		return cached.keys, nil
	}
	return nil, errKeysUnavailable
}

func (c *keyCache) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, keysTimeout)
	defer cancel()
	var keys *oidc.StaticKeySet
	text, err := c.fetch(ctx)
	if err == nil {
		keys, err = readKeySet(text)
	}
	next := *c.current.Load()
	next.failed, next.refetch = err != nil, time.Now().Add(refetchInterval)
	if err == nil {
		next.keys, next.expires = keys, time.Now().Add(keysTTL)
	}
	c.current.Store(&next)
	return err
}

func downloadKeySet(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Cache-Control", "no-cache")
	request.Close = true // fetches are too rare to keep a connection for
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("HTTP status %d", response.StatusCode)
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, maxKeySetBytes+1))
	if len(text) > maxKeySetBytes {
		return nil, fmt.Errorf("the key set exceeds %d bytes", maxKeySetBytes)
	}
	return text, err
}

// readKeySet parses a JWKS. It skips keys that it cannot use, as long as one remains.
func readKeySet(file []byte) (*oidc.StaticKeySet, error) {
	text, err := decode(file)
	if err != nil {
		return nil, err
	}
	var set struct{ Keys []jsontext.Value }
	if err := json.Unmarshal([]byte(text), &set, json.MatchCaseInsensitiveNames(true)); err != nil {
		return nil, err
	}
	keys := new(oidc.StaticKeySet)
	var skipped error
	for _, raw := range set.Keys {
		var k jose.JSONWebKey
		if err := json.Unmarshal(raw, &k); err != nil {
			skipped = err
		} else if public := k.Public(); public.Valid() && k.Use != "enc" {
			keys.PublicKeys = append(keys.PublicKeys, public.Key)
		}
	}
	if len(keys.PublicKeys) == 0 {
		return nil, errors.Join(errors.New("there is no public key"), skipped)
	}
	return keys, nil
}
