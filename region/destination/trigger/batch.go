package trigger

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"

	"github.com/roundtabledb/roundtable/region/dynamodb/streams/shard"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/journal"
)

const (
	// maxPayloadBytes is Lambda's limit for a synchronous invocation.
	maxPayloadBytes = 6 << 20
	// invocationBytes is charged for a connection and its buffers, which also limits their number.
	invocationBytes = 32 << 10
	// A node reads and encodes up to maxReaders pages at a time. One mapping cannot take all of them.
	maxReaders        = 4
	maxMappingReaders = maxReaders - 1
	pageRecords       = 1000
	pageBytes         = 256 << 10

	eventPrefix, eventSuffix = `{"Records":[`, `]}`
)

// batch is the records that a lane has selected from a range of a shard, as a Lambda event.
type batch struct {
	// payload lacks eventSuffix.
	payload []byte
	records []batchRecord
	// end follows the range. full says that it was cut short by a limit.
	end  uint64
	full bool

	memory   *memory
	reserved int64
}

type batchRecord struct {
	seq            uint64
	millis         int64
	sequenceNumber string
	eventID        string
	// end is the offset after the record in the payload.
	end int
}

// event returns the event of the first count records. It overwrites those that follow.
func (b *batch) event(count int) []byte {
	return append(b.payload[:b.records[count-1].end], eventSuffix...)
}

func (b *batch) oversized() bool { return len(b.payload)+len(eventSuffix) > maxPayloadBytes }

func (b *batch) release() {
	b.memory.release(b.reserved)
}

// load reads up to count of the lane's records that match the filter, from a range of the shard. It
// waits if the mapping has no memory for a batch, and cuts the batch short if it runs out. The caller
// releases the batch, also after an error.
func (l *lane) load(ctx context.Context, c *config, from, end uint64, count int) (*batch, error) {
	b := &batch{payload: []byte(eventPrefix), end: from, memory: &l.mapping.memory}
	for b.end < end && !b.full {
		var freed <-chan struct{}
		err := l.service.asReader(ctx, l.mapping, func() error {
			if freed = b.memory.exhausted(); freed != nil {
				return nil
			}
			return l.loadPage(c, b, end, count)
		})
		switch {
		case err != nil:
			return b, err
		case freed == nil:
		case len(b.records) > 0:
			b.full = true
		default:
			select {
			case <-freed:
			case <-ctx.Done():
				return b, ctx.Err()
			}
		}
	}
	return b, nil
}

// asReader calls read with one of the node's reader slots. A mapping's lanes queue among themselves
// first, so that its backlog or its slow filter does not delay the other mappings.
func (s *Service) asReader(ctx context.Context, d *delivery, read func() error) error {
	for _, slots := range [...]chan struct{}{d.readers, s.readers} {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return read()
}

func (l *lane) loadPage(c *config, b *batch, end uint64, count int) error {
	limit, localOnly := min(end-b.end, pageRecords), c.LocalWritesOnly()
	if len(c.Filters) == 0 && !localOnly {
		limit = min(limit, uint64((count-len(b.records))*l.count))
	}
	page, err := l.peer.Machine().Events(b.end, int(limit), pageBytes)
	if err != nil {
		return fmt.Errorf("read the stream: %w", err)
	}
	if page.First > b.end {
		if _, err := l.sync(page.First); err != nil {
			return err
		}
		b.end = min(page.First, end)
	} else if len(page.Events) == 0 {
		return fmt.Errorf("stream record %d is missing", b.end)
	}
	for i := 0; i < len(page.Events) && page.Events[i].Seq < end && !b.full; i++ {
		e := &page.Events[i]
		if localOnly && e.Origin == journal.RemoteOrigin || l.count > 1 && int(crc32.ChecksumIEEE(e.Key)%uint32(l.count)) != l.index {
			b.end = e.Seq + 1
			continue
		}
		if err := l.add(c, b, e); err != nil {
			return fmt.Errorf("encode stream record %d: %w", e.Seq, err)
		}
		b.full = b.full || len(b.records) == count
	}
	return nil
}

// add appends a record if it matches the filter and fits. The first always fits.
func (l *lane) add(c *config, b *batch, e *journal.Event) error {
	r, err := shard.NewRecord(l.Table, l.span.shard, e)
	if err != nil {
		return err
	}
	before, first := len(b.payload), len(b.records) == 0
	if !first {
		b.payload = append(b.payload, ',')
	}
	start := len(b.payload)
	b.payload = appendRecord(b.payload, c.record, l.service.opts.Region, &r, e)
	if !c.filter.Match(b.payload[start:]) {
		b.payload, b.end = b.payload[:before], e.Seq+1
		return nil
	}
	size := int64(len(b.payload) - before)
	if first {
		size += invocationBytes
	}
	if !first && b.oversized() || !b.memory.take(size, first) {
		b.payload, b.full = b.payload[:before], true
		return nil
	}
	b.records = append(b.records, batchRecord{seq: e.Seq, millis: e.Millis, sequenceNumber: r.SequenceNumber, eventID: r.EventID, end: len(b.payload)})
	b.end, b.reserved = e.Seq+1, b.reserved+size
	return nil
}

// appendRecord appends a record in the form of Lambda's events. Unlike GetRecords, that has whole
// seconds, the stream's ARN, and a userIdentity with lower-case names.
func appendRecord(dst []byte, source *record, region string, r *shard.Record, e *journal.Event) []byte {
	dst = fmt.Appendf(dst, `{"eventID":"%s","eventName":"%s","eventVersion":"%s","eventSource":"%s","awsRegion":%s,"dynamodb":{"ApproximateCreationDateTime":%d,"Keys":`,
		r.EventID, r.EventName, shard.EventVersion, shard.EventSource, quote(region), e.Millis/1000)
	dst = awsjson.AppendItem(dst, r.Keys)
	if e.New != nil {
		dst = awsjson.AppendItem(append(dst, `,"NewImage":`...), e.New)
	}
	if e.Old != nil {
		dst = awsjson.AppendItem(append(dst, `,"OldImage":`...), e.Old)
	}
	dst = fmt.Appendf(dst, `,"SequenceNumber":"%s","SizeBytes":%d,"StreamViewType":"%s"}`, r.SequenceNumber, r.SizeBytes, source.Stream.View)
	// The region that performed a TTL deletion may leave its delivery to this one.
	if e.Expired || e.Origin == journal.LocalExpiry && source.LocalWritesOnly() {
		dst = append(dst, `,"userIdentity":{"principalId":"`+shard.TTLPrincipal+`","type":"`+shard.TTLType+`"}`...)
	}
	return fmt.Appendf(dst, `,"eventSourceARN":%s}`, quote(source.EventSourceARN))
}

func quote(s string) []byte {
	b, _ := json.Marshal(s) // a string cannot fail
	return b
}
