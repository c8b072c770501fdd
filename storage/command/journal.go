package command

import (
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// JournalOp is what a Journal command does. Values are stored in logs.
type JournalOp uint8

const (
	// JournalTick raises the commit clock to Millis. Like every entry, it advances the resolved time.
	JournalTick JournalOp = iota
	// JournalRegister adds a consumer with OldImages, MaxBacklog and State, unless it exists. It
	// first raises the commit clock to Millis.
	JournalRegister
	// JournalRemove removes a consumer.
	JournalRemove
	// JournalSetImages sets a consumer's OldImages.
	JournalSetImages
	// JournalFlush requests prompt delivery of the changes up to Millis.
	JournalFlush
	// JournalAdvance commits Cursor, State and the resolved time Millis, if Revision and Epoch match.
	JournalAdvance
	// JournalDrop replaces a consumer's backlog with a Gap, if Revision matches.
	JournalDrop
	// JournalFinish is the JournalAdvance to the end of a retired partition's journal. It marks the
	// consumer as drained.
	JournalFinish
	// JournalSetAttributes sets a consumer's Attributes. It needs VersionJournalAttributes.
	JournalSetAttributes
)

// GapReason is why a consumer has missed changes. Values are stored.
type GapReason uint8

// The reasons for a gap.
const (
	NoGap GapReason = iota
	GapOverflow
	GapDiskSpace
	GapClock
	GapRollback
)

// String describes the reason to an operator.
func (g GapReason) String() string {
	return [...]string{"none", "backlog limit exceeded", "low disk space", "clock set back", "partition rolled back"}[g]
}

// JournalOffset is a block boundary in a journal: the number of blocks, records and bytes before it.
type JournalOffset struct{ Block, Seq, Bytes uint64 }

// Append appends the fields as uvarints.
func (o JournalOffset) Append(dst []byte) []byte {
	return codec.AppendUvarints(dst, o.Block, o.Seq, o.Bytes)
}

// ReadJournalOffset reads what Append wrote.
func ReadJournalOffset(r *codec.Reader) JournalOffset {
	return JournalOffset{Block: r.Uvarint(), Seq: r.Uvarint(), Bytes: r.Uvarint()}
}

// JournalRequest is the argument of a Journal command. Op says which fields matter.
type JournalRequest struct {
	Op        JournalOp
	Gap       GapReason
	OldImages bool
	// Region and Name identify the consumer.
	Region, Name string
	State        []byte
	Millis       int64
	MaxBacklog   uint64
	// Revision is the consumer's, and Epoch that of the record before Cursor, as the sender saw them.
	Revision, Epoch uint64
	Cursor          JournalOffset
	// Attributes are those that the consumer reads. Only JournalSetAttributes encodes them.
	Attributes []string
}

// CheckAttributes returns why Attributes cannot be stored, or nil.
func (j *JournalRequest) CheckAttributes() *storage.Error {
	if size := len(AppendAttributes(nil, j.Attributes)); len(j.Attributes) == 0 || size > limits.MaxJournalAttributesBytes {
		return storage.Validationf("a journal consumer must name at least one attribute, in at most %d bytes", limits.MaxJournalAttributesBytes)
	}
	return nil
}

// AppendAttributes appends the number of names, and then each of them.
func AppendAttributes(dst []byte, names []string) []byte {
	dst = codec.AppendUvarints(dst, uint64(len(names)))
	for _, name := range names {
		dst = codec.AppendBytes(dst, name)
	}
	return dst
}

// ReadAttributes reads what AppendAttributes wrote.
func ReadAttributes(r *codec.Reader) (names []string) {
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		names = append(names, string(r.Bytes()))
	}
	return names
}

// append encodes the fields in declaration order: three bytes, three strings, then uvarints.
func (j *JournalRequest) append(dst []byte) []byte {
	if j == nil {
		j = new(JournalRequest)
	}
	dst = appendBool(append(dst, byte(j.Op), byte(j.Gap)), j.OldImages)
	dst = codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(dst, j.Region), j.Name), j.State)
	dst = j.Cursor.Append(codec.AppendUvarints(dst, uint64(j.Millis), j.MaxBacklog, j.Revision, j.Epoch))
	if j.Op == JournalSetAttributes {
		dst = AppendAttributes(dst, j.Attributes)
	}
	return dst
}

func readJournal(r *codec.Reader) *JournalRequest {
	j := &JournalRequest{
		Op: JournalOp(r.Byte()), Gap: GapReason(r.Byte()), OldImages: readBool(r),
		Region: string(r.Bytes()), Name: string(r.Bytes()), State: r.BytesOrNil(),
		Millis: readMillis(r), MaxBacklog: r.Uvarint(), Revision: r.Uvarint(), Epoch: r.Uvarint(), Cursor: ReadJournalOffset(r),
	}
	if j.Op == JournalSetAttributes {
		j.Attributes = ReadAttributes(r)
	}
	if j.Op > JournalSetAttributes || j.Gap > GapRollback || (j.Op == JournalDrop) != (j.Gap != NoGap) {
		r.Fail("invalid journal request")
	}
	return j
}

// journalVersion returns the cluster version that an encoded Journal command requires.
func journalVersion(b []byte) ClusterVersion {
	var c Command
	readCommand(&codec.Reader{Rest: b}, &c, false, b[1]&flagShared != 0)
	if c.Journal.Op == JournalSetAttributes {
		return VersionJournalAttributes
	}
	return Journal.requiredVersion()
}

func readMillis(r *codec.Reader) int64 {
	millis := r.Uvarint()
	if millis >= 1<<(64-hlc.LogicalBits) {
		r.Fail("time out of range")
	}
	return int64(millis)
}

// JournalReply is the result of a Journal command.
type JournalReply struct {
	// Applied is false if the consumer was not in the state that the operation requires.
	Applied bool
	// Locked says that a transaction holds a lock in the partition.
	Locked bool
	// Clock and Resolved are the partition's commit clock and resolved time.
	Clock, Resolved int64
}

// Result returns the reply as it is stored and sent.
func (j JournalReply) Result() Result {
	return Result{Applied: j.Applied, Existed: j.Locked, Millis: j.Clock, Seq: uint64(j.Resolved)}
}

// JournalReply is the inverse of JournalReply.Result.
func (r *Result) JournalReply() JournalReply {
	return JournalReply{Applied: r.Applied, Locked: r.Existed, Clock: r.Millis, Resolved: int64(r.Seq)}
}
