package telemetry

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// The slow-request log writes at most slowLines lines in each slowWindow.
const (
	slowLines  = 10
	slowWindow = 10 * time.Second
)

// slowLog logs the requests that exceed a threshold. A nil slowLog logs none.
type slowLog struct {
	threshold time.Duration
	log       *slog.Logger

	mu struct {
		sync.Mutex
		windowEnd time.Time
		lines     int
		// suppressed counts the requests that got no line. report is pending while there are any.
		suppressed int
		longest    time.Duration
		report     *time.Timer
		recent     []SlowRequest
	}
}

// admit reports whether a request gets a line.
func (s *slowLog) admit(took, expectedWait time.Duration) bool {
	if s == nil || took-expectedWait < s.threshold {
		return false
	}
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !now.Before(s.mu.windowEnd) {
		s.mu.windowEnd, s.mu.lines = now.Add(slowWindow), 0
	}
	if s.mu.lines < slowLines {
		s.mu.lines++
		return true
	}
	// A timer reports the count, because the next slow request may be days away.
	if s.mu.suppressed == 0 {
		s.mu.report = time.AfterFunc(s.mu.windowEnd.Sub(now), s.flush)
	}
	s.mu.suppressed++
	s.mu.longest = max(s.mu.longest, took)
	return false
}

// flush logs how many lines were suppressed, and stops the timer.
func (s *slowLog) flush() {
	if s == nil {
		return
	}
	s.mu.Lock()
	suppressed, longest := s.mu.suppressed, s.mu.longest
	s.mu.suppressed, s.mu.longest = 0, 0
	if suppressed > 0 {
		s.mu.report.Stop()
	}
	s.mu.Unlock()
	if suppressed > 0 {
		s.log.Warn("more requests were slow", "suppressed", suppressed, "longest", rounded(longest))
	}
}

func (s *slowLog) write(ctx context.Context, o *awsjson.Observation, took time.Duration, tables []string) {
	line := []slog.Attr{slog.String("operation", o.Operation)}
	if len(tables) > 0 {
		line = append(line, slog.String("table", strings.Join(tables, ",")))
	}
	line = append(line, slog.Duration("duration", rounded(took)), slog.Int("status", o.Status))
	if o.Exception != "" {
		line = append(line, slog.String("exception", o.Exception))
	}
	line = append(line, slog.GroupAttrs("stages", stageAttrs(o.Stages)...), slog.GroupAttrs("slowest", passAttrs(o.Stages.Slowest)...))
	if o.Stages.Attempts > 0 {
		line = append(line, slog.Int("attempts", o.Stages.Attempts))
	}
	line = append(line, slog.Int("request_bytes", o.In), slog.Int("response_bytes", o.Out),
		slog.String("request", o.Request.ID), awsjson.TraceID(o.Request.HTTP))
	s.log.LogAttrs(ctx, slog.LevelWarn, "slow request", line...)
}

func stageAttrs(b *trace.Breakdown) (all []slog.Attr) {
	for stage, total := range b.Stages() {
		name := stage.String()
		all = append(all, slog.Duration(name, rounded(total.Sum)))
		if total.Count > 1 {
			all = append(all, slog.Int(name+"_count", int(total.Count)), slog.Duration(name+"_max", rounded(total.Longest)))
		}
	}
	return all
}

func passAttrs(p trace.Pass) []slog.Attr {
	if p.Duration == 0 {
		return nil
	}
	all := []slog.Attr{slog.String("stage", p.Stage.String()), slog.Duration("duration", rounded(p.Duration))}
	if p.Group != 0 {
		all = append(all, slog.Uint64("group", uint64(p.Group)))
	}
	if p.Node != "" {
		all = append(all, slog.String("node", string(p.Node)))
	}
	if p.Failure != "" {
		all = append(all, slog.String("error", p.Failure))
	}
	return all
}

func rounded(d time.Duration) time.Duration { return d.Round(time.Microsecond) }
