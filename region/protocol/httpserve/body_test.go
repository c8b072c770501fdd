package httpserve_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// TestBodiesAsInNetHTTP compares the servers for each behaviour of the echo
// handler, with complete and truncated bodies around the limit for draining.
func TestBodiesAsInNetHTTP(t *testing.T) {
	const drained = 256 << 10
	behaviours := []string{
		"echo", "nothing", "ignore", "some", "close", "Close", "keep", "less", "more",
		"long", "wrong", "encoded", "none", "same", "panic", "abort",
	}
	lengths := []int{1, 3, 4, drained - 1, drained, drained + 1, drained + 3, drained + 4}
	for _, do := range behaviours {
		for _, length := range lengths {
			whole := post(strings.Repeat("a", length), "Do: "+do) + more
			head := len(whole) - len(more) - length
			sizes := []int{0, 1, 3, length - 1, length, length + len(more)}
			slices.Sort(sizes)
			for _, sent := range slices.Compact(sizes) {
				t.Run(fmt.Sprintf("%s/%d of %d bytes", do, sent, length), func(t *testing.T) {
					stream := whole[:head+sent]
					want := answer(t, "net/http", cut(stream)...)
					if do == "keep" && length == drained && sent > length {
						// net/http announces keep-alive and then closes the connection.
						// httpserve keeps it, and answers the next request.
						want += answer(t, "net/http", cut(more)...)
					}
					compare(t, want, cut(stream)...)
					compare(t, want, cut(stream, head)...)
				})
			}
		}
	}
}
