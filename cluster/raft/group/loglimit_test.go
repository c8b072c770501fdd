package group

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRaftLogLinesAreLimitedAcrossGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		var limiter LogLimiter
		logger := slog.New(slog.NewTextHandler(&out, nil))
		for range logBurst + 7 {
			raftLogger(logger, &limiter).Error("failed to contact")
		}
		raftLogger(logger, &limiter).Warn("another message")
		if got := strings.Count(out.String(), "\n"); got != logBurst+1 {
			t.Errorf("logged %d lines, want %d", got, logBurst+1)
		}

		out.Reset()
		time.Sleep(logWindow)
		raftLogger(logger, &limiter).Error("failed to contact")
		if !strings.Contains(out.String(), "suppressed=7") {
			t.Errorf("the next window begins with %q, want suppressed=7", out.String())
		}
	})
}

func TestDebugLogHasAllRaftLines(t *testing.T) {
	var out strings.Builder
	logger := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))
	raft := raftLogger(logger, new(LogLimiter))
	for range 2 * logBurst {
		raft.Error("failed to contact")
	}
	if got := strings.Count(out.String(), "\n"); got != 2*logBurst {
		t.Errorf("logged %d lines, want %d", got, 2*logBurst)
	}
}
