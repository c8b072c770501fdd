package auth

// FileKeys returns the Digest of the credentials in use, and a hash of each of their keys. Only other nodes may see them.
func (v *Verifier) FileKeys() (digest string, fingerprints []string) {
	s := v.state.Load()
	for _, key := range s.keys {
		fingerprints = append(fingerprints, key.Principal.Origin)
	}
	return s.digest, fingerprints
}

// withdrawal has the keys that other nodes have removed from the credentials with some digest.
type withdrawal struct {
	digest       string
	fingerprints map[string]bool
}

// Withdraw makes the Verifier refuse some of the FileKeys, in place of those of the last call, while its credentials
// have that digest.
func (v *Verifier) Withdraw(digest string, fingerprints []string) {
	w := &withdrawal{digest, make(map[string]bool, len(fingerprints))}
	for _, fingerprint := range fingerprints {
		w.fingerprints[fingerprint] = true
	}
	v.withdrawn.Store(w)
}

// withdraws reports whether a key of the file must be refused. One that has left the other nodes' files because it was
// imported is still valid.
func (w view) withdraws(key Key) bool {
	if w.withdrawn == nil || w.withdrawn.digest != w.digest || !w.withdrawn.fingerprints[key.Principal.Origin] {
		return false
	}
	if !w.serves() {
		return true
	}
	stored := w.stored.Credential(key.ID)
	return stored == nil || stored.Secret != key.Secret
}
