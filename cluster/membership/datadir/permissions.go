package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
)

// Subdirectories of a data directory. Each may be a link to another disk.
const (
	StateDir    = "state"
	LogDir      = "log"
	EmbeddedDir = "unions"
)

// MakePrivate creates the data directory if needed and removes group and world access, which a copy
// or an older release may have left. Files of another owner only cause a warning.
func MakePrivate(dir string, logger *slog.Logger) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("make the data directory: %w", err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read the data directory: %w", err)
	}
	var files []string
	for _, name := range []string{identityFile, encryptionFile, repairFile, peerRepairsFile, "integrity.json"} {
		files = append(files, name, name+".new")
	}
	files = append(files, "audit.json", "audit.json.old", "audit.json.changes", "audit.json.changes.tmp")
	folders := []string{StateDir, LogDir, EmbeddedDir, DamagedDir}
	ours := slices.Concat(files, folders, []string{"roundtable-scratch", "operator-key"}) // which the process recreates
	foreign := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !slices.Contains(ours, e.Name()) })
	var errs []error
	if !foreign { // other users may need access to their own files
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

// restrict removes group and world permissions from a file, if it exists.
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
