package telemetry

import (
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestErrorLogIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		handle := ErrorLog(slog.New(slog.NewTextHandler(&log, nil)))
		for range 300 {
			handle(errors.New("refused"))
			time.Sleep(errorInterval / 100)
		}
		want := []string{"error=refused suppressed=0", "error=refused suppressed=99", "error=refused suppressed=99"}
		if got := regexp.MustCompile("error=.*").FindAllString(log.String(), -1); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
