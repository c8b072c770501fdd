//go:build !linux

package writeback

import "os"

// Start does nothing, because only Linux has a call for it.
func Start(*os.File, uint64, uint64) {}
