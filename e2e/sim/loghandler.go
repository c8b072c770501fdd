package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
)

// logLevel is what is kept of what nodes log: SIM_LOG=debug keeps everything.
func logLevel() slog.Level {
	level := slog.LevelInfo
	if text := os.Getenv("SIM_LOG"); text != "" {
		_ = level.UnmarshalText([]byte(text)) // or the default
	}
	return level
}

// logHandler writes what a node logs to the Log of its World.
type logHandler struct {
	log   *Log
	host  string
	level slog.Level
	attrs string
}

// Enabled lets warnings through at any level, so that SIM_LOG cannot hide a panic.
func (h *logHandler) Enabled(_ context.Context, l slog.Level) bool {
	return l >= min(h.level, slog.LevelWarn)
}

func (h *logHandler) Handle(_ context.Context, r slog.Record) error {
	var b strings.Builder
	r.Attrs(func(a slog.Attr) bool {
		b.WriteString(" " + a.String())
		return true
	})
	h.log.addFromNode(fmt.Sprintf("    %s %v: %s%s%s", h.host, r.Level, r.Message, h.attrs, b.String()))
	return nil
}

func (h *logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	dup := *h
	for _, a := range attrs {
		if a.Key != "region" && a.Key != "node" {
			dup.attrs += " " + a.String()
		}
	}
	return &dup
}

func (h *logHandler) WithGroup(string) slog.Handler { return h }

// ErrPanic is the error of a run in which a node logged a recovered panic.
var ErrPanic = errors.New("a node logged a panic")

// panicWord does not match a random name that happens to contain the letters.
var panicWord = regexp.MustCompile(`(?i)\bpanic(s|ked|king)?\b`)

// maxNodeLines bounds the memory of a run whose nodes log in an endless loop.
const maxNodeLines = 1_000_000

// addFromNode adds a line that a node has logged, and checks it for a panic.
func (l *Log) addFromNode(text string) {
	panicked := strings.Contains(strings.ToLower(text), "panic") && panicWord.MatchString(text)
	l.mu.Lock()
	if panicked && l.firstPanic == nil {
		l.firstPanic = fmt.Errorf("%w: %s", ErrPanic, strings.TrimSpace(text))
	}
	l.nodeLines++
	n := l.nodeLines
	l.mu.Unlock()
	if n <= maxNodeLines {
		l.add(true, text)
	}
	if n == maxNodeLines {
		l.Notef("the nodes have logged %d lines: the rest is dropped", n)
	}
}

func (l *Log) panicked() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.firstPanic
}
