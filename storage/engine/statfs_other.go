//go:build !linux && !darwin

package engine

import (
	"math"
	"os"
)

// freeSpace is not known on this system: the disk is taken for a large one.
func freeSpace(string) (Space, error) { return Space{Free: math.MaxUint64, Total: math.MaxUint64}, nil }

func allocated(info os.FileInfo) int64 { return info.Size() }
