package lsm

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/subtle"
	"encoding/binary"
	"math/bits"
)

// newCipher returns nil for no key.
func newCipher(key []byte) cipher.Block {
	c, _ := aes.NewCipher(key) // the key registry has checked the length
	return c
}

// encrypt encrypts b[from:] in place with AES-CTR and appends the IV. Without a key it does nothing.
func encrypt(key cipher.Block, b []byte, from int) []byte {
	if key == nil {
		return b
	}
	end := len(b)
	b = append(b, make([]byte, aes.BlockSize)...)
	rand.Read(b[end:])
	cipher.NewCTR(key, b[end:]).XORKeyStream(b[from:end], b[from:end])
	return b
}

// decrypt reverses encrypt into dst, which may be stored itself. Without a key it copies.
func decrypt(key cipher.Block, dst, stored []byte) []byte {
	if key == nil {
		return dst[:copy(dst, stored)]
	}
	end := len(stored) - aes.BlockSize
	cipher.NewCTR(key, stored[end:]).XORKeyStream(dst, stored[:end])
	return dst[:end]
}

// keyStream decrypts a few bytes from the middle of a message in AES-CTR, in which package cipher cannot seek.
type keyStream [aes.BlockSize]byte

// xor decrypts src, which lies at an offset of its message, into dst.
func (s *keyStream) xor(key cipher.Block, iv []byte, offset int, dst, src []byte) {
	for len(src) > 0 {
		low, carry := bits.Add64(binary.BigEndian.Uint64(iv[8:]), uint64(offset/aes.BlockSize), 0)
		binary.BigEndian.PutUint64(s[:], binary.BigEndian.Uint64(iv)+carry)
		binary.BigEndian.PutUint64(s[8:], low)
		key.Encrypt(s[:], s[:])
		n := subtle.XORBytes(dst, src, s[offset%aes.BlockSize:])
		dst, src, offset = dst[n:], src[n:], offset+n
	}
}
