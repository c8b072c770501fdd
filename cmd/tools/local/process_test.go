package local

import (
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// A process outlives the thread of the goroutine that asked for it.
func TestProcessOutlivesThreads(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	var p *Process
	var err error
	over := make(chan struct{})
	go func() {
		defer close(over)
		runtime.LockOSThread() // and leaves, so that the thread ends
		p, err = Start("a sleeper", log, "sh", "-c", "sleep 0.2; echo survived")
	}()
	<-over
	if err != nil {
		t.Fatal(err)
	}
	<-p.Done()
	if err := p.Failure(); err == nil || !strings.Contains(p.Output(), "survived") {
		t.Errorf("%v: %q", err, p.Output())
	}
}

func TestRecoveredPanicIsAFailure(t *testing.T) {
	for line, fails := range map[string]bool{
		`level=ERROR msg="a request has panicked" cause="nil pointer"`: true,
		`http: panic serving 127.0.0.1:1: nil pointer`:                 true,
		`level=INFO msg=ready`:                                         false,
	} {
		p, err := Run("node", "echo", line)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := p.Failure(); (err != nil) != fails {
			t.Errorf("after %s, Failure() = %v", line, err)
		}
	}
}
