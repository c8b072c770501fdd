// Package loopback recognizes the hosts to which a secret can be sent without TLS.
package loopback

import (
	"net"
	"strings"
)

// IsHost reports whether a host name or IP address, without a port, always means this machine.
func IsHost(host string) bool {
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}
