package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage"
)

// file is a JSON object in a small file that is replaced atomically. It is safe for concurrent use.
//
// The last member is a checksum of the text before it. Older releases ignore it, and drop it when they
// rewrite the file.
type file[T any] struct {
	path string // empty in memory
	// writing serializes updates. Readers do not take it.
	writing sync.Mutex
	current atomic.Pointer[T]
}

const checksumMember = ",\n  \"checksum\": "

var errMissing = errors.New("the file is missing")

func (f *file[T]) init(c *Options, name string, content T) {
	if !c.InMemory {
		f.path = filepath.Join(c.Dir, name)
	}
	f.current.Store(&content)
}

// Read returns the content. Its slices and maps are shared and must not be modified.
func (f *file[T]) Read() T { return *f.current.Load() }

// Update changes the content. The change is durable before readers see it.
func (f *file[T]) Update(change func(*T)) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	next := f.Read()
	change(&next)
	if f.path != "" {
		text, err := json.MarshalIndent(&next, "", "  ")
		if err == nil {
			err = replaceFile(f.path, withChecksum(bytes.TrimSuffix(text, []byte("\n}"))))
		}
		if err != nil {
			return fmt.Errorf("write %s: %w", f.path, err)
		}
	}
	f.current.Store(&next)
	return nil
}

// Scrub checks the file of a running node. It rewrites a damaged one, and returns the damage.
func (f *file[T]) Scrub() (*storage.DamageError, error) {
	if f.path == "" {
		return nil, nil
	}
	_, err := readFile[T](f.path)
	if errors.Is(err, os.ErrNotExist) {
		err = storage.Damaged(f.path, errMissing)
	}
	damage := storage.AsDamage(err)
	if damage == nil {
		return nil, err
	}
	return damage, f.Update(func(*T) {})
}

// withChecksum completes an object that lacks its closing brace.
func withChecksum(members []byte) []byte {
	return fmt.Appendf(bytes.Clone(members), "%s\"%08x\"\n}", checksumMember, crc32.ChecksumIEEE(members))
}

func readFile[T any](path string) (T, error) {
	var content, none T
	text, err := readBytes(path)
	if err != nil {
		return none, readFailed(path, err)
	}
	in := json.NewDecoder(bytes.NewReader(text))
	end := bytes.LastIndex(text, []byte(checksumMember))
	if end < 0 {
		// Older releases write only members that this one knows. Any other is a damaged checksum.
		in.DisallowUnknownFields()
	} else if !bytes.Equal(bytes.TrimSpace(text), withChecksum(text[:end])) {
		return none, storage.Damaged(path, errors.New("checksum mismatch"))
	}
	err = in.Decode(&content)
	switch {
	case err == nil:
		return content, nil
	case end < 0:
		return none, storage.Damaged(path, err)
	}
	return none, storage.Validationf("%s was written by a newer release: %v", path, err)
}

func readBytes(path string) ([]byte, error) {
	return wal.RetryRead(func() ([]byte, error) { return os.ReadFile(path) })
}

// readFailed reports an unreadable sector as damage. Other errors pass through.
func readFailed(path string, err error) error {
	if errors.Is(err, syscall.EIO) {
		return storage.Damaged(path, err)
	}
	return err
}

func exists(path string) (bool, error) {
	_, err := os.Stat(path)
	return err == nil, ignoreMissing(err)
}

// replaceFile writes a file atomically and durably.
func replaceFile(path string, text []byte) error {
	tmp := path + ".new"
	f, err := os.OpenFile(tmp, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil {
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
