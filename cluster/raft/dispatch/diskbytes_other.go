//go:build !linux

package dispatch

// diskBytesOf calls f. Only Linux counts the disk reads of a thread.
func diskBytesOf(f func()) int64 {
	f()
	return 0
}
