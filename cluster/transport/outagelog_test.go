package transport

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

// A node is unreachable for two and a half minutes, while four connections to it are retried ten times a second.
func TestOutageLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := NewOutageLog(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
				return slog.Attr{}
			}
			return a
		}})), "node")
		l.Reached("b")
		for range 1500 {
			for range 4 {
				l.Failed("b", errors.New("refused"))
			}
			time.Sleep(100 * time.Millisecond)
		}
		l.Reached("b")
		l.Reached("b")
		l.Failed("b", errors.New("reset"))
		want := `msg="cannot reach a node" peer_node=b error=refused
msg="still cannot reach a node" peer_node=b for=1m0s attempts=2401 error=refused
msg="still cannot reach a node" peer_node=b for=2m0s attempts=4801 error=refused
msg="reached a node again" peer_node=b after=2m30s attempts=6000
msg="cannot reach a node" peer_node=b error=reset
`
		if out.String() != want {
			t.Errorf("the log says\n%s, not\n%s", out.String(), want)
		}
	})
}

func TestReason(t *testing.T) {
	for _, tt := range [][2]string{
		{"its address is not known", "its address is not known"},
		{`link: open stream: rpc error: code = Unavailable desc = connection error: desc = "transport: Error while dialing: dial tcp 127.0.0.1:7999: connect: connection refused"`, "dial tcp 127.0.0.1:7999: connect: connection refused"},
		{"rpc error: code = Unavailable desc = error reading from server: EOF", "error reading from server: EOF"},
	} {
		if got := OutageReason(errors.New(tt[0])); got != tt[1] {
			t.Errorf("%q is told as %q, not %q", tt[0], got, tt[1])
		}
	}
}
