//go:build !linux

package lsm

const directIO = 0
