// Package seal encrypts what a node keeps on its disk.
//
// Each disk has a secret of its own, made at random with its directory. It lies there
// locked with the operator's key, so that the operator can change that one without a byte
// of the data being written anew. The secret itself encrypts nothing: keys for that are
// derived from it, another one for each start of the node and for each 16 million pieces.
//
// A piece is sealed for itself, by AES-256-GCM, so that it can be read alone, from wherever
// it was moved to. It becomes Overhead bytes longer:
//
//	ciphertext and tag   as long as the piece, and 16
//	salt                 12  of the key
//	number               4   of the piece among those of the key, big-endian
//
// The last 12 bytes are the nonce. No two pieces have the same under one key, also where a
// disk was put back to an earlier copy, since salts are random.
//
// The package does no I/O, and knows nothing of what it seals.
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

// ErrOpen says that a piece is not what was sealed: it is damaged, or of another disk.
var ErrOpen = errors.New("decryption failed")

// Sealer seals what is written to one disk. A nil Sealer leaves everything as it is. It is
// safe for concurrent use.
type Sealer struct {
	secret [KeySize]byte
	key    string // the ID of the operator's key

	mu struct {
		sync.Mutex
		series
	}
	// known is the keys that were derived so far, by their salts.
	known sync.Map
}

// series is the pieces that are sealed with one key.
type series struct {
	salt [saltSize]byte
	aead cipher.AEAD // nil before the first piece
	next uint32
}

// Key is the ID of the operator's key that the disk is locked with, empty for a nil Sealer.
func (s *Sealer) Key() string {
	if s == nil {
		return ""
	}
	return s.key
}

// Derive returns a key for somebody who encrypts by himself. A purpose has the same one on
// a disk for ever; a nil Sealer has none.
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

// aead is the cipher of a salt.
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

// take returns the cipher for the next piece, and what the piece ends with.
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

// Seal seals what b has from an offset on, where it is, and returns the longer b. About
// has to be the same when the piece is opened; it is not in it, and may be anything but
// the piece.
func (s *Sealer) Seal(b []byte, from int, about []byte) []byte {
	if s == nil {
		return b
	}
	aead, trailer := s.take()
	b = aead.Seal(b[:from], trailer[trailerSize-aead.NonceSize():], b[from:], about)
	return append(b, trailer[:]...)
}

// Open returns a piece, in memory of its own unless the Sealer is nil.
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
