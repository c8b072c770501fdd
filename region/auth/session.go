package auth

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Role is an IAM role, which a caller may assume to get its permissions temporarily.
type Role struct {
	ARN string
	// Trust is the policy that says who may assume the role.
	Trust *policy.Document
	// MaxDuration is the longest allowed session.
	MaxDuration time.Duration
	principal   policy.Principal
	// federated says that Trust may admit web identities.
	federated bool
	// id is empty for a role in the credentials file.
	id string
}

// Tags returns the role's tags, by their keys in lower case. The caller must not change them.
func (r *Role) Tags() map[string]string { return r.principal.Tags }

// Role finds a role by its name, nil if there is none. member is empty for the management account.
func (v *Verifier) Role(member, name string) *Role { return v.view().role(member, name) }

// session is the content of a session token, which only nodes can decrypt. Every node with the same credentials
// file, in any region, therefore accepts a session without storing it. The role's permissions are those that it has
// when the token is used.
type session struct {
	Role string `json:"r"`
	Name string `json:"n"`
	// Key and Secret sign the session's requests.
	Key     string `json:"k"`
	Secret  string `json:"s"`
	Expires int64  `json:"e"`
	// IssuedMillis is absent from tokens of release 1.0.0, which also ignores it.
	IssuedMillis int64 `json:"t,omitempty"`
	// Origin is absent from tokens of releases before cluster version 7.
	Origin *origin `json:"o,omitempty"`
	// Policy is the session policy.
	Policy []byte `json:"p,omitempty"`
	// RoleID is that of a stored role, and Source is the caller's policy.Principal.Origin.
	RoleID string `json:"i,omitempty"`
	Source string `json:"f,omitempty"`
	// Member is the role's account. A release that ignores it finds no role with RoleID.
	Member string `json:"a,omitempty"`
}

// origin records who started a session: see policy.Principal.
type origin struct {
	Provider string `json:"p,omitempty"`
	Subject  string `json:"s,omitempty"`
	Audience string `json:"a,omitempty"`
	Chained  bool   `json:"c,omitempty"`
}

// restrictedPrefix starts a token that has a session policy, and is its associated data. A release
// that would ignore the policy cannot open such a token, even with the prefix removed.
const restrictedPrefix = "v2."

// revocablePrefix does the same for a token of a stored role or key, whose revocation an earlier release would miss.
const revocablePrefix = "v3."

// minSessionKey is the minimum length of a session key.
const minSessionKey = 32

// newSeals derives a cipher for session tokens from each key.
func newSeals(keys []string) ([]cipher.AEAD, error) {
	var seals []cipher.AEAD
	for _, key := range keys {
		if len(key) < minSessionKey {
			return nil, fmt.Errorf("each entry of SessionKeys must have at least %d characters", minSessionKey)
		}
		seal, err := newSeal(key)
		if err != nil {
			return nil, err
		}
		seals = append(seals, seal)
	}
	return seals, nil
}

