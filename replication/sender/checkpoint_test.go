package sender

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/replication/internal/checkpoint"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/command"
)

// checkpointPipe returns intact checkpoints of a size, and fails every check of samples.
type checkpointPipe struct {
	*pipe
	size int
}

var errRecall = errors.New("the samples cannot be read")

func (checkpointPipe) Recall(context.Context, *link.Shipment) (int, error) { return 0, errRecall }

func (l checkpointPipe) Checkpoint(context.Context, *link.Shipment, checkpoint.Checkpoint) (checkpoint.Checkpoint, checkpoint.Result, error) {
	return checkpoint.Checkpoint(make([]byte, l.size)), checkpoint.Intact, nil
}

func (f *fixture) useCheckpoints(size int) { f.restartWith(checkpointPipe{f.link, size}) }

func (f *fixture) restartWith(l Link) {
	f.link.acknowledge()
	f.sender.Stop(true)
	f.sender.Wait()
	o := f.sender.options
	o.Link, o.Checkpoints = l, true
	f.sender = Start(o)
	time.Sleep(time.Second)
}

func TestCursorIsStoredWithAnyCheckpointSize(t *testing.T) {
	for _, size := range []int{maxCheckpointBytes, command.MaxConsumerState} {
		shipping(t, nil, func(f *fixture) {
			f.useCheckpoints(size)
			f.put("a", "v")
			f.link.acknowledge()
			time.Sleep(time.Minute)
			if got, want := f.cursor().Seq, f.partition.Head(); got != want {
				f.t.Errorf("with %d bytes, the cursor is at %d, want %d", size, got, want)
			}
		})
	}
}

func TestSampleCheckThatHoldsTheCursorIsReported(t *testing.T) {
	shipping(t, nil, func(f *fixture) {
		f.useCheckpoints(20)
		f.put("a", "v")
		f.link.acknowledge()
		f.link.reconnect(0)
		time.Sleep(time.Minute)
		if st := f.sender.Status(); st.Trouble != errRecall.Error() {
			f.t.Errorf("the status does not say why the cursor waits: %+v", st)
		}
	})
}

// resultPipe returns the queued results, and then intact checkpoints.
type resultPipe struct {
	*pipe
	results chan checkpoint.Result
}

func (l resultPipe) Checkpoint(context.Context, *link.Shipment, checkpoint.Checkpoint) (checkpoint.Checkpoint, checkpoint.Result, error) {
	select {
	case result := <-l.results:
		return "next", result, nil
	default:
		return "next", checkpoint.Intact, nil
	}
}

func TestCheckPassesOnceChangesAreSentAgain(t *testing.T) {
	for result, want := range map[checkpoint.Result]link.Check{checkpoint.Interrupted: link.CheckResending, checkpoint.TooOld: link.CheckRescanning} {
		shipping(t, nil, func(f *fixture) {
			l := resultPipe{f.link, make(chan checkpoint.Result, 1)}
			f.restartWith(l)
			l.results <- result
			f.put("a", "v")
			for _, want := range []link.Check{want, link.CheckPassed} {
				f.link.acknowledge()
				time.Sleep(2 * time.Second)
				if w := f.sender.Watermark(time.Now()); w.Check != want || w.CheckAge > 2*time.Second {
					f.t.Errorf("after result %d: got %+v, want check %d", result, w, want)
				}
			}
		})
	}
}
