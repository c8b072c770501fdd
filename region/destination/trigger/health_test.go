package trigger

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestLastingInterruptionsAreAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDelivery()
		for _, want := range []string{"", "", "delivery is interrupted: EOF"} {
			if d.interruptions.add(io.EOF); d.problem(nil) != want {
				t.Errorf("got %q, want %q", d.problem(nil), want)
			}
			time.Sleep(requestTimeout + pollInterval)
		}
		if time.Sleep(interruptionWindow); d.problem(nil) != "" {
			t.Error("the problem has outlasted the failures")
		}
	})
}
