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

func (f *fixture) useCheckpoints(size int) {
	f.link.acknowledge()
	f.sender.Stop(true)
	f.sender.Wait()
	o := f.sender.options
	o.Link, o.Checkpoints = checkpointPipe{f.link, size}, true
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
