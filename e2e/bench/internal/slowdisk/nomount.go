//go:build !bench || !linux

package slowdisk

import "fmt"

// Mount fails with ErrUnavailable.
func (*Disk) Mount(string, int64) error {
	return fmt.Errorf("%w: it needs Linux, and a build with -tags bench, as in make bench", ErrUnavailable)
}
