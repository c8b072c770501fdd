package command

import (
	"encoding/binary"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// A command is
//
//	epoch    inEpoch u8, 0 u8, region, uvarint   if it has an Epoch
//	kind     u8
//	flags    u8
//	request  session, seq, low as uvarints       if flagRequest
//	key      uvarint length, bytes               unless Transact, Consumer, Configure, Turn, Trim, Journal, Import, Load, Split, Cursor or ImportTokens
//	item     uvarint length, bytes               if flagItem
//	cond     as package expr writes it           if flagCondition
//	update   as package expr writes it           if flagUpdate
//	return   u8                                  if flagReturn
//	version  as package version writes it        Merge and Forget only
//	turn     uvarint                             Turn, and Merge if it has one or a Saw
//	saw      uvarint length + 1, or 0, bytes     the same Merge
//	metadata uvarint length, bytes               Merge, if it has any; turn and saw precede it
//	ops      uvarint count, commands             Transact only
//	txn      as Txn.append writes it             if flagTxn
//	consumer op u8, name, seq uvarint, state     Consumer only
//	settings as Settings.Append writes them      Configure only
//	trim     as TrimRequest.append writes it     Trim only
//	import   as ImportBatch.Append writes it     Import only
//	load     as LoadBatch.append writes it       Load only
//	journal  as JournalRequest.append writes it  Journal only
//	index    as IndexUpdate.append writes it     UpdateIndex only
//	split    as SplitRequest.append writes it    Split only
//	cursor   as CursorRequest.append writes it   Cursor only
//	tokens   as appendTokens writes them         ImportTokens only
//	until    uvarint                             Tend, if it has an ExpireUntil
//	deadline uvarint                             Put, if it has a Deadline; any write that has a Position
//	position as Position.append writes it        such a write, EndTask and EndJob
//	reset    as ResetRequest.append writes it    ResetVersion only
//	millis   uvarint                             if flagMillis
//	claim    16 bytes                            ClaimToken, RevokeClaim, and a Transact or Commit that has one
//
// The codec version that covers this is the batch's.
const (
	flagRequest = 1 << iota
	flagItem
	flagCondition
	flagUpdate
	flagReturn
	flagReturnOnFailure
	flagTxn
	// flagShared says that cond and update have the shared encoding of package expr. A
	// Transact and its ops agree on it. It needs V7.
	flagShared
	// flagMillis reuses that bit in Commit, Resolve and Finish, which have no expressions.
	flagMillis = flagShared
)

// Room for the encoding of a command beside key and item, and for that of a
// result beside item and region, as long as they hold nothing rare: with less,
// appending to nothing allocates several times.
const (
	commandRoom = 48
	resultRoom  = 24
)

// Append appends the encoding of c, with the names and values of its expressions written
// out at every use. For a client's command use AppendFor.
func (c *Command) Append(dst []byte) []byte { return c.append(dst, expr.Encoder{}) }

func (c *Command) append(dst []byte, e expr.Encoder) []byte {
	if c.Epoch != nil {
		dst = c.Epoch.Append(append(slices.Grow(dst, 2*commandRoom+len(c.Key)+len(c.Item)), byte(inEpoch), 0))
	}
	return c.appendFields(dst, e)
}

// appendFields omits the Epoch.
func (c *Command) appendFields(dst []byte, e expr.Encoder) []byte {
	dst = slices.Grow(dst, commandRoom+len(c.Key)+len(c.Item)+len(c.Metadata))
	kind, flags := c.encodedKind(), c.flags(e.Shared)
	dst = append(dst, byte(kind), flags)
	if c.Request != (RequestID{}) {
		dst = binary.AppendUvarint(dst, c.Request.Session)
		dst = binary.AppendUvarint(dst, c.Request.Seq)
		dst = binary.AppendUvarint(dst, c.Request.Low)
	}
	if c.Kind.hasKey() {
		dst = codec.AppendBytes(dst, c.Key)
	}
	if c.Item != nil {
		dst = codec.AppendBytes(dst, c.Item)
	}
	if c.Condition != nil {
		dst = e.Condition(dst, c.Condition)
	}
	if c.Update != nil {
		dst = e.Update(dst, c.Update)
	}
	if c.Return != ReturnNone {
		dst = append(dst, byte(c.Return))
	}
	switch kind {
	case Merge, Forget:
		dst = c.Version.Append(dst)
	case turnedMerge, attributeMerge:
		dst = codec.AppendOptional(binary.AppendUvarint(c.Version.Append(dst), c.Turn), c.Saw)
		if kind == attributeMerge {
			dst = codec.AppendBytes(dst, c.Metadata)
		}
	case positionedPut, positionedUpdate, positionedDelete:
		dst = c.Position.append(binary.AppendUvarint(dst, uint64(c.Deadline)))
	case EndTask, EndJob:
		dst = c.Position.append(dst)
	case boundedTend:
		dst = binary.AppendUvarint(dst, uint64(c.ExpireUntil))
	case boundedPut:
		dst = binary.AppendUvarint(dst, uint64(c.Deadline))
	case ResetVersion:
		dst = c.Reset.append(dst)
	case Turn:
		dst = binary.AppendUvarint(dst, c.Turn)
	case Transact, claimedTransact:
		dst = binary.AppendUvarint(dst, uint64(len(c.Ops)))
		for i := range c.Ops {
			dst = c.Ops[i].appendFields(dst, expr.Encoder{Shared: e.Shared, Hash: e.Hash})
		}
	case Consumer:
		dst = append(dst, byte(c.Consumer.Op))
		dst = codec.AppendBytes(dst, c.Consumer.Name)
		dst = binary.AppendUvarint(dst, c.Consumer.Seq)
		dst = codec.AppendBytes(dst, c.Consumer.State)
	case Configure:
		dst = c.Settings.Append(dst)
	case Journal:
		dst = c.Journal.append(dst)
	case Cursor:
		dst = c.Cursor.append(dst)
	case Trim:
		dst = c.Trim.append(dst)
	case Import:
		dst = c.Import.Append(dst)
	case ImportTokens:
		dst = appendTokens(dst, c.Tokens)
	case Load:
		dst = c.Load.append(dst)
	case UpdateIndex:
		dst = c.Index.append(dst)
	case Split:
		dst = c.Split.append(dst)
	}
	if c.Txn != nil {
		dst = c.appendTxn(dst, kind, flags)
	}
	return dst
}

// appendTxn appends the fields that follow from Txn, given the encoded kind and flags.
func (c *Command) appendTxn(dst []byte, kind Kind, flags byte) []byte {
	dst = c.Txn.append(dst)
	if c.Kind.inTxn() && flags&flagMillis != 0 {
		dst = binary.AppendUvarint(dst, uint64(c.Txn.Millis))
	}
	if kind.hasClaim() {
		dst = append(dst, c.Txn.Claim[:]...)
	}
	return dst
}

// encodedKind is Kind, or its variant for a command with fields of a later level.
func (c *Command) encodedKind() Kind {
	switch {
	case c.Position != nil && c.Kind >= Put && c.Kind <= Delete:
		return c.Kind.positioned()
	case c.Kind == Merge && len(c.Metadata) > 0:
		return attributeMerge
	case c.Kind == Merge && (c.Turn != 0 || c.Saw != nil):
		return turnedMerge
	case c.Kind == Tend && c.ExpireUntil != 0:
		return boundedTend
	case c.Kind == Put && c.Deadline != 0:
		return boundedPut
	case c.Kind == Transact && c.Txn.namesClaim():
		return claimedTransact
	case c.Kind == Commit && c.Txn.namesClaim():
		return claimedCommit
	}
	return c.Kind
}

func (c *Command) flags(shared bool) (flags byte) {
	if shared {
		flags |= flagShared
	}
	if c.Request != (RequestID{}) {
		flags |= flagRequest
	}
	if c.Item != nil {
		flags |= flagItem
	}
	if c.Condition != nil {
		flags |= flagCondition
	}
	if c.Update != nil {
		flags |= flagUpdate
	}
	if c.Return != ReturnNone {
		flags |= flagReturn
	}
	if c.ReturnOnFailure {
		flags |= flagReturnOnFailure
	}
	if c.Txn != nil {
		flags |= flagTxn
		if c.Kind.inTxn() && c.Txn.Millis != 0 {
			flags |= flagMillis
		}
	}
	return flags
}

// Writes is how many items an encoded command may write for a client: none for
// merges and for what consumers do.
func Writes(b []byte) int {
	r := codec.Reader{Rest: withoutEpoch(b)}
	switch kind, flags := Kind(r.Byte()), r.Byte(); kind {
	case Put, boundedPut, Update, Delete, positionedPut, positionedUpdate, positionedDelete:
		return 1
	case Transact, claimedTransact:
		if flags&flagRequest != 0 {
			_, _, _ = r.Uvarint(), r.Uvarint(), r.Uvarint()
		}
		if flags&flagReturn != 0 {
			r.Byte()
		}
		return int(min(r.Uvarint(), MaxTransactOps)) // the ops: a transaction has no more before them
	}
	return 0
}

// Decode reads what Append wrote, all of b. The result shares memory with b.
func Decode(b []byte) (*Command, error) {
	c := new(Command)
	if err := DecodeInto(c, b, NewestVersion); err != nil {
		return nil, err
	}
	return c, nil
}

// DecodeInto is Decode into memory of the caller's, of a command that was written
// by the rules of a level. What came into the world later is refused, as peers do
// that know no later one.
func DecodeInto(c *Command, b []byte, level ClusterVersion) error {
	*c = Command{}
	r := codec.Reader{Rest: b}
	if RequiredVersion(b) > level {
		r.Fail("unknown kind or flags")
		return r.End("command")
	}
	if hasEpoch(b) {
		r.Rest = b[2:]
		c.Epoch = ReadClientEpoch(&r)
	}
	readCommand(&r, c, false, len(r.Rest) > 1 && r.Rest[1]&flagShared != 0)
	if c.Epoch != nil && !c.Kind.mayJoin() {
		r.Fail("an epoch in a command that is not a client's")
	}
	return r.End("command")
}

// readCommand reads one command, an op of a transaction if nested.
func readCommand(r *codec.Reader, c *Command, nested, shared bool) {
	c.Kind = KindOf(r.Rest)
	encoded := Kind(r.Byte())
	flags := r.Byte()
	switch {
	case c.Kind < Put || c.Kind > newestKind || encoded == inEpoch || nested && encoded == boundedPut:
		r.Fail("unknown kind")
	case encoded.isPositioned() && (nested || flags&flagTxn != 0):
		r.Fail("a position in a transaction")
	case nested && (c.Kind >= Merge || flags&(flagRequest|flagTxn) != 0):
		r.Fail("a transaction cannot contain this")
	case !nested && c.Kind == Check && flags&flagTxn == 0:
		r.Fail("a check outside a transaction")
	case flags&flagShared != 0 != shared:
		r.Fail("unknown flags")
	case flags&flagTxn != 0 != c.Kind.inTxn() && !c.Kind.mayJoin():
		r.Fail("a transaction where there is none, or none where there is one")
	}
	if flags&flagRequest != 0 {
		c.Request = RequestID{Session: r.Uvarint(), Seq: r.Uvarint(), Low: r.Uvarint()}
	}
	if c.Kind.hasKey() {
		c.Key = r.Bytes()
	}
	if flags&flagItem != 0 {
		c.Item = r.Bytes()
	}
	trees := expr.Decoder{Shared: shared}
	if flags&flagCondition != 0 {
		c.Condition = codec.Read(r, trees.Condition)
	}
	if flags&flagUpdate != 0 {
		c.Update = codec.Read(r, trees.Update)
	}
	if flags&flagReturn != 0 {
		if c.Return = Return(r.Byte()); c.Return > ReturnUpdatedNew {
			r.Fail("unknown return values")
		}
	}
	c.ReturnOnFailure = flags&flagReturnOnFailure != 0
	readArgument(r, c, encoded, shared)
	if flags&flagTxn != 0 {
		c.Txn = readTxn(r)
		if c.Kind.inTxn() && flags&flagMillis != 0 {
			c.Txn.Millis = readMillis(r)
		}
	}
	if encoded.hasClaim() {
		readClaimID(r, c.Txn, encoded)
	}
}

// readArgument reads the fields that only some kinds have.
func readArgument(r *codec.Reader, c *Command, encoded Kind, shared bool) {
	switch encoded {
	case Merge, Forget:
		c.Version = hlc.Read(r)
	case turnedMerge:
		c.Version, c.Turn, c.Saw = hlc.Read(r), r.Uvarint(), r.Optional()
	case attributeMerge:
		c.Version, c.Turn, c.Saw = hlc.Read(r), r.Uvarint(), r.Optional()
		if c.Metadata = r.BytesOrNil(); c.Metadata == nil {
			r.Fail("no merge metadata")
		}
	case positionedPut, positionedUpdate, positionedDelete:
		c.Deadline, c.Position = readMillis(r), readPosition(r)
	case EndTask, EndJob:
		c.Position = readPosition(r)
	case boundedTend:
		if c.ExpireUntil = readMillis(r); c.ExpireUntil == 0 {
			r.Fail("no expiry bound")
		}
	case boundedPut:
		if c.Deadline = readMillis(r); c.Deadline == 0 {
			r.Fail("no deadline")
		}
	case ResetVersion:
		c.Reset = readReset(r)
	case Turn:
		c.Turn = r.Uvarint()
	case Transact, claimedTransact:
		readOps(r, c, shared)
	case Consumer:
		c.Consumer = ConsumerChange{Op: ConsumerOp(r.Byte()), Name: string(r.Bytes()), Seq: r.Uvarint(), State: r.Bytes()}
	case Configure:
		c.Settings = ReadSettings(r)
	case Journal:
		c.Journal = readJournal(r)
	case Cursor:
		c.Cursor = readCursorRequest(r)
	case Trim:
		c.Trim = readTrim(r)
	case Import:
		c.Import = ReadImportBatch(r)
	case ImportTokens:
		c.Tokens = readTokens(r)
	case Load:
		c.Load = readLoad(r)
	case UpdateIndex:
		c.Index = readIndexUpdate(r)
	case Split:
		c.Split = readSplit(r)
	}
}

func readOps(r *codec.Reader, c *Command, shared bool) {
	n := r.Uvarint()
	if n > MaxTransactOps {
		r.Fail("too many operations")
		return
	}
	c.Ops = make([]Command, n)
	for i := range c.Ops {
		readCommand(r, &c.Ops[i], true, shared)
	}
}

// A result is
//
//	flags    u8
//	error    kind u8, message, item              if flagError
//	item     uvarint length, bytes               if flagItem
//	sizes    old, new as uvarints                if flagSizes
//	version  as package version writes it        if flagVersion
//	seq      uvarint                             if flagSeq
//	results  uvarint count, results              if flagResults
//	millis   uvarint                             unless it is nested, or 0 and the last field
//	indexes  as appendIndexWrites writes them    unless it is nested, or there are none and no vectors
//	vectors  as appendVectorWrites writes them   unless it is nested or there are none
const (
	resultError = 1 << iota
	resultItem
	resultSizes
	resultVersion
	resultSeq
	resultResults
	resultExisted
	resultApplied
)

// Append appends the encoding of r. Of an error it keeps kind, message and
// item.
func (r *Result) Append(dst []byte) []byte { return r.appendWhole(dst, true) }

// AppendStored is Append without the keys of index writes, which are not worth storing.
func (r *Result) AppendStored(dst []byte) []byte { return r.appendWhole(dst, false) }

func (r *Result) appendWhole(dst []byte, withKeys bool) []byte {
	dst = r.append(dst)
	vectors := r.hasVectorWrites()
	indexed := vectors || r.hasIndexWrites()
	if r.Millis != 0 || indexed {
		dst = binary.AppendUvarint(dst, uint64(r.Millis))
	}
	if indexed {
		dst = r.appendIndexWrites(dst, withKeys)
	}
	if vectors {
		dst = r.appendVectorWrites(dst)
	}
	return dst
}

func (r *Result) append(dst []byte) []byte {
	dst = slices.Grow(dst, resultRoom+len(r.Item)+len(r.Version.Region)+8*len(r.Indexes))
	at := len(dst)
	dst = append(dst, 0)
	var flags byte
	if r.Err != nil {
		flags |= resultError
		dst = append(dst, byte(r.Err.Kind))
		dst = codec.AppendBytes(dst, r.Err.Message)
		dst = codec.AppendBytes(dst, r.Err.Item)
	}
	if r.Item != nil {
		flags |= resultItem
		dst = codec.AppendBytes(dst, r.Item)
	}
	if r.OldSize != 0 || r.NewSize != 0 {
		flags |= resultSizes
		dst = binary.AppendUvarint(dst, uint64(r.OldSize))
		dst = binary.AppendUvarint(dst, uint64(r.NewSize))
	}
	if !r.Version.IsZero() {
		flags |= resultVersion
		dst = r.Version.Append(dst)
	}
	if r.Seq != 0 {
		flags |= resultSeq
		dst = binary.AppendUvarint(dst, r.Seq)
	}
	if len(r.Results) > 0 {
		flags |= resultResults
		dst = binary.AppendUvarint(dst, uint64(len(r.Results)))
		for i := range r.Results {
			dst = r.Results[i].append(dst)
		}
	}
	if r.Existed {
		flags |= resultExisted
	}
	if r.Applied {
		flags |= resultApplied
	}
	dst[at] = flags
	return dst
}

// DecodeResult reads what Append wrote, all of b. The result shares memory
// with b.
func DecodeResult(b []byte) (Result, error) {
	r := codec.Reader{Rest: b}
	var res Result
	readResult(&r, &res, false)
	if len(r.Rest) > 0 {
		res.Millis = readMillis(&r)
		indexed := len(r.Rest) > 0
		if indexed {
			readIndexWrites(&r, &res)
		}
		vectors := len(r.Rest) > 0
		if vectors {
			readVectorWrites(&r, &res)
		}
		if vectors != res.hasVectorWrites() || indexed != (vectors || res.hasIndexWrites()) || !indexed && res.Millis == 0 {
			r.Fail("trailing bytes")
		}
	}
	return res, r.End("result")
}

func readResult(r *codec.Reader, res *Result, nested bool) {
	flags := r.Byte()
	if flags&resultError != 0 {
		res.Err = &storage.Error{Kind: storage.Kind(r.Byte()), Message: string(r.Bytes())}
		if it := r.Bytes(); len(it) > 0 {
			res.Err.Item = it
		}
	}
	if flags&resultItem != 0 {
		res.Item = r.Bytes()
	}
	if flags&resultSizes != 0 {
		res.OldSize, res.NewSize = int(r.Uvarint()), int(r.Uvarint())
	}
	if flags&resultVersion != 0 {
		res.Version = hlc.Read(r)
	}
	if flags&resultSeq != 0 {
		res.Seq = r.Uvarint()
	}
	if flags&resultResults != 0 {
		n := r.Uvarint()
		if nested || n > MaxTransactOps {
			r.Fail("too many results")
			return
		}
		res.Results = make([]Result, n)
		for i := range res.Results {
			readResult(r, &res.Results[i], true)
		}
	}
	res.Existed = flags&resultExisted != 0
	res.Applied = flags&resultApplied != 0
}
