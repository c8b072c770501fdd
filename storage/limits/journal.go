package limits

// The change journal. These are rules of apply from cluster version 8 on.
const (
	// MaxJournalConsumers is how many consumers a partition can have.
	MaxJournalConsumers = 64
	// MaxJournalNameBytes bounds a consumer's name, and that of its region.
	MaxJournalNameBytes = 512
	// MaxJournalStateBytes bounds the state that a consumer stores with its cursor.
	MaxJournalStateBytes = 4 << 10
	// MaxJournalAttributesBytes bounds the encoded names of the attributes that a consumer reads.
	MaxJournalAttributesBytes = 4 << 10
	// JournalBlockBytes bounds a block of several records. A larger record is stored alone.
	JournalBlockBytes = 256 << 10
	// MaxJournalBlockBytes bounds any block. The worst case is a record with two images.
	MaxJournalBlockBytes = 2*MaxItemBytes + MaxKeyBytes + MaxLabelBytes + headerBytes
)

// A negative difference does not compile.
const (
	_ uint = MaxEngineValueBytes - MaxJournalBlockBytes
	_ uint = MaxJournalBlockBytes - MaxJournalConsumers*(2*MaxJournalNameBytes+MaxJournalStateBytes+MaxJournalAttributesBytes+headerBytes)
)
