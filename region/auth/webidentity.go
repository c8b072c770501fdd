package auth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// provider is an OpenID Connect provider. It authenticates callers other than users by signing identity tokens, as
// Kubernetes does for its workloads.
type provider struct {
	// name is the issuer URL without its scheme, as in condition keys and ARNs.
	name      string
	account   string
	issuer    string
	audiences []string
	keys      *keyCache
}

func (p *provider) arn() string { return arn.IAM(p.account, "oidc-provider/"+p.name) }

// providerText is a provider's entry in a users file: the accepted audiences, and its public keys as an inline
// JWKS, a file name or a URL.
type providerText struct {
	Audiences []string `json:"ClientIDList"`
	JWKS      jsontext.Value
}

// algorithms lists the accepted signature algorithms. Those with a shared secret are excluded.
var algorithms = []string{oidc.RS256, oidc.RS384, oidc.RS512, oidc.PS256, oidc.PS384, oidc.PS512, oidc.ES256, oidc.ES384, oidc.ES512, oidc.EdDSA}

// maxSubject is the limit of OpenID Connect and STS. It bounds session tokens and audit events.
const maxSubject = 255

func newProvider(account, issuer string, text providerText) (*provider, error) {
	u, err := url.Parse(issuer)
	if err != nil || u.Scheme != "https" || u.Host == "" {
		return nil, errors.New("the name must be the issuer URL (the iss claim of its tokens), starting with https://")
	}
	if len(text.Audiences) == 0 {
		return nil, errors.New("ClientIDList is required: list the accepted token audiences, usually sts.amazonaws.com")
	}
	keys, err := text.keys()
	if err != nil {
		return nil, fmt.Errorf("JWKS: %w", err)
	}
	return &provider{
		name: strings.TrimPrefix(issuer, "https://"), audiences: text.Audiences,
		account: account, issuer: issuer, keys: keys,
	}, nil
}

func (t *providerText) keys() (*keyCache, error) {
	if t.JWKS.Kind() == '{' {
		c := newKeyCache(func(context.Context) ([]byte, error) { return t.JWKS, nil })
		return c, c.refresh(context.Background())
	}
	var place string
	if err := json.Unmarshal(t.JWKS, &place); err != nil {
		return nil, errors.New("expected a JSON Web Key Set, or the path or URL of one")
	}
	if strings.HasPrefix(place, "https://") || strings.HasPrefix(place, "http://") {
		return newKeyCache(func(ctx context.Context) ([]byte, error) { return downloadKeySet(ctx, place) }), nil
	}
	c := newKeyCache(func(context.Context) ([]byte, error) { return os.ReadFile(place) })
	if err := c.refresh(context.Background()); err != nil {
		return nil, fmt.Errorf("%s: %w", place, err)
	}
	return c, nil
}

// WebIdentity is a caller that a provider has authenticated.
type WebIdentity struct {
	// Provider is the provider's name, and ARN is its ARN in policies.
	Provider, ARN     string
	Subject, Audience string
}

// Identify verifies a token and returns its identity.
func (v *Verifier) Identify(ctx context.Context, token string) (*WebIdentity, error) {
	p, err := v.providerOf(token)
	if err != nil {
		return nil, invalidToken(err)
	}
	if v.view().withdraws(providerEntry(p)) {
		return nil, staleFile()
	}
	keys, err := p.keys.keysFor(ctx, token, v.o.Logger.With("provider", p.issuer))
	if err != nil {
		return nil, awsjson.NewException("IDPCommunicationError", "The keys of the identity provider could not be retrieved. Retry the request.")
	}
	claims, err := oidc.NewVerifier(p.issuer, keys, &oidc.Config{SkipClientIDCheck: true, SupportedSigningAlgs: algorithms, Now: v.latestTime}).Verify(ctx, token)
	var expired *oidc.TokenExpiredError
	switch {
	case errors.As(err, &expired):
		return nil, awsjson.NewException("ExpiredTokenException", "Token expired: current date/time must be before the expiration date/time")
	case err != nil:
		return nil, invalidToken(err)
	case claims.Subject == "" || len(claims.Subject) > maxSubject:
		return nil, invalidToken(fmt.Errorf("its sub claim must have 1 to %d bytes", maxSubject))
	}
	at := slices.IndexFunc(claims.Audience, func(a string) bool { return slices.Contains(p.audiences, a) })
	if at < 0 {
		return nil, awsjson.NewException("InvalidIdentityToken", "Incorrect token audience")
	}
	return &WebIdentity{Provider: p.name, ARN: p.arn(), Subject: claims.Subject, Audience: claims.Audience[at]}, nil
}

// providerOf selects the provider by the token's unverified issuer, so that no other is contacted.
func (v *Verifier) providerOf(token string) (*provider, error) {
	var accepted []jose.SignatureAlgorithm
	for _, name := range algorithms {
		accepted = append(accepted, jose.SignatureAlgorithm(name))
	}
	parsed, err := jwt.ParseSigned(token, accepted)
	if err != nil {
		return nil, err
	}
	var claims struct {
		Issuer string `json:"iss"`
	}
	if err := parsed.UnsafeClaimsWithoutVerification(&claims); err != nil {
		return nil, err
	}
	for _, p := range v.state.Load().providers {
		// Google omits the scheme. Verification accepts that of no other issuer.
		if claims.Issuer == p.issuer || claims.Issuer == p.name {
			return p, nil
		}
	}
	return nil, fmt.Errorf("no OpenID Connect provider is configured for issuer %q", claims.Issuer)
}

func invalidToken(cause error) error {
	return awsjson.NewException("InvalidIdentityToken", "The web identity token is not accepted: %.512s", cause.Error())
}
