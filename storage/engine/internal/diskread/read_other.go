//go:build !linux || !(amd64 || arm64)

package diskread

import (
	"os"
	"time"
)

func readCached(*os.File, []byte, int64) (hit, miss bool) { return false, false }

func readBlocking(*os.File, []byte, int64) (took time.Duration, ok bool) { return 0, false }