func newSeal(key string) (cipher.AEAD, error) {
	sum := sha256.Sum256([]byte("roundtable session\x00" + key))
	block, err := aes.NewCipher(sum[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// Begin starts a session of a role, and returns its key, which includes its principal.
// The session keeps the caller's claims, and has an optional session policy.
func (v *Verifier) Begin(caller *policy.Principal, member, role, name, sessionPolicy string, until time.Time) (Key, error) {
	prefix := ""
	if sessionPolicy != "" {
		if err := v.checkSessionPolicy(v.AccountOf(member), sessionPolicy); err != nil {
			return Key{}, err
		}
		prefix = restrictedPrefix
	}
	s := v.view()
	assumed := s.role(member, role)
	if assumed == nil {
		return Key{}, errors.New("auth: the role no longer exists")
	}
	if len(s.seals) == 0 {
		return Key{}, awsjson.NewException("ValidationError", "Roles cannot be assumed until the nodes' credentials file has SessionKeys.")
	}
	// The other nodes would accept a session that an outdated trust policy has allowed.
	if assumed.id == "" && s.withdraws(permissionsEntry(identity.Role, role)) || s.withdraws(sessionKeyEntry(0)) {
		return Key{}, staleFile()
	}
	if assumed.id != "" || identity.IsStored(caller.Origin) {
		prefix = revocablePrefix
	}
	made := session{Member: member, Role: role, Name: name, Key: v.newID("ASIA", member), Secret: rand.Text() + rand.Text()[:14], Expires: until.Unix()}
	made.Origin = &origin{Provider: caller.Provider, Subject: caller.Subject, Audience: caller.Audience, Chained: caller.Role != ""}
	made.IssuedMillis = v.regionTime().UnixMilli()
	made.Policy, made.RoleID, made.Source = []byte(sessionPolicy), assumed.id, caller.Origin
	text, err := json.Marshal(made)
	if err != nil {
		return Key{}, err
	}
	return made.key(s.account, assumed, prefix+base64.StdEncoding.EncodeToString(s.seals[0].Seal(nil, nil, text, []byte(prefix))))
}

// checkSessionPolicy refuses a session policy that is weaker than it reads, or that another node of the region might
// not be able to read.
func (v *Verifier) checkSessionPolicy(account policy.Account, sessionPolicy string) error {
	if d, err := policy.ParseSession([]byte(sessionPolicy)); err == nil {
		if err := account.Check(d); err != nil {
			return awsjson.NewException("MalformedPolicyDocument", "The session policy is weaker than it reads: %v.", err)
		}
		version, reason := account.Resolve(d).RequiredVersion()
		return v.RequireVersion(version, "A session policy "+reason)
	}
	return nil
}

// RequireVersion returns an exception that names a feature if the region's cluster version is below the required one.
func (v *Verifier) RequireVersion(required command.ClusterVersion, feature string) error {
	if v.o.ClusterVersion() < required {
		return awsjson.NewException("ValidationError", "%s requires cluster version %d. Upgrade all nodes of the region, and run roundtable upgrade finalize if its version is held.", feature, required)
	}
	return nil
}

// issued returns the bounds of the time at which the session was issued. If the token lacks the time, they follow from its
// expiry. The role's MaxDuration is no bound, because it may have been lowered since.
func (s *session) issued() (earliest, latest time.Time) {
	if s.IssuedMillis != 0 {
		return time.UnixMilli(s.IssuedMillis), time.UnixMilli(s.IssuedMillis)
	}
	expires := time.Unix(s.Expires, 0) // rounded down
	return expires.Add(-longestSession), expires.Add(time.Second - shortestSession)
}

// key is the key of a session.
func (s *session) key(account policy.Account, role *Role, token string) (Key, error) {
	if s.Member != "" {
		account = policy.Account{ID: s.Member, Member: true}
	}
	p := role.principal
	p.ARN, p.Role, p.Key = arn.Format("sts", "", account.ID, "assumed-role/"+s.Role+"/"+s.Name), role.ARN, s.Key
	p.Origin = s.Source
	p.EarliestIssue, p.LatestIssue = s.issued()
	if o := s.Origin; o != nil {
		p.Provider, p.Subject, p.Audience, p.Chained = o.Provider, o.Subject, o.Audience, o.Chained
	}
	if len(s.Policy) > 0 {
		d, err := policy.ParseSession(s.Policy)
		if err != nil {
			return Key{}, fmt.Errorf("auth: session policy: %w", err)
		}
		p.Policies = append(slices.Clip(p.Policies), account.Resolve(d))
	}
	return Key{Profile: s.Role, ID: s.Key, Secret: s.Secret, SessionToken: token, Principal: &p}, nil
}

// session decrypts a token. It reports false if the token was not issued under this file, belongs to another
// access key, or has been revoked.
func (w view) session(key, token string, checkExpiry func(time.Time) error) (Key, bool, error) {
	encoded, restricted := strings.CutPrefix(token, restrictedPrefix)
	if !restricted {
		encoded = strings.TrimPrefix(token, revocablePrefix)
	}
	prefix := []byte(token[:len(token)-len(encoded)])
	sealed, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return Key{}, false, nil
	}
	for i, seal := range w.seals {
		text, err := seal.Open(nil, nil, sealed, prefix)
		if err != nil || w.isStale() && w.withdraws(sessionKeyEntry(i)) {
			continue
		}
		var said session
		if err := json.Unmarshal(text, &said); err != nil {
			return Key{}, false, err // the token is authentic, so a node produced it
		}
		role := w.sessionRole(&said)
		if role == nil || said.Key != key || !w.admits(said.Source) {
			return Key{}, false, nil
		}
		if err := checkExpiry(time.Unix(said.Expires, 0)); err != nil {
			return Key{}, false, err
		}
		opened, err := said.key(w.account, role, token)
		if err != nil {
			return Key{}, false, err
		}
		opened.Principal.UnknownClaims = said.Origin == nil && role.federated
		return opened, true, nil
	}
	return Key{}, false, nil
}
