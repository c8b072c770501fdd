//go:build !linux

package badgercheck

const directIO = 0
