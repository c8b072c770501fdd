package datadir

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/roundtabledb/roundtable/cluster/transport"
)

// Location says where a data directory is. Nothing else distinguishes it from a copy.
// The zero Location is unknown, and matches none.
type Location struct {
	// Path is a hash of the host and the absolute path.
	Path string `json:"path"`
	// Inode is a hash of the kernel's boot ID, the device and the inode, if the system has them.
	// It recognizes a directory that was renamed, or mounted in a new container.
	Inode string `json:"inode,omitempty"`
}

// Locate returns the location of an existing directory on a host.
func Locate(host, dir string) (Location, error) {
	path, err := filepath.Abs(dir)
	if err != nil {
		return Location{}, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return Location{}, err
	}
	l := Location{Path: digest(host, path)}
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && err == nil {
		l.Inode = digest(string(boot), stat.Dev, stat.Ino)
	}
	return l, nil
}

func digest(parts ...any) string {
	return fmt.Sprintf("%.12x", sha256.Sum256(fmt.Appendln(nil, parts...)))
}

// Known reports whether l is not the zero Location.
func (l Location) Known() bool { return l.Path != "" }

// Matches reports whether two locations are the same by either measure.
func (l Location) Matches(o Location) bool {
	return l.Known() && l.Path == o.Path || l.Inode != "" && l.Inode == o.Inode
}

// OutdatedBy reports whether an incarnation shows that the node ran on after this directory had moved.
func (f *Record) OutdatedBy(l transport.Incarnation, position uint64) bool {
	// If another process has the number of a start from before the move, that process was the copy.
	ofCopy := l.Boot <= f.MovedAfter && !f.Includes(transport.Incarnation{Boot: l.Boot, Process: l.Process}, f.Boot, position)
	unknown := f.MovedAfter != 0 && l.Boot > f.MovedAfter && !slices.ContainsFunc(f.Starts, func(s Start) bool { return s.Boot == l.Boot })
	return l.Store == f.Store && !ofCopy && (unknown || !f.Includes(l, f.Boot, position))
}

// AddStart keeps the starts before and after a move, which OutdatedBy needs however often a copy restarts.
func (f *Record) AddStart(s Start) {
	if len(f.Starts) == maxStarts && f.Starts[0].Boot == f.MovedAfter {
		f.Starts = slices.Delete(slices.Clone(f.Starts), 2, 3)
	}
	f.History.AddStart(s)
}
