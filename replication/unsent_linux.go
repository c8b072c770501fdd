package replication

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// maxUnsentBytes does not include the data in flight, so it does not limit the throughput.
const maxUnsentBytes = 64 << 10

// limitUnsent keeps the batches that wait for a slow network out of the socket, which would take
// megabytes of them. Only the link's own queues know priorities. A connection works without the limit.
func limitUnsent(conn net.Conn) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsentBytes)
		})
	}
}
