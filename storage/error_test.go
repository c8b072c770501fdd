package storage

import (
	"errors"
	"testing"
)

func TestACauseIsPrintedOnce(t *testing.T) {
	cause := errors.New("refused")
	for _, err := range []*Error{Errorf(Unavailable, "dial: %w", cause), {Message: "dial", Err: cause}} {
		if got := err.Error(); got != "dial: refused" {
			t.Errorf("got %q", got)
		}
	}
}
