package local

import (
	"context"
	"net"
	"os/exec"
	"sync"
	"testing"
)

// A child that is forked during a probe would hold the probe's socket until its exec.
func TestPortsAreFreeWhileProcessesStart(t *testing.T) {
	ports, err := ClaimPorts()
	if err != nil {
		t.Fatal(err)
	}
	defer ports.Close()
	ctx, stop := context.WithCancel(t.Context())
	var starters sync.WaitGroup
	defer starters.Wait()
	defer stop()
	for range 2 {
		starters.Go(func() {
			for ctx.Err() == nil {
				_ = exec.Command("true").Run() // only the fork matters
			}
		})
	}
	for range 5 {
		ports.next = ports.base + 1
		for range portsOfBlock / 2 {
			address, err := ports.Address()
			if err != nil {
				t.Fatal(err)
			}
			l, err := net.Listen("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			_ = l.Close()
		}
	}
}
