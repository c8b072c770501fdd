package seal

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage/textfile/textfiletest"
)

func TestKeyFileEncodings(t *testing.T) {
	a, b := Key{1, 0xff}, Key{2}
	for name, file := range textfiletest.Encodings(hex.EncodeToString(a[:]) + "\n" + hex.EncodeToString(b[:]) + "\n") {
		if got, err := ParseKeys(file); err != nil || !slices.Equal(got, []Key{a, b}) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

// Disks may be encrypted with raw keys that look like encoded text.
func TestRawKeysAreNotDecoded(t *testing.T) {
	password := Key(textfiletest.Encodings("thirteen long\n")["UTF-16LE"])
	for _, key := range []Key{{0xff, 0xfe, '\r'}, {0xef, 0xbb, 0xbf}, password} {
		if got, err := ParseKeys(key[:]); err != nil || got[0] != key || key.IsText() != (key == password) {
			t.Errorf("%x: %v, %v, text: %t", key[:], got, err, key.IsText())
		}
	}
}
