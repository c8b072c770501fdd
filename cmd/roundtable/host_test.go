package main

import (
	"testing"
	"testing/fstest"
)

// Hashes of these strings are stored, so another format would make every node look moved.
func TestHostIdentity(t *testing.T) {
	etc := fstest.MapFS{
		"machine-id":  {Data: []byte("abc\n")},
		"resolv.conf": {Data: []byte("search prod.svc.cluster.local svc.cluster.local cluster.local zone-a.internal\noptions ndots:5\n")},
	}
	for _, c := range []struct {
		etc                      fstest.MapFS
		apiServer, address, want string
	}{
		{etc, "", "127.0.0.2:7000", "127.0.0.2 abc"},
		{nil, "", "[::1]:7000", "::1 "},
		{etc, "127.0.0.1", "127.0.0.2:7000", "127.0.0.1 prod.svc.cluster.local"},
		{nil, "127.0.0.1", "127.0.0.2:7000", "127.0.0.1 "},
	} {
		t.Setenv("KUBERNETES_SERVICE_HOST", c.apiServer)
		if got := hostIdentity(c.etc, c.address); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
