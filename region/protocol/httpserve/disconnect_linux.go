package httpserve

import "golang.org/x/sys/unix"

// hungUp sees a FIN even behind unread data, such as TLS's closing alert.
func hungUp(fd uintptr) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
	return err == nil && n > 0
}
