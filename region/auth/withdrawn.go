package auth

import (
	"crypto/sha256"
	"fmt"
	"strconv"

	"github.com/roundtabledb/roundtable/region/auth/identity"
)

// These name the entries of a credentials file that give access. A key's entry is its policy.Principal.Origin.
func roleEntry(name string) string { return "role " + name }
func permissionsEntry(k identity.Kind, name string) string {
	return "permissions " + k.String() + " " + name
}
func sessionKeyEntry(position int) string { return "session key " + strconv.Itoa(position) }
func providerEntry(p *provider) string    { return "provider " + p.issuer }

// entries returns the names of the file's entries by a hash of their contents.
func (c *contents) entries() map[string]string {
	all := map[string]string{}
	add := func(entry string, contents ...any) {
		all[fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendf(nil, "%q", contents)))] = entry
	}
	for _, key := range c.keys {
		add(key.Principal.Origin, "key", key.Principal.Origin)
		add(permissionsEntry(identity.User, key.Profile), "user", c.file.Attributes(identity.User, key.Profile))
	}
	for name := range c.roles {
		add(roleEntry(name), "role", name)
		add(permissionsEntry(identity.Role, name), "role", c.file.Attributes(identity.Role, name))
	}
	for i, key := range c.sessionKeys {
		add(sessionKeyEntry(i), "session key", key)
	}
	for _, p := range c.providers {
		add(providerEntry(p), "provider", p.issuer, p.audiences)
	}
	return all
}

// FileKeys returns the Digest of the credentials in use, and a hash of each of their keys, roles, session keys and
// providers, and of the permissions of each user and role. Only other nodes may see them.
func (v *Verifier) FileKeys() (digest string, fingerprints []string) {
	s := v.state.Load()
	for fingerprint := range s.fingerprints {
		fingerprints = append(fingerprints, fingerprint)
	}
	return s.digest, fingerprints
}

// withdrawal has the entries that other nodes have removed from the credentials with some digest, or changed.
type withdrawal struct {
	digest  string
	entries map[string]bool
}

// Withdraw makes the Verifier refuse some of the FileKeys, in place of those of the last call, while its credentials
// have that digest.
func (v *Verifier) Withdraw(digest string, fingerprints []string) {
	s, w := v.state.Load(), &withdrawal{digest, make(map[string]bool, len(fingerprints))}
	for _, fingerprint := range fingerprints {
		if entry, ok := s.fingerprints[fingerprint]; ok {
			w.entries[entry] = true
		}
	}
	v.withdrawn.Store(w)
}

// isStale reports whether any entry is withdrawn.
func (w view) isStale() bool {
	return w.withdrawn != nil && len(w.withdrawn.entries) > 0 && w.withdrawn.digest == w.digest
}

func (w view) withdraws(entry string) bool { return w.isStale() && w.withdrawn.entries[entry] }

// importedKey returns the stored copy of a withdrawn key. A key that has left the other nodes' files because it was
// imported is still valid, with the stored permissions.
func (w view) importedKey(key Key) (Key, bool) {
	if !w.serves() {
		return Key{}, false
	}
	c := w.stored.Credential(key.ID)
	if c == nil || c.Secret != key.Secret {
		return Key{}, false
	}
	return Key{Profile: c.Principal.User, ID: key.ID, Secret: c.Secret, Principal: c.Principal}, true
}

// checkCurrent fails if other nodes have changed the permissions of a key or a session of the file.
func (w view) checkCurrent(key Key) error {
	if !w.isStale() || key.Principal.Stored != nil {
		return nil
	}
	kind := identity.User
	if key.Principal.Role != "" {
		kind = identity.Role
	}
	if w.withdraws(permissionsEntry(kind, key.Profile)) {
		return staleFile()
	}
	return nil
}

// staleFile is an error that clients retry, because another node may well allow the request.
func staleFile() error {
	return unavailable("This node's credentials file is outdated for the caller. Use another node until it has the new one.")
}
