package console_test

import (
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/roundtabledb/roundtable/e2e/must"
)

// isolateNetwork gives the processes that the calling goroutine starts a network of their own, with
// only loopback. Whenever an address of its network changes, as it does when another test starts a
// container, Chromium fails requests with ERR_NETWORK_CHANGED, even those to loopback. A page that
// loses a module in this way stays blank.
func isolateNetwork(t *testing.T) {
	t.Helper()
	runtime.LockOSThread() // never unlocked, so that no other goroutine gets the thread
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Logf("cannot create a network namespace, so a container that starts or stops may fail this test: %v", err)
		return
	}
	socket := must.Get(unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0))
	defer unix.Close(socket)
	loopback := must.Get(unix.NewIfreq("lo"))
	loopback.SetUint16(unix.IFF_UP)
	if err := unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, loopback); err != nil {
		t.Fatalf("enable loopback: %v", err)
	}
}
