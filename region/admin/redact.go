package admin

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"sync"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/storage"
)

// cursorCipher encrypts verify cursors, which contain item keys. It also authenticates them: the
// counts after a chosen cursor would reveal which keys exist. The key belongs to the process, so
// the nodes behind a demo endpoint share it.
var cursorCipher = sync.OnceValue(func() cipher.AEAD {
	key := make([]byte, 32)
	rand.Read(key)
	block, err := aes.NewCipher(key)
	if err != nil {
		panic(err) // the key size is valid
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic(err) // the block cipher is AES
	}
	return aead
})

// cursorPadding hides the length of keys.
const cursorPadding = 1024

func sealCursor(table string, cursor []byte) []byte {
	if len(cursor) == 0 {
		return nil
	}
	padding := make([]byte, cursorPadding-len(cursor)%cursorPadding)
	padding[0] = 1
	return cursorCipher().Seal(nil, nil, slices.Concat(cursor, padding), []byte(table))
}

func openCursor(table string, sealed []byte) ([]byte, bool) {
	if len(sealed) == 0 {
		return nil, true
	}
	padded, err := cursorCipher().Open(nil, nil, sealed, []byte(table))
	if err != nil {
		return nil, false
	}
	return padded[:bytes.LastIndexByte(padded, 1)], true
}

// harmless matches the verify errors that are known to contain no item data. Others may come from
// any layer, node or release, and quote a key.
var harmless = regexp.MustCompile(`^(` +
	`table [\w.-]+ has no (indexes|partitions yet|replicas in other regions to compare with)` +
	`|(the cursor matches no partition of table [\w.-]+|comparison \w+ is unknown to this node): restart the verification` +
	`|comparison \w+ is still running: follow it with --resume` +
	`|the table is being updated or backfilled, replication is paused, or the region is not among this node's remotes` +
	`|the node is shutting down)$`)

// redact returns the message of a verify error as the caller may see it.
func (s *Server) redact(r *http.Request, message string) string {
	if message == "" || opsguard.IsOperator(r) || harmless.MatchString(message) {
		return message
	}
	s.log.Warn("verification failed", "err", message)
	return "verification failed: see the node's log, or run the command locally or with operator credentials"
}

func (s *Server) redactError(r *http.Request, err error) error {
	if kind := storage.KindOf(err); kind != storage.ResourceNotFound && !opsguard.IsOperator(r) {
		message := err.Error()
		if cause, ok := errors.AsType[*storage.Error](err); ok && harmless.MatchString(cause.Message) {
			message = cause.Message
		}
		err = storage.Errorf(kind, "%s", s.redact(r, message))
	}
	return err
}
