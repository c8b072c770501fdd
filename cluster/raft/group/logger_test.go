package group

import (
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

func TestCompactedLogIsNoWarning(t *testing.T) {
	for err, want := range map[error]bool{raft.ErrLogNotFound: false, io.ErrUnexpectedEOF: true} {
		var out strings.Builder
		raftLogger(slog.New(slog.NewTextHandler(&out, nil)), new(LogLimiter)).Error("failed to get log", "index", 1, "error", err)
		if got := strings.Contains(out.String(), "level=WARN"); got != want {
			t.Errorf("%v is logged as %q", err, &out)
		}
	}
}

func TestLogOmitsAPeersAddress(t *testing.T) {
	var out strings.Builder
	peer := raft.Server{ID: "d/4", Address: "torn"}
	raftLogger(slog.New(slog.NewTextHandler(&out, nil)), new(LogLimiter)).Error("peer has newer term, stopping replication", "peer", peer)
	if got := out.String(); !strings.Contains(got, "remote_peer=d/4") || strings.Contains(got, "torn") {
		t.Errorf("logged %q", got)
	}
}
