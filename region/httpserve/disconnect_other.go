//go:build !linux

package httpserve

func hungUp(uintptr) bool { return false }
