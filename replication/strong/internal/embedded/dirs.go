package embedded

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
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
func (sv *Supervisor) dirOf(name string) string {
	return filepath.Join(sv.options.RegionalConfig.Dir, datadir.EmbeddedDir, name)
}

func (sv *Supervisor) hasDir(name string) bool {
	if sv.options.RegionalConfig.InMemory {
		return false
	}
	_, err := os.Stat(sv.dirOf(name))
	return err == nil
}

// removeDir deletes the directory of an embedded node that is closed.
func (sv *Supervisor) removeDir(name string) error {
	if !sv.hasDir(name) {
		return nil
	}
	trash := sv.dirOf(name + deletedSuffix)
	if err := os.RemoveAll(trash); err != nil {
		return err
	}
	if err := os.Rename(sv.dirOf(name), trash); err != nil {
		return err
	}
	return os.RemoveAll(trash)
}

// sweepDirs cleans up after retired clusters and interrupted deletions. It leaves directories
// that the catalog says nothing about, because the catalog may be stale.
func (sv *Supervisor) sweepDirs(s *catalog.State) error {
	if sv.options.RegionalConfig.InMemory || len(s.Unions)+len(s.InactiveUnions) == 0 {
		return nil
	}
	entries, err := os.ReadDir(sv.dirOf(""))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		name := entry.Name()
		switch tombstone := s.InactiveUnions[name]; {
		case strings.HasSuffix(name, deletedSuffix):
			err = errors.Join(err, os.RemoveAll(sv.dirOf(name)))
		case !generation.IsRetired(s, name):
		case tombstone != nil && tombstone.Forced && !tombstone.Rejoining:
			kept := sv.dirOf(name + abandonedSuffix)
			sv.options.Logger.Warn("another region force-recovered a multi-region cluster; its directory here is unused and can be deleted", "path", kept)
			err = errors.Join(err, os.Rename(sv.dirOf(name), kept))
		default:
			err = errors.Join(err, sv.removeDir(name))
		}
	}
	return err
}
