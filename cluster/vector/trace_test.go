package vector

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/trace"
)

func TestWaitForASearchSlotIsAStage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Service{slots: make(chan struct{})} // no slot is ever free
		var recorder trace.Recorder
		ctx, cancel := context.WithTimeout(recorder.Start(t.Context(), time.Now()), time.Second)
		defer cancel()
		if _, err := s.search(ctx, request{Query: new(Query)}); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("got %v, want a timeout", err)
		}
		got := map[trace.Stage]time.Duration{}
		for stage, total := range recorder.Stop().Stages() {
			got[stage] = total.Sum
		}
		if len(got) != 1 || got[trace.Admission] != time.Second {
			t.Errorf("got the stages %v, want a second of admission", got)
		}
	})
}
