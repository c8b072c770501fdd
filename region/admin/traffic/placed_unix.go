//go:build unix

package traffic

import (
	"time"

	"golang.org/x/sys/unix"
)

// placedAt returns when a file, or the symbolic link to it, was last written or moved. It is zero if that is unknown.
func placedAt(path string) (latest time.Time) {
	for _, stat := range []func(string, *unix.Stat_t) error{unix.Stat, unix.Lstat} {
		var s unix.Stat_t
		if stat(path, &s) == nil && time.Unix(s.Ctim.Unix()).After(latest) {
			latest = time.Unix(s.Ctim.Unix())
		}
	}
	return latest
}
