package group

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// raftLogger passes raft's warnings and errors on. Raft reports an election
// that goes well at level info, and a follower that lags as an error each time
// it is asked, so everything is lowered by one level.
func raftLogger(to *slog.Logger, limiter *LogLimiter) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Off})
	l.RegisterSink(logSink{to, limiter})
	return l
}

// raftKeys renames the fields of hashicorp/raft that a group's log records already have.
var raftKeys = map[string]string{"peer": "remote_peer", "node": "raft_node", "time": "elapsed"}

type logSink struct {
	to      *slog.Logger
	limiter *LogLimiter
}

var _ hclog.SinkAdapter = logSink{}

func (s logSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	var l slog.Level
	switch level {
	case hclog.Error:
		l = slog.LevelWarn
	case hclog.Warn:
		l = slog.LevelInfo
	default:
		l = slog.LevelDebug
	}
	// That is how a leader finds that a follower needs a snapshot, as in every move.
	if l == slog.LevelWarn && msg == "failed to get log" && slices.Contains(args, any(raft.ErrLogNotFound)) {
		l = slog.LevelDebug
	}
	ctx := context.Background()
	if !s.to.Enabled(ctx, l) {
		return
	}
	if !s.to.Enabled(ctx, slog.LevelDebug) {
		ok, suppressed := s.limiter.allow(msg)
		if !ok {
			return
		}
		if suppressed > 0 {
			args = append([]any{"suppressed", suppressed}, args...)
		}
	}
	for i, arg := range args {
		if key, ok := arg.(string); ok && i%2 == 0 && raftKeys[key] != "" {
			args[i] = raftKeys[key]
		}
		if server, ok := arg.(raft.Server); ok {
			args[i] = server.ID // Raft copies the record without its lock, so the address may be torn
		}
		if f, ok := arg.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	s.to.Log(ctx, l, "raft: "+msg, args...)
}
