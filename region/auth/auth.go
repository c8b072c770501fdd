// Package auth checks who calls the DynamoDB API: AWS signature version 4.
//
// It owns the keys of the callers and the verification of signed requests, and
// promises that a request that it lets pass was signed, body and all, by
// somebody who holds the secret of the key that it names, within the last
// quarter of an hour, or as long ago as a signature in the query allows, for
// this region. It says who that is, with the policies that the file of users has; what
// these allow is not its business.
//
// The canonical form of a request is built here, from the headers that the
// request itself declares as signed, because no two SDKs sign the same ones.
// Signing again with the SDK's signer cannot do: it leaves out headers that
// other SDKs sign, such as User-Agent. The tests hold the two against each
// other.
package auth

import (
	"bytes"
	"cmp"
	"context"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Service is the service's name in the scope of signatures, for DynamoDB and
// its streams.
const Service = "dynamodb"

// Window is how far the time of a request may be from this node's.
const Window = 15 * time.Minute

// Options configure a Verifier.
type Options struct {
	// File has the keys: see ParseKeys.
	File string
	// Region is the region that requests must be signed for. Empty means any.
	Region string
	// Linked, if set, reports whether the global endpoint would take a request that is signed for another region.
	Linked func(region string) bool
	// Account is the account ID in the ARNs of users and roles. Empty means 000000000000.
	Account string
	// AccountAliases are other IDs that policies may use for it.
	AccountAliases []string
	// AcceptAny lets everybody in, signed or not, and needs no File. It is for
	// development.
	AcceptAny bool
	// CheckIssued excepts the keys and sessions that the IAM API and STS have issued from AcceptAny. It has no other effect.
	CheckIssued bool
	// IsExample, if set, finds the published secrets for which File, or a stored key, is refused.
	IsExample func(secret string) bool
	// Now is the region's time, or the Unix epoch while that is unknown. The default is time.Now.
	Now func() time.Time
	// Wall is the machine's wall clock. The default is time.Now. A signature is good if it is so by
	// either clock, because the region follows a change of all its clocks only after a while.
	Wall func() time.Time
	// ClusterVersion returns the region's cluster version. The default is the newest.
	ClusterVersion func() command.ClusterVersion
	// Logger hears of what was read. The default discards.
	Logger *slog.Logger
}

// Verifier checks requests. It is safe for concurrent use.
type Verifier struct {
	o     Options
	state atomic.Pointer[state]
	// stored is nil unless UseStored has been called.
	stored func() (*identity.Directory, bool)
	// unread is nil unless WatchStored has been called.
	unread func() bool
	// withdrawn is nil unless Withdraw has been called.
	withdrawn atomic.Pointer[withdrawal]
	uses      keyUses

	mu sync.Mutex
	// text is the credentials file as it was read last, and seen as Refresh last saw it.
	text, seen []byte
	// unreadable counts the calls of Refresh in a row that could not read the file.
	unreadable int
}

// state is what a credentials file said, and what follows from it. Reload
// replaces it whole.
type state struct {
	contents
	cache signingKeys
	// fingerprints is the result of contents.entries.
	fingerprints map[string]string
}

// New makes a Verifier, and reads its credentials file.
func New(o Options) (*Verifier, error) {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Wall == nil {
		o.Wall = time.Now
	}
	if o.ClusterVersion == nil {
		o.ClusterVersion = func() command.ClusterVersion { return command.NewestVersion }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.Account = cmp.Or(o.Account, cluster.DefaultAccount)
	v := &Verifier{o: o}
	if o.AcceptAny {
		seal, err := newSeal(publicSessionKey)
		if err != nil {
			return nil, err
		}
		v.o.Region = ""
		v.state.Store(&state{contents: contents{account: v.Account(), file: describeProfiles(nil, v.Account()), seals: []cipher.AEAD{seal}}})
		return v, nil
	}
	if err := v.Reload(); err != nil {
		return nil, err
	}
	return v, nil
}

// Account returns the management account, which has the users and roles of the credentials file.
func (v *Verifier) Account() policy.Account {
	return policy.Account{ID: v.o.Account, Aliases: v.o.AccountAliases}
}

// AcceptsAny reports whether any credentials are accepted.
func (v *Verifier) AcceptsAny() bool { return v.o.AcceptAny }

// Reload reads the credentials file again. The old keys stay if it cannot be
// read.
func (v *Verifier) Reload() error {
	if v.o.AcceptAny {
		return nil
	}
	text, err := os.ReadFile(v.o.File)
	if err != nil {
		return fmt.Errorf("credentials: %w", err)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.read(text)
}

// Refresh is Reload if the file says something else than it did, and has done so for two calls:
// it may be in the middle of being written. It tells of an error once.
func (v *Verifier) Refresh() error {
	if v.o.AcceptAny {
		return nil
	}
	text, err := os.ReadFile(v.o.File)
	v.mu.Lock()
	defer v.mu.Unlock()
	settled := bytes.Equal(text, v.seen)
	v.seen = text
	if err != nil {
		if v.unreadable++; v.unreadable == 2 { // the first time, the file may just be being replaced
			return fmt.Errorf("credentials: %w", err)
		}
		return nil
	}
	if v.unreadable = 0; !settled || bytes.Equal(text, v.text) {
		return nil
	}
	return v.read(text)
}

func (v *Verifier) read(text []byte) error {
	v.text = text
	read, err := parse(text, v.Account())
	if err == nil {
		err = read.refuseExamples(v.o.IsExample)
	}
	if err != nil {
		return fmt.Errorf("credentials file %s: %w", v.o.File, err)
	}
	warnOfPaddedKeys(v.o.Logger, v.o.File, read.keys)
	v.state.Store(&state{contents: read, fingerprints: read.entries()})
	said := []any{"file", v.o.File, "keys", len(read.keys)}
	if len(read.without) > 0 {
		said = append(said, "profilesWithoutKey", read.without)
	}
	v.o.Logger.Info("loaded the credentials file", said...)
	for _, f := range read.findings {
		v.o.Logger.Warn("policy statement can never match", "file", v.o.File, "policy", f.path, "statement", f.Statement, "reason", f.Reason)
	}
	return nil
}

// Verify checks a request whose body was read, and returns who calls, nil for anybody.
// Errors are the exceptions that DynamoDB answers with; the principal has no more than the id
// of the key then, if the request names one. The request must be signed for its target's service.
func (v *Verifier) Verify(r *http.Request, body []byte) (*policy.Principal, error) {
	return v.VerifyFor(awsjson.SigningName(r), r, body)
}

// VerifyFor is Verify for a service whose requests have no target.
func (v *Verifier) VerifyFor(service string, r *http.Request, body []byte) (*policy.Principal, error) {
	if v.exempts(r) {
		return v.exemptMember(service, r)
	}
	c, err := v.claim(service, r)
	if err != nil {
		return &policy.Principal{Key: c.scope.accessKey}, err
	}
	derived, cached := c.state.cache.find(c.scope)
	if cached = cached && derived.secret == c.key.Secret; !cached {
		derived = newSigningKey(deriveKey(c.key.Secret, c.scope))
		derived.secret = c.key.Secret
	}
	if !verify(derived, c.authorization, r, body) {
		return &policy.Principal{Key: c.scope.accessKey}, invalidSignature("The request signature we calculated does not match the signature you provided. Check your AWS Secret Access Key and signing method. Consult the service documentation for details.")
	}
	if !cached {
		c.state.cache.add(c.scope, derived)
	}
	v.noteUse(derived, &c)
	return c.key.Principal, nil
}

// Plausible checks what a request says of its signature, for which its body need
// not be there: that it may be right, not that it is. Errors are those of Verify.
func (v *Verifier) Plausible(r *http.Request) error {
	if v.exempts(r) {
		return nil
	}
	_, err := v.claim(awsjson.SigningName(r), r)
	return err
}

// claim is what a request says of its signature, and the key that it names.
type claim struct {
	authorization
	key   Key
	state *state
}

// claim reads and checks all that a signature is about but the signature itself.
func (v *Verifier) claim(service string, r *http.Request) (claim, error) {
	a, err := readAuthorization(r)
	said := claim{authorization: a}
	if err != nil {
		return said, err
	}
	now := v.timeFor(a.time)
	if err := a.checkTime(now); err != nil && a.checkTime(v.o.Wall()) != nil {
		return said, err
	}
	if err := a.checkSigned(r); err != nil {
		return said, err
	}
	if err := v.checkScope(r.Context(), service, a); err != nil {
		return said, err
	}
	unread := v.CheckStored() // before the view, because the store may be read in between
	s := v.view()
	key, ok := s.key(a.scope.accessKey)
	if !ok && a.token != "" {
		if key, ok, err = s.session(a.scope.accessKey, a.token, v.sessionCheck(now)); err != nil {
			return said, err
		}
	}
	if !ok && unread != nil {
		return said, unread
	}
	if !ok || a.token == "" && key.SessionToken != "" {
		return said, unrecognized("The security token included in the request is invalid.")
	}
	if subtle.ConstantTimeCompare([]byte(key.SessionToken), []byte(a.token)) == 0 {
		// Without the full stop: DynamoDB looks at tokens in another place.
		return said, unrecognized("The security token included in the request is invalid")
	}
	if err := s.checkCurrent(key); err != nil {
		return said, err
	}
	return claim{authorization: a, key: key, state: s.state}, nil
}

type acceptedRegionKey struct{}

// AcceptRegion lets the request of ctx be signed for another region.
func AcceptRegion(ctx context.Context, region string) context.Context {
	return context.WithValue(ctx, acceptedRegionKey{}, region)
}

// checkScope checks what a request is signed for. All that is wrong is told
// together.
func (v *Verifier) checkScope(ctx context.Context, service string, a authorization) error {
	var wrong strings.Builder
	if v.o.Region != "" && a.scope.region != v.o.Region && (!isGlobal(service) || !slices.Contains(globalRegions, a.scope.region)) &&
		ctx.Value(acceptedRegionKey{}) != a.scope.region {
		wrong.WriteString("Credential should be scoped to a valid region. ")
		if v.o.Linked != nil && v.o.Linked(a.scope.region) {
			fmt.Fprintf(&wrong, "This port serves only region %s. Send requests that are signed for %s to that region, or to the global endpoint (routing-listen). ",
				v.o.Region, a.scope.region)
		}
	}
	if a.scope.service != service {
		fmt.Fprintf(&wrong, "Credential should be scoped to correct service: '%s'. ", service)
	}
	if a.scope.term != scopeTerm {
		fmt.Fprintf(&wrong, "Credential should be scoped with a valid terminator: '%s', not '%s'. ", scopeTerm, a.scope.term)
	}
	if !strings.HasPrefix(a.date, a.scope.date) {
		fmt.Fprintf(&wrong, "Date in Credential scope does not match YYYYMMDD from ISO-8601 version of date from HTTP: '%s' != '%.8s', from '%s'.", a.scope.date, a.date, a.date)
	}
	if wrong.Len() > 0 {
		return invalidSignature("%s", wrong.String())
	}
	return nil
}

func unrecognized(text string) error {
	return awsjson.NewException("UnrecognizedClientException", "%s", text)
}

func invalidSignature(format string, args ...any) error {
	return awsjson.NewException("InvalidSignatureException", format, args...)
}

// deriveKey is the key that signs for a scope.
func deriveKey(secret string, s scope) []byte {
	key := []byte("AWS4" + secret)
	for _, part := range []string{s.date, s.region, s.service, s.term} {
		key = hmacSHA256(key, part)
	}
	return key
}

func hmacSHA256(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}
