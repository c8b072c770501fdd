package auth_test

import (
	"crypto/ed25519"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

const (
	day          = 24 * time.Hour
	badSignature = "InvalidSignatureException"
	expiredToken = "ExpiredTokenException"
)

var regionTime = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// skewed returns a verifier whose wall clock is ahead of regionTime.
func skewed(t *testing.T, users string, ahead time.Duration) *auth.Verifier {
	name := filepath.Join(t.TempDir(), "users")
	must.Succeed(t, os.WriteFile(name, []byte(users), 0o600))
	return newVerifier(t, auth.Options{
		File: name, Now: func() time.Time { return regionTime }, Wall: func() time.Time { return regionTime.Add(ahead) },
	})
}

func TestSignaturesWithSkewedWallClock(t *testing.T) {
	for name, tc := range map[string]struct {
		wall, signed time.Duration
		want         string
	}{
		"after a suspend":    {day, day, ""},
		"a fast wall clock":  {day, 0, ""},
		"a slow wall clock":  {-day, 0, ""},
		"between the clocks": {day, day / 2, badSignature},
		"ahead of both":      {day, 2 * day, badSignature},
		"after a correction": {-day, -day, ""},
		"behind both":        {-day, -2 * day, badSignature},
	} {
		t.Run(name, func(t *testing.T) {
			v, c := skewed(t, file, tc.wall), newCall()
			c.at = regionTime.Add(tc.signed)
			_, err := v.Verify(c.signed(t), []byte(c.body))
			expect(t, err, tc.want, "Signature ")
			_, err = v.Verify(c.presigned(t, "60"), []byte(c.body))
			expect(t, err, tc.want, "Signature ")
		})
	}
}

func TestUnknownRegionTimeAdmitsNoOldSignature(t *testing.T) {
	v, c := newVerifier(t, auth.Options{Now: func() time.Time { return time.Unix(0, 0) }}), newCall()
	for at, want := range map[time.Time]string{c.at: "", c.at.Add(-day): badSignature, time.Unix(0, 0): badSignature} {
		c.at = at
		_, err := v.Verify(c.signed(t), []byte(c.body))
		expect(t, err, want, "Signature expired")
	}
}

func TestSessionsWithSkewedWallClock(t *testing.T) {
	for name, tc := range map[string]struct {
		wall, signed, expires time.Duration
		want                  string
	}{
		"begun after a suspend":          {day, day, day + time.Hour, ""},
		"and signed by the region time":  {day, 0, day + time.Hour, ""},
		"expired during a suspend":       {day, day, time.Hour, expiredToken},
		"at a node with a fast clock":    {day, 0, time.Hour, ""},
		"expired, with a clock set back": {-day, 0, -time.Minute, expiredToken},
		"from a fast node, elsewhere":    {0, 0, day + time.Hour, "UnrecognizedClientException"},
		"from a fast node, too late":     {day + time.Hour, 0, day + time.Hour, expiredToken},
		"the longest session":            {0, 0, 12 * time.Hour, ""},
	} {
		t.Run(name, func(t *testing.T) {
			v, c := skewed(t, rolesFile, tc.wall), newCall()
			key := must.Get(v.Begin(new(policy.Principal), "", "reader", "test", "", regionTime.Add(tc.expires)))
			c.at = regionTime.Add(tc.signed)
			c.credentials = aws.Credentials{AccessKeyID: key.ID, SecretAccessKey: key.Secret, SessionToken: key.SessionToken}
			_, err := v.Verify(c.signed(t), []byte(c.body))
			expect(t, err, tc.want, "The security token")
		})
	}
}

func TestIdentityTokensWithSkewedWallClock(t *testing.T) {
	private := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	signer := must.Get(jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: private}, nil))
	users := strings.Replace(rolesFile, "{", fmt.Sprintf(`{"OpenIDConnectProviders": {"https://id.example": {"ClientIDList": ["sts"], "JWKS": {"keys": [%s]}}},`,
		must.Get(jose.JSONWebKey{Key: private.Public()}.MarshalJSON())), 1)
	for name, tc := range map[string]struct {
		wall, issued time.Duration
		want         string
	}{
		"issued after a suspend":         {day, day, ""},
		"expired during a suspend":       {day, 0, expiredToken},
		"a slow wall clock":              {-day, 0, ""},
		"expired, with a clock set back": {-day, -day, expiredToken},
	} {
		t.Run(name, func(t *testing.T) {
			issued := regionTime.Add(tc.issued)
			token := must.Get(jwt.Signed(signer).Claims(jwt.Claims{
				Issuer: "https://id.example", Subject: "anna", Audience: jwt.Audience{"sts"},
				NotBefore: jwt.NewNumericDate(issued), Expiry: jwt.NewNumericDate(issued.Add(time.Hour)),
			}).Serialize())
			_, err := skewed(t, users, tc.wall).Identify(t.Context(), token)
			expect(t, err, tc.want, "Token expired")
		})
	}
}
