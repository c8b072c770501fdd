//go:build !unix

package traffic

import "time"

func placedAt(string) time.Time { return time.Time{} }
