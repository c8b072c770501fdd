package main

import (
	"fmt"
	"log/slog"
	"net"
)

// advertised is the address that others dial: the one given, else the one
// listened on, with this machine's address in the place of all addresses. flag is
// the one that gives it.
func advertised(flag, given, listen string, logger *slog.Logger) (string, error) {
	if given != "" {
		return given, nil
	}
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return "", fmt.Errorf("listen address %q: %w", listen, err)
	}
	if ip := net.ParseIP(host); host != "" && (ip == nil || !ip.IsUnspecified()) {
		return listen, nil
	}
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return "", fmt.Errorf("find this machine's address: %w", err)
	}
	ip, ok := reachable(addresses)
	if !ok {
		logger.Warn("no routable address found; if other nodes run on other machines, set --" + flag)
	}
	return net.JoinHostPort(ip.String(), port), nil
}

// reachable picks the address by which other machines reach this one: the first of
// IPv4, else the first of IPv6. Without one it is that of the machine itself.
func reachable(addresses []net.Addr) (ip net.IP, ok bool) {
	for _, a := range addresses {
		n, isNet := a.(*net.IPNet)
		if !isNet || !n.IP.IsGlobalUnicast() {
			continue
		}
		if n.IP.To4() != nil {
			return n.IP, true
		}
		if ip == nil {
			ip = n.IP
		}
	}
	if ip != nil {
		return ip, true
	}
	return net.IPv4(127, 0, 0, 1), false
}
