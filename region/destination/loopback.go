package destination

import (
	"net"
	"strings"
)

// IsLoopback reports whether a host name or IP address, without a port, always means this machine.
func IsLoopback(host string) bool {
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}
