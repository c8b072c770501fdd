package dispatch

import (
	"encoding/binary"
	"time"

	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/storage/codec"
)

// commitTimes is how long a command spent in each of commitStages on its leader. It is zero if that is not known.
// In a replyTimed, each is an unsigned varint of microseconds.
type commitTimes [len(commitStages)]time.Duration

var commitStages = [...]trace.Stage{trace.Queue, trace.WALSync, trace.Quorum, trace.Apply}

func commitTimesOf(arrived time.Time, t *group.Timing) commitTimes {
	if t.Applied.IsZero() {
		return commitTimes{}
	}
	return commitTimes{t.Logged.Sub(arrived), t.Durable.Sub(t.Logged), t.Applying.Sub(t.Durable), t.Applied.Sub(t.Applying)}
}

func (t commitTimes) known() bool { return t != commitTimes{} }

func (t commitTimes) parts() (parts [len(commitStages)]trace.Part) {
	for i, stage := range commitStages {
		parts[i] = trace.Part{Stage: stage, Duration: t[i]}
	}
	return parts
}

func (t commitTimes) append(dst []byte) []byte {
	for _, d := range t {
		dst = binary.AppendUvarint(dst, uint64(d.Microseconds()))
	}
	return dst
}

// cutCommitTimes splits the body of a replyTimed into the times and the result.
func cutCommitTimes(body []byte) (t commitTimes, result []byte, err error) {
	r := codec.Reader{Rest: body}
	for i := range t {
		t[i] = time.Duration(r.Uvarint()) * time.Microsecond
	}
	return t, r.Rest, r.Err(message)
}
