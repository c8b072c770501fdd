package engine

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
)

// verifyInSteps interrupts a verification at each new position, and returns how many calls it took.
func verifyInSteps(t *testing.T, e *Engine, at *VerifyPosition) (calls int, err error) {
	for err = context.Canceled; errors.Is(err, context.Canceled); calls++ {
		if calls > 100 {
			t.Fatalf("the verification does not get past %+v", at)
		}
		ctx, cancel := context.WithCancel(t.Context())
		err = e.VerifyFrom(ctx, *at, func(int64) {}, func(reached VerifyPosition) {
			*at = reached
			cancel()
		})
		cancel()
	}
	return calls, err
}

func TestVerifyResumes(t *testing.T) {
	f := newDamageFixture(t, nil)
	opts, _ := f.copy(t)
	if calls, err := verifyInSteps(t, open(t, opts), new(VerifyPosition)); err != nil || calls < 4 {
		t.Fatalf("an intact store took %d calls: %v", calls, err)
	}
	for name := range f.files {
		if filepath.Ext(name) != ".sst" && filepath.Ext(name) != ".values" || len(f.files[name]) < 200 {
			continue
		}
		t.Run(name, func(t *testing.T) {
			opts, _ := f.copy(t)
			e := open(t, opts)
			flipBit(t, filepath.Join(opts.Dir, name), 8*100)
			if _, err := verifyInSteps(t, e, new(VerifyPosition)); err == nil {
				t.Error("the damage was skipped")
			}
		})
	}
}
