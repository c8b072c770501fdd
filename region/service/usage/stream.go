package usage

import "time"

// StreamRead is one successful GetRecords.
type StreamRead struct {
	// Label names the stream among those of the table, which may have been deleted.
	Table, Label string
	Records      int
	Bytes        int64
	// Age is that of the oldest record, 0 if there is none.
	Age, Latency time.Duration
}
