package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// encryptionFile holds the data key, wrapped with the operator's key. A directory without it is not
// encrypted.
const encryptionFile = "encryption.json"

// LoadSealer returns the directory's sealer, or nil if it is not encrypted. Encryption can only be
// enabled at the first start, because existing data would stay readable.
func LoadSealer(c *Options) (*seal.Sealer, error) {
	if c.InMemory {
		return nil, nil
	}
	path := filepath.Join(c.Dir, encryptionFile)
	sealer, fresh, err := ReadSealer(c)
	if err != nil {
		return nil, err
	}
	if sealer == nil {
		return newSealer(c, path)
	}
	if err := rotateEmbedded(c); err != nil {
		return nil, fmt.Errorf("rotate the key of an embedded node: %w", err)
	}
	if fresh == nil {
		return sealer, nil
	}
	if err := replaceFile(path, fresh); err != nil {
		return nil, fmt.Errorf("rotate the encryption key: %w", err)
	}
	c.Logger.Info("encryption key rotated; this disk no longer needs the old key, but backups may: see roundtable backup keys", "key", sealer.Key())
	return sealer, nil
}

// ReadSealer returns the sealer of an encrypted directory, else nil, and changes nothing. fresh is the
// key file's new content if the key has to be rotated.
func ReadSealer(c *Options) (sealer *seal.Sealer, fresh []byte, err error) {
	path := filepath.Join(c.Dir, encryptionFile)
	text, err := readBytes(path)
	missing := errors.Is(err, os.ErrNotExist)
	if missing {
		if f, _ := ReadRecord(c.Dir); !f.Encrypted {
			return nil, nil, nil
		}
	}
	switch {
	case err != nil && !missing:
		return nil, nil, fmt.Errorf("read the encryption key file: %w", readFailed(path, err))
	case len(c.Keys) == 0:
		return nil, nil, errNoKey(c.Dir)
	case missing:
		return nil, nil, storage.Damaged(path, errMissing)
	}
	sealer, fresh, err = seal.Unlock(text, c.Keys)
	if storage.KindOf(err) == storage.Corrupt {
		return nil, nil, storage.Damaged(path, errors.New("it does not hold a valid data key"))
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s is encrypted, and %s does not open: %w", c.Dir, path, err)
	}
	return sealer, fresh, nil
}

func errNoKey(dir string) error {
	return storage.Validationf("%s is encrypted: start the node with its key", dir)
}

// ScrubSealer checks the key file of a running node. It rewrites a damaged one, and returns the damage.
func ScrubSealer(c *Options, sealer *seal.Sealer) (*storage.DamageError, error) {
	if sealer == nil {
		return nil, nil
	}
	_, _, err := ReadSealer(c)
	damage := storage.AsDamage(err)
	if damage == nil {
		return nil, err
	}
	text, err := sealer.Wrap(c.Keys[0])
	if err != nil {
		return damage, err
	}
	return damage, replaceFile(damage.File, text)
}

// newSealer enables encryption for an unused directory, if there are keys.
func newSealer(c *Options, path string) (*seal.Sealer, error) {
	if len(c.Keys) == 0 {
		return nil, nil
	}
	used, err := isUsed(c.Dir)
	if err != nil {
		return nil, fmt.Errorf("look for data that is not encrypted: %w", err)
	}
	if used {
		return nil, storage.Validationf("%s has data that is not encrypted, and cannot be encrypted in place: start the node without a key, "+
			"or with an empty directory to rebuild it from the other nodes", c.Dir)
	}
	return createSealer(c, path)
}

// createSealer generates and stores a data key.
func createSealer(c *Options, path string) (*seal.Sealer, error) {
	sealer, text, err := seal.New(c.Keys[0])
	if err == nil {
		err = replaceFile(path, text)
	}
	if err != nil {
		return nil, fmt.Errorf("encrypt the disk: %w", err)
	}
	return sealer, nil
}

// isUsed reports whether a node has run in a directory. Empty subdirectories do not count: they may
// be links to other disks.
func isUsed(dir string) (bool, error) {
	if _, err := os.Stat(filepath.Join(dir, identityFile)); !errors.Is(err, os.ErrNotExist) {
		return true, err
	}
	for _, name := range []string{StateDir, LogDir, EmbeddedDir} {
		entries, err := os.ReadDir(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return false, err
		}
		if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "lost+found" }) {
			return true, nil
		}
	}
	return false, nil
}

// rotateEmbedded moves all embedded directories to the newest key. The operator may discard the
// old key once the host node has opened, and embedded nodes open later or not at all.
func rotateEmbedded(c *Options) error {
	root := filepath.Join(c.Dir, EmbeddedDir)
	entries, err := os.ReadDir(root)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, entry := range entries {
		path := filepath.Join(root, entry.Name(), encryptionFile)
		text, err := readBytes(path)
		if errors.Is(err, os.ErrNotExist) || entry.Type().IsRegular() {
			continue
		}
		var fresh []byte
		if err == nil {
			_, fresh, err = seal.Unlock(text, c.Keys)
		}
		if err != nil { // regional tables do not depend on it
			c.Logger.Error("failed to unlock the directory of an embedded node; keep the old keys", "path", path, "error", err)
		} else if fresh != nil {
			if err := replaceFile(path, fresh); err != nil {
				return err
			}
		}
	}
	return nil
}
