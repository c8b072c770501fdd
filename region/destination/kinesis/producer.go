package kinesis

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/storage/journal"
)

const (
	// maxRequestRecords is the limit of PutRecords.
	maxRequestRecords = 500
	// maxRequestBytes is the size of a record that every stream accepts. A larger one is sent alone,
	// so that a refusal can only be about it.
	maxRequestBytes = 1 << 20
	// maxRecordBytes is the highest limit that a stream can have. A server may answer a much larger
	// request by closing the connection, which would be retried forever.
	maxRecordBytes = 10 << 20
	// maxRounds is how many requests the changes of one item in a batch are spread over.
	maxRounds = 64
	// throttlePause follows a request of which only a part was accepted.
	throttlePause = 100 * time.Millisecond
)

// producer sends one batch with PutRecords.
//
// PutRecords does not order the records of a request, so a request has one change of each item, and
// the next change waits until that one is accepted. That would limit an item to one change per round
// trip, so the changes of an item that has more than maxRounds in the batch share requests.
type producer struct {
	client  Client
	stream  string
	encoder encoder
	stats   *stats
	// unordered fills each request, whatever the items.
	unordered bool
	// done collects the sequence numbers of the records that were accepted or skipped.
	done map[uint64]bool
	// skip is called for a record that is too large for the stream.
	skip func(context.Context, *journal.Record) error

	// leftOver did not fit into an earlier request. It may be large, so its encoding is kept.
	leftOver      *journal.Record
	leftOverEntry types.PutRecordsRequestEntry
}

// send returns an error once a request makes no progress.
func (p *producer) send(ctx context.Context, records []journal.Record) error {
	pending, changes := make([]*journal.Record, len(records)), map[string]int{}
	for i := range records {
		pending[i] = &records[i]
		changes[string(records[i].Key)]++
	}
	for {
		if pending = slices.DeleteFunc(pending, func(r *journal.Record) bool { return p.done[r.Seq] }); len(pending) == 0 {
			return nil
		}
		chosen, entries, err := p.nextRequest(pending, changes)
		if err == nil {
			err = p.put(ctx, chosen, entries)
		}
		if err != nil {
			return err
		}
	}
}

func (p *producer) nextRequest(pending []*journal.Record, changes map[string]int) (chosen []*journal.Record, entries []types.PutRecordsRequestEntry, err error) {
	size, taken := 0, map[string]int{}
	for _, r := range pending {
		if !p.unordered && taken[string(r.Key)]*maxRounds >= changes[string(r.Key)] {
			continue
		}
		entry := p.leftOverEntry
		if r != p.leftOver {
			if entry, err = p.encoder.entry(r); err != nil {
				return nil, nil, fmt.Errorf("encode record %d: %w", r.Seq, err)
			}
		}
		if size += sizeOf(entry); size > maxRequestBytes && len(entries) > 0 {
			p.leftOver, p.leftOverEntry = r, entry
			break
		}
		taken[string(r.Key)]++
		if chosen, entries = append(chosen, r), append(entries, entry); len(entries) == maxRequestRecords {
			break
		}
	}
	return chosen, entries, nil
}

func sizeOf(e types.PutRecordsRequestEntry) int { return len(e.Data) + len(*e.PartitionKey) }

func (p *producer) put(ctx context.Context, records []*journal.Record, entries []types.PutRecordsRequestEntry) error {
	if sizeOf(entries[0]) > maxRecordBytes {
		return p.leaveOut(ctx, records[0])
	}
	requestCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	out, err := p.client.PutRecords(requestCtx, &sdk.PutRecordsInput{StreamName: &p.stream, Records: entries})
	switch {
	case sizeOf(entries[0]) > maxRequestBytes && refusesSize(err):
		return p.leaveOut(ctx, records[0])
	case err != nil:
		return destination.RedactSDK(err)
	case len(out.Records) != len(entries):
		return fmt.Errorf("PutRecords returned %d results for %d records", len(out.Records), len(entries))
	}
	var code string
	before, failed := len(p.done), map[string]bool{}
	for i, result := range out.Records {
		switch key := string(records[i].Key); {
		case aws.ToString(result.ErrorCode) != "":
			code, failed[key] = *result.ErrorCode, true
			p.stats.rejected.Add(1)
		case !failed[key]: // otherwise it is sent again, so that an item's last record is its newest
			p.done[records[i].Seq] = true
			p.stats.sent.Add(1)
		}
	}
	if len(failed) == 0 {
		return nil
	}
	if len(p.done) == before {
		return fmt.Errorf("PutRecords rejected the records: %s", destination.RedactCode(code, "an unknown error code"))
	}
	loop.Sleep(ctx, throttlePause)
	return context.Cause(ctx)
}

func (p *producer) leaveOut(ctx context.Context, r *journal.Record) error {
	err := p.skip(ctx, r)
	if err == nil {
		p.done[r.Seq] = true
		p.stats.skipped.Add(1)
	}
	return err
}

func refusesSize(err error) bool {
	code := errorCode(err)
	return code == "ValidationException" || code == "InvalidArgumentException" || httpStatus(err) == http.StatusRequestEntityTooLarge
}
