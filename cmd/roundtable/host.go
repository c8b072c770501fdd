package main

import (
	"io/fs"
	"net"
	"os"
	"regexp"
	"strings"
)

// namespaceDomain finds a pod's namespace among its DNS search domains.
var namespaceDomain = regexp.MustCompile(`\S+\.svc\.\S+`)

// hostIdentity returns node.Config.Host for a node with an advertised address. A pod's address and
// machine change at any restart, so its namespace and API server take their place.
func hostIdentity(etc fs.FS, address string) string {
	if server := os.Getenv("KUBERNETES_SERVICE_HOST"); server != "" {
		resolver, _ := fs.ReadFile(etc, "resolv.conf") // optional
		return server + " " + string(namespaceDomain.Find(resolver))
	}
	if host, _, err := net.SplitHostPort(address); err == nil {
		address = host
	}
	machine, _ := fs.ReadFile(etc, "machine-id") // optional
	return address + " " + strings.TrimSpace(string(machine))
}
