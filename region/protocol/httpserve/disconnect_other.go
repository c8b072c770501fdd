//go:build !linux

package httpserve

import "net"

func hungUp(uintptr) bool { return false }

// paced does nothing, because only Linux tells which clients have gone.
func (*Server) paced(l net.Listener, _ int, _ func() bool) net.Listener { return l }
