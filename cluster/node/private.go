package node

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
)

// stateDir and logDir are the folders below the data directory. Either may be a
// link to another disk.
const (
	stateDir = "state"
	logDir   = "log"
)

// makePrivate makes the data directory if need be, and sees to it that no other
// account of the machine can read what the node keeps: a directory may come from
// a version that did not mind, or from a copy. What belongs to somebody else
// cannot be changed, which is no reason not to start.
func makePrivate(dir string, logger *slog.Logger) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("make the data directory: %w", err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read the data directory: %w", err)
	}
	files := []string{identityFile, identityFile + ".new", encryptionFile, encryptionFile + ".new"}
	folders := []string{stateDir, logDir, EmbeddedDir}
	ours := slices.Concat(files, folders)
	foreign := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !slices.Contains(ours, e.Name()) })
	var errs []error
	if !foreign { // others may have to reach what is theirs in there
		errs = append(errs, restrict(dir))
	}
	for _, name := range files {
		errs = append(errs, restrict(filepath.Join(dir, name)))
	}
	for _, name := range folders {
		errs = append(errs, restrictFolder(filepath.Join(dir, name)))
	}
	if err := errors.Join(errs...); err != nil {
		logger.Warn("other accounts of this machine may be able to read the node's data", "error", err)
	}
	return nil
}

// restrictFolder restricts a folder and the files in it.
func restrictFolder(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	errs := []error{err, restrict(dir)}
	for _, e := range entries {
		errs = append(errs, restrict(filepath.Join(dir, e.Name())))
	}
	return errors.Join(errs...)
}

// restrict takes from everybody but its owner what they may do with a file or
// folder, if there is one.
func restrict(name string) error {
	info, err := os.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || info.Mode().Perm()&0o077 == 0 {
		return err
	}
	return os.Chmod(name, info.Mode().Perm()&^0o077)
}
