package union

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
)

const (
	// deletedSuffix marks a directory that is being deleted, so that a crash leaves no partial
	// one under the cluster's name.
	deletedSuffix = ".deleted"
	// abandonedSuffix marks the directory of a cluster that another region has force-recovered.
	// It may hold writes that the recovery lost, so only the operator deletes it.
	abandonedSuffix = ".abandoned"
)

// dirOf is the data directory of an embedded node.
func (u *Unions) dirOf(name string) string {
	return filepath.Join(u.options.Like.Dir, node.EmbeddedDir, name)
}

func (u *Unions) hasDir(name string) bool {
	if u.options.Like.InMemory {
		return false
	}
	_, err := os.Stat(u.dirOf(name))
	return err == nil
}

// removeDir deletes the directory of an embedded node that is closed.
func (u *Unions) removeDir(name string) error {
	if !u.hasDir(name) {
		return nil
	}
	trash := u.dirOf(name + deletedSuffix)
	if err := os.RemoveAll(trash); err != nil {
		return err
	}
	if err := os.Rename(u.dirOf(name), trash); err != nil {
		return err
	}
	return os.RemoveAll(trash)
}

// sweepDirs cleans up after retired clusters and interrupted deletions. It leaves directories
// that the catalog says nothing about, because the catalog may be stale.
func (u *Unions) sweepDirs(s *catalog.State) error {
	if u.options.Like.InMemory || len(s.Unions)+len(s.InactiveUnions) == 0 {
		return nil
	}
	entries, err := os.ReadDir(u.dirOf(""))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		name := entry.Name()
		switch tombstone := s.InactiveUnions[name]; {
		case strings.HasSuffix(name, deletedSuffix):
			err = errors.Join(err, os.RemoveAll(u.dirOf(name)))
		case !isRetired(s, name):
		case tombstone != nil && tombstone.Forced && !tombstone.Rejoining:
			kept := u.dirOf(name + abandonedSuffix)
			u.options.Logger.Warn("another region force-recovered a multi-region cluster; its directory here is unused and can be deleted", "path", kept)
			err = errors.Join(err, os.Rename(u.dirOf(name), kept))
		default:
			err = errors.Join(err, u.removeDir(name))
		}
	}
	return err
}
