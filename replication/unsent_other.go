//go:build !linux

package replication

import "net"

func limitUnsent(net.Conn) {}
