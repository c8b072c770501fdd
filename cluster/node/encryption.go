package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// encryptionFile holds the secret that a disk is encrypted with, locked with the operator's
// key. A data directory without it is not encrypted.
const encryptionFile = "encryption.json"

// loadSealer returns what encrypts the disk, nil if nothing does. A directory is encrypted
// from its first start on, or never: what is there would stay readable otherwise.
func loadSealer(c *Config) (*seal.Sealer, error) {
	if c.InMemory {
		return nil, nil
	}
	path := filepath.Join(c.Dir, encryptionFile)
	text, err := os.ReadFile(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return newSealer(c, path)
	case err != nil:
		return nil, fmt.Errorf("read what the disk is encrypted with: %w", err)
	case len(c.Keys) == 0:
		return nil, storage.Validationf("%s is encrypted: start the node with its key", c.Dir)
	}
	sealer, fresh, err := seal.Unlock(text, c.Keys)
	if err != nil {
		return nil, fmt.Errorf("%s is encrypted, and %s does not open: %w", c.Dir, path, err)
	}
	if err := rotateEmbedded(c); err != nil {
		return nil, fmt.Errorf("rotate the key of an embedded node: %w", err)
	}
	if fresh == nil {
		return sealer, nil
	}
	if err := replaceFile(path, fresh); err != nil {
		return nil, fmt.Errorf("lock the disk with another key: %w", err)
	}
	c.Logger.Info("the disk is locked with another key: the old one is not needed any more", "key", sealer.Key())
	return sealer, nil
}

// newSealer is for a directory that is not encrypted so far.
func newSealer(c *Config, path string) (*seal.Sealer, error) {
	if len(c.Keys) == 0 {
		return nil, nil
	}
	used, err := isUsed(c.Dir)
	if err != nil {
		return nil, fmt.Errorf("look for data that is not encrypted: %w", err)
	}
	if used {
		return nil, storage.Validationf("%s has data that is not encrypted, and stays as it is: start the node without a key, "+
			"or with an empty directory, which the region's other nodes fill", c.Dir)
	}
	sealer, text, err := seal.New(c.Keys[0])
	if err == nil {
		err = replaceFile(path, text)
	}
	if err != nil {
		return nil, fmt.Errorf("encrypt the disk: %w", err)
	}
	return sealer, nil
}

// isUsed reports whether a node has been started with a data directory. The folders in it
// may be there before, as links to other disks.
func isUsed(dir string) (bool, error) {
	if _, err := os.Stat(filepath.Join(dir, identityFile)); !errors.Is(err, os.ErrNotExist) {
		return true, err
	}
	for _, name := range []string{stateDir, logDir, EmbeddedDir} {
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
