package auth

import (
	"context"
	"crypto/ed25519"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

func newSignedToken(t *testing.T) (token, jwks string) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: private}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if token, err = jwt.Signed(signer).Claims(jwt.Claims{Subject: "anna"}).Serialize(); err != nil {
		t.Fatal(err)
	}
	key, err := jose.JSONWebKey{Key: public}.MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	return token, `{"keys": [{"kty": "unknown"}, ` + string(key) + `]}`
}

func TestKeyCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, keysA := newSignedToken(t)
		b, keysB := newSignedToken(t)
		published, fetches := "", 0
		c := newKeyCache(func(ctx context.Context) ([]byte, error) {
			if fetches++; published == "" {
				<-ctx.Done()
			}
			return []byte(published), ctx.Err()
		})
		for i, step := range []struct {
			after                  time.Duration
			published, token, want string
			fetches                int
		}{
			{0, keysA, a, "valid", 1},
			{0, keysA, b, "invalid", 1},
			{refetchInterval, keysB, b, "valid", 2}, // rotated
			{keysTTL, keysA, b, "invalid", 3},       // withdrawn
			{refetchInterval, "", b, "unavailable", 4},
			{0, "", a, "valid", 4},
			{keysTTL, "", a, "unavailable", 5},
			{refetchInterval, keysA, a, "valid", 6},
		} {
			time.Sleep(step.after)
			published = step.published
			results := make(chan string)
			for range 5 {
				go func() {
					if keys, err := c.keysFor(t.Context(), step.token, slog.New(slog.DiscardHandler)); errors.Is(err, errKeysUnavailable) {
						results <- "unavailable"
					} else if _, err := keys.VerifySignature(t.Context(), step.token); err != nil {
						results <- "invalid"
					} else {
						results <- "valid"
					}
				}()
			}
			for range 5 {
				if got := <-results; got != step.want {
					t.Errorf("step %d: %s, want %s", i, got, step.want)
				}
			}
			if fetches != step.fetches {
				t.Errorf("step %d: %d fetches, want %d", i, fetches, step.fetches)
			}
		}
	})
}
