package trigger

import (
	"testing"
	"testing/synctest"
)

func TestBusyMappingLeavesAReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, busy, done := New(Options{}), newDelivery(), make(chan struct{})
		defer close(done)
		for range 2 * maxReaders {
			go s.asReader(t.Context(), busy, func() error { <-done; return nil })
		}
		synctest.Wait()
		if err := s.asReader(t.Context(), newDelivery(), func() error { return nil }); err != nil {
			t.Error(err)
		}
	})
}
