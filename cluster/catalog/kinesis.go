package catalog

// KinesisStatus is the state of a Kinesis destination, by DynamoDB's name.
type KinesisStatus string

// The states of a Kinesis destination.
const (
	KinesisEnabling     KinesisStatus = "ENABLING"
	KinesisActive       KinesisStatus = "ACTIVE"
	KinesisDisabling    KinesisStatus = "DISABLING"
	KinesisDisabled     KinesisStatus = "DISABLED"
	KinesisEnableFailed KinesisStatus = "ENABLE_FAILED"
)

// KinesisDestination is a Kinesis data stream that receives, or has received, the changes of a replica.
type KinesisDestination struct {
	// ID differs each time that a destination is enabled.
	ID        string        `json:"id"`
	StreamARN string        `json:"streamArn"`
	Status    KinesisStatus `json:"status"`
	// EnabledMillis is when it was asked to be enabled, and RequestedMillis when it was last asked to
	// be enabled or disabled.
	EnabledMillis   int64 `json:"enabledMillis"`
	RequestedMillis int64 `json:"requestedMillis"`
	// Precision is MILLISECOND, MICROSECOND, or empty if it was never set.
	Precision string `json:"precision,omitempty"`
	// Unordered lets the changes of an item share a request. A node that does not know it keeps the order.
	Unordered bool `json:"unordered,omitempty"`
	// Failure is why it could not be enabled.
	Failure string `json:"failure,omitempty"`
	// Gap is the latest period of which changes may be missing in the stream.
	Gap KinesisGap `json:"gap,omitzero"`
	// Placement names the set of partitions that has the journal consumer. NextPlacement names the
	// set that got it before a cut-over, in time for the first write.
	Placement     string `json:"placement,omitempty"`
	NextPlacement string `json:"nextPlacement,omitempty"`
}

// KinesisGap is a period of commit times, including both ends.
type KinesisGap struct {
	FromMillis  int64  `json:"fromMillis"`
	UntilMillis int64  `json:"untilMillis"`
	Reason      string `json:"reason"`
}

// LiveKinesis returns the destination that is neither disabled nor failed. There is at most one.
func (t *Table) LiveKinesis() (KinesisDestination, bool) {
	if len(t.Kinesis) == 0 {
		return KinesisDestination{}, false
	}
	d := t.Kinesis[len(t.Kinesis)-1]
	return d, d.Status != KinesisDisabled && d.Status != KinesisEnableFailed
}
