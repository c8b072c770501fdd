package migrate

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Console receives progress and warnings.
type Console struct {
	out      io.Writer
	terminal bool
	// OnResult, if set, receives the outcome of a job that has run to its end.
	OnResult func(Result)
}

// Result holds the members of a JSON object.
type Result map[string]any

func (c Console) result(r Result) {
	if c.OnResult != nil {
		c.OnResult(r)
	}
}

// NewConsole draws a bar if out is a terminal, and otherwise prints plain lines.
func NewConsole(out io.Writer) Console {
	c := Console{out: out}
	if f, ok := out.(*os.File); ok {
		info, err := f.Stat()
		c.terminal = err == nil && info.Mode()&os.ModeCharDevice != 0 && os.Getenv("TERM") != "dumb"
	}
	return c
}

func (c Console) printf(format string, args ...any) { fmt.Fprintf(c.out, format+"\n", args...) }

// track shows done until stop is called. total is an estimate, or 0 if there is none.
func (c Console) track(verb string, done *atomic.Int64, total int64, clients ...*Client) (stop func()) {
	began, initial := time.Now(), done.Load()
	return c.show(func() string {
		n, retries := done.Load(), int64(0)
		for _, client := range clients {
			retries += client.retries.Load()
		}
		return verb + c.status(n, total, float64(n-initial)/time.Since(began).Seconds(), retries)
	})
}

// show prints a status line periodically until stop is called.
func (c Console) show(status func() string) (stop func()) {
	const clearLine = "\r\x1b[K"
	interval, prefix, suffix := 5*time.Second, "", "\n"
	if c.terminal {
		interval, prefix, suffix = 200*time.Millisecond, clearLine, ""
	}
	stopped := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for tick := time.Tick(interval); ; {
			select {
			case <-stopped:
				fmt.Fprint(c.out, prefix)
				return
			case <-tick:
			}
			fmt.Fprint(c.out, prefix+status()+suffix)
		}
	})
	return func() { close(stopped); wg.Wait() }
}

func (c Console) status(done, total int64, rate float64, retries int64) string {
	const width = 16
	text := fmt.Sprintf(" %s, %.0f/s", countItems(done), rate)
	if total > 0 && done <= total { // AWS's item count may be six hours old
		text = fmt.Sprintf(" %d%%%s", 100*done/total, text)
		if c.terminal {
			text = fmt.Sprintf(" [%-*s]%s", width, strings.Repeat("=", int(width*done/total)), text)
		}
	}
	if retries > 0 {
		text += fmt.Sprintf(", retries: %d", retries)
	}
	return text
}

func countItems(n int64) string {
	if n == 1 {
		return "1 item"
	}
	return fmt.Sprintf("%d items", n)
}
