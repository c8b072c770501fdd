//go:build !linux

package main

import (
	"errors"
	"time"
)

func evict(string, ...int) error { return errors.New("evicting files from the page cache needs Linux") }

func exactCPU(...int) time.Duration { return 0 }
