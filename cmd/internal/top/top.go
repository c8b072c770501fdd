// Package top is the terminal view of `roundtable top`, which shows a table's hot keys as they change.
package top

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/dynamodb/insights"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

// ANSI escape sequences.
const (
	cursorHome    = "\x1b[H"
	clearLine     = "\x1b[K"
	clearBelow    = "\x1b[J"
	wrapOff       = "\x1b[?7l"
	wrapOn        = "\x1b[?7h"
	unlimitedRows = 1 << 20
)

// View prints one report after another.
type View struct {
	// Fetch samples for Interval, and returns the report.
	Fetch    func(context.Context) (*insights.Report, error)
	Interval time.Duration
	Once     bool
	JSON     bool

	Out, Warnings io.Writer
}

// Run returns when ctx ends. After the first report it retries while the node is unavailable.
func (v *View) Run(ctx context.Context) error {
	for first := true; ; first = false {
		report, err := v.Fetch(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			if err := v.show(report, v.terminalRows()); err != nil || v.Once {
				return err
			}
		case first || isPermanent(err):
			return err
		default:
			fmt.Fprintln(v.Warnings, "retrying:", printable.Line(err.Error()))
			loop.Sleep(ctx, v.Interval)
		}
	}
}

func isPermanent(err error) bool {
	refusal, ok := errors.AsType[*operations.Refusal](err)
	return ok && refusal.Code < http.StatusInternalServerError
}

// terminalRows returns the height of the screen to redraw, or 0 for plain output.
func (v *View) terminalRows() int {
	f, ok := printable.Unwrap(v.Out).(*os.File)
	if !ok || v.Once || os.Getenv("TERM") == "dumb" {
		return 0
	}
	return rowsOf(f)
}

func (v *View) show(report *insights.Report, rows int) error {
	var text string
	switch {
	case v.JSON:
		line, err := json.Marshal(report)
		if err != nil {
			return err
		}
		text = printable.Line(string(line)) + "\n"
	case rows > 0:
		// Long keys are cut off at the right edge, and the last row is left for the cursor.
		text = cursorHome + wrapOff + clearLine + strings.Join(render(report, rows-1), "\n"+clearLine) + "\n" + clearBelow + wrapOn
	default:
		text = strings.Join(render(report, unlimitedRows), "\n") + "\n"
		if !v.Once {
			text += "\n"
		}
	}
	_, err := io.WriteString(printable.Unwrap(v.Out), text) // the report is escaped already
	return err
}
