package sim

import (
	"errors"
	"log/slog"
	"testing"
)

func TestLoggedPanicIsASurprise(t *testing.T) {
	for _, report := range []func(*slog.Logger){
		func(l *slog.Logger) { l.Error("a request has panicked") },
		func(l *slog.Logger) { l.Warn("command failed", "error", "Panic: index out of range") },
	} {
		w := New(Options{Log: new(Log)})
		logger := slog.New(&logHandler{log: w.log, level: slog.LevelError})
		logger.Error("connection lost")
		if err := w.Surprises(); err != nil {
			t.Fatal(err)
		}
		report(logger)
		if err := w.Surprises(); !errors.Is(err, ErrPanic) {
			t.Errorf("got %v, want %v", err, ErrPanic)
		}
	}
}

func TestNodeLogIsBounded(t *testing.T) {
	log := new(Log)
	logger := slog.New(&logHandler{log: log})
	log.nodeLines = maxNodeLines - 1
	for range 10 {
		logger.Info("retrying")
	}
	logger.Error("recovered panic")
	if lines := log.Lines(true); len(lines) != 2 || log.panicked() == nil {
		t.Errorf("want one line, a notice and the panic: %q, %v", lines, log.panicked())
	}
}

func TestRandomNameIsNoPanic(t *testing.T) {
	for line, want := range map[string]bool{
		"write changes/3mfrm32panic4x67wsr6: failed": false,
		"job panicked":                   true,
		"http: panic serving 10.0.0.1":   true,
		"error=%!v(PANIC=String method)": true,
	} {
		if got := panicWord.MatchString(line); got != want {
			t.Errorf("%q is taken for a panic: %v", line, got)
		}
	}
}
