package migrate

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

const clearLine = "\r\x1b[K"

// noWrap and wrap make a terminal cut off a status line that is too long, because it can clear only one row.
const noWrap, wrap = "\x1b[?7l", "\x1b[?7h"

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
	// The bar needs escape sequences, so the Console itself escapes its text.
	return Console{out: printable.Unwrap(out), terminal: printable.IsTerminal(out) && os.Getenv("TERM") != "dumb"}
}

// printf replaces the bar, if there is one. The zero Console prints nothing.
func (c Console) printf(format string, args ...any) {
	for i, arg := range args {
		if err, ok := arg.(error); ok { // it may quote a server
			args[i] = printable.Message(err.Error())
		}
	}
	text := printable.Text(fmt.Sprintf(format, args...))
	if c.terminal {
		text = clearLine + text
	}
	if c.out != nil {
		fmt.Fprintln(c.out, text)
	}
}

// track shows done until stop is called. total is an estimate, or 0 if there is none. f is nil for local work.
func (c Console) track(verb string, done *atomic.Int64, total int64, f forecast, clients ...*Client) (stop func()) {
	f.announce(c)
	began, initial := time.Now(), done.Load()
	return c.show(func() string {
		n, retries := done.Load(), int64(0)
		for _, client := range clients {
			retries += client.retries.Load()
		}
		rate := float64(n-initial) / time.Since(began).Seconds()
		if f == nil {
			return verb + c.status(n, total, rate, retries)
		}
		return verb + c.status(n, total, rate, retries) + f.status(n, total, rate)
	})
}

// show prints a status line periodically until stop is called.
func (c Console) show(status func() string) (stop func()) {
	interval, prefix, suffix := 5*time.Second, "", "\n"
	if c.terminal {
		interval, prefix, suffix = 200*time.Millisecond, clearLine+noWrap, wrap
	}
	stopped := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for tick := time.Tick(interval); ; {
			select {
			case <-stopped:
				fmt.Fprint(c.out, strings.TrimSuffix(prefix, noWrap))
				return
			case <-tick:
			}
			fmt.Fprint(c.out, prefix+printable.Line(status())+suffix)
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
