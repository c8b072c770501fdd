package seal

import (
	"crypto/rand"
	"encoding/json"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
)

// lock is how the secret of a disk is kept there, as JSON.
type lock struct {
	Version int `json:"version"`
	// Key is the ID of the key that it is locked with.
	Key string `json:"key"`
	// Secret is a nonce, and the secret sealed by AES-256-GCM.
	Secret []byte `json:"secret"`
}

const lockVersion = 1

// New makes the secret of a new disk, and the text that keeps it there, locked with a key.
func New(key Key) (*Sealer, []byte, error) {
	s := &Sealer{}
	rand.Read(s.secret[:])
	text, err := s.lock(key)
	return s, text, err
}

// lock locks the secret with a key.
func (s *Sealer) lock(key Key) ([]byte, error) {
	s.key = key.ID()
	aead := newGCM(key[:])
	nonce := make([]byte, aead.NonceSize())
	rand.Read(nonce)
	return json.MarshalIndent(lock{
		Version: lockVersion, Key: s.key, Secret: aead.Seal(nonce, nonce, s.secret[:], nil),
	}, "", "  ")
}

// Unlock opens what New has made, by one of the operator's keys. If that is not the first,
// which is the newest, it also returns the text that has to take the place of the old one.
func Unlock(text []byte, keys []Key) (s *Sealer, fresh []byte, err error) {
	var l lock
	if err := json.Unmarshal(text, &l); err != nil {
		return nil, nil, storage.Errorf(storage.Corrupt, "the file is damaged: %w", err)
	}
	if l.Version != lockVersion {
		return nil, nil, storage.Validationf("unsupported format version %d: this binary supports %d", l.Version, lockVersion)
	}
	i := slices.IndexFunc(keys, func(k Key) bool { return k.ID() == l.Key })
	if i < 0 {
		return nil, nil, storage.Validationf("it needs the key %s, but the configured keys are %s", l.Key, keys)
	}
	secret, ok := unwrap(keys[i], l.Secret)
	if !ok {
		return nil, nil, storage.Errorf(storage.Corrupt, "the file is damaged: the key %s does not decrypt it", l.Key)
	}
	s = &Sealer{secret: secret, key: l.Key}
	if i > 0 {
		fresh, err = s.lock(keys[0])
	}
	return s, fresh, err
}

func unwrap(key Key, wrapped []byte) (secret [KeySize]byte, ok bool) {
	aead := newGCM(key[:])
	n := aead.NonceSize()
	if len(wrapped) != n+KeySize+aead.Overhead() {
		return secret, false
	}
	_, err := aead.Open(secret[:0], wrapped[:n], wrapped[n:], nil)
	return secret, err == nil
}
