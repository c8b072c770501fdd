// Package seal encrypts a node's data at rest. Package datadir stores the disk's secret and rotates the key that
// wraps it.
//
// Each disk has its own random secret, generated when its directory is created. The secret is stored there wrapped
// with the operator's key, so that key can be rotated without rewriting any data. The secret is not used for
// encryption directly. Data keys are derived from it, with a new one after each start of the node and after every
// 16 million pieces.
//
// Each piece is encrypted separately with AES-256-GCM, so it can be read on its own, even after it was moved. It
// grows by Overhead bytes:
//
//	ciphertext and tag   as long as the piece, and 16
//	salt                 12  of the key
//	number               4   of the piece among those of the key, big-endian
//
// The last 12 bytes are the nonce. A nonce never repeats under one key, even after a disk rollback, because salts
// are random.
//
// The package does no I/O, and does not interpret the data.
package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"sync"
)

const (
	saltSize    = 12
	trailerSize = saltSize + 4
	tagSize     = 16
	// Overhead is how much longer a piece is once it is sealed.
	Overhead = tagSize + trailerSize

	// piecesAKey is how many pieces are sealed with one key.
	piecesAKey = 1 << 24
)

// ErrOpen means that a piece failed authentication: it is damaged, or belongs to another disk.
var ErrOpen = errors.New("decryption failed")

// Sealer encrypts the data of one disk. A nil Sealer passes data through unchanged. It is safe for concurrent use.
type Sealer struct {
	secret [KeySize]byte
	key    string // the ID of the operator's key

	mu struct {
		sync.Mutex
		series
	}
	// known caches the derived keys by salt.
	known sync.Map
}

// series is the sequence of pieces that are encrypted with one key.
type series struct {
	salt [saltSize]byte
	aead cipher.AEAD // nil before the first piece
	next uint32
}

// Key returns the ID of the operator's key that wraps the disk's secret. It is empty for a nil Sealer.
func (s *Sealer) Key() string {
	if s == nil {
		return ""
	}
	return s.key
}

// Derive returns a key for a component that does its own encryption. The key for a purpose never changes on one
// disk. A nil Sealer returns nil.
func (s *Sealer) Derive(purpose string) []byte {
	if s == nil {
		return nil
	}
	return s.derive(nil, purpose)
}

func (s *Sealer) derive(salt []byte, purpose string) []byte {
	key, err := hkdf.Key(sha256.New, s.secret[:], salt, "roundtable "+purpose, KeySize)
	if err != nil {
		panic(err) // only if the key were too long
	}
	return key
}

// aead returns the cipher for a salt.
func (s *Sealer) aead(salt [saltSize]byte) cipher.AEAD {
	if known, ok := s.known.Load(salt); ok {
		return known.(cipher.AEAD)
	}
	aead := newGCM(s.derive(salt[:], "piece"))
	s.known.Store(salt, aead)
	return aead
}

func newGCM(key []byte) cipher.AEAD {
	block, err := aes.NewCipher(key)
	if err != nil {
		panic(err) // only if the key had another size
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		panic(err) // only if the block had another size
	}
	return aead
}

// take returns the cipher and the trailer for the next piece.
func (s *Sealer) take() (aead cipher.AEAD, trailer [trailerSize]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.aead == nil || s.mu.next == piecesAKey {
		s.mu.series = series{}
		rand.Read(s.mu.salt[:])
		s.mu.aead = s.aead(s.mu.salt)
	}
	copy(trailer[:], s.mu.salt[:])
	binary.BigEndian.PutUint32(trailer[saltSize:], s.mu.next)
	s.mu.next++
	return s.mu.aead, trailer
}

// Seal encrypts b[from:] in place, and returns the extended b. about is additional authenticated data: it is not
// stored, must be the same in Open, and must not overlap the piece.
func (s *Sealer) Seal(b []byte, from int, about []byte) []byte {
	if s == nil {
		return b
	}
	aead, trailer := s.take()
	b = aead.Seal(b[:from], trailer[trailerSize-aead.NonceSize():], b[from:], about)
	return append(b, trailer[:]...)
}

// Open decrypts a piece into new memory. A nil Sealer returns sealed itself.
func (s *Sealer) Open(sealed, about []byte) ([]byte, error) {
	if s == nil {
		return sealed, nil
	}
	if len(sealed) < Overhead {
		return nil, ErrOpen
	}
	end := len(sealed) - trailerSize
	aead := s.aead([saltSize]byte(sealed[end:]))
	piece, err := aead.Open(nil, sealed[len(sealed)-aead.NonceSize():], sealed[:end], about)
	if err != nil {
		return nil, ErrOpen
	}
	return piece, nil
}

// Overhead is how much longer Seal makes a piece.
func (s *Sealer) Overhead() int {
	if s == nil {
		return 0
	}
	return Overhead
}
