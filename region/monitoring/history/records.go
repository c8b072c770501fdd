package history

import (
	"context"
	"encoding/binary"
	"iter"
	"time"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/storage/codec"
)

// Store is the system table.
type Store interface {
	Exists() bool
	Get(ctx context.Context, space, key string) (systable.Record, error)
	All(ctx context.Context, space string, r systable.Range) iter.Seq2[systable.Record, error]
	Put(ctx context.Context, space string, records ...systable.Record) error
	Delete(ctx context.Context, space string, keys ...string) error
}

// The spaces in the system table, with their keys and values. Every value begins with
// formatVersion. docs/design/metric-history.md describes them.
const (
	rowSpace       = "metrics/rows"      // hour, table, minute, batch: a row
	blockSpace     = "metrics/blocks"    // series, hour: a block
	watermarkSpace = "metrics/watermark" // watermarkKey: the first hour that is not in blocks, and since when
	seriesSpace    = "metrics/series"    // series: a recent minute with samples
	coverageSpace  = "metrics/coverage"  // process: its coverage
	stepSpace      = "metrics/steps"     // table, minute: a row of gauges
	lastStepSpace  = "metrics/last-step" // table: the minute and row of its latest step

	formatVersion = 1
)

// minute counts minutes since the Unix epoch.
type minute int64

const (
	hour      minute = 60
	day              = 24 * hour
	retention        = minute(Retention / time.Minute)
)

func minuteOf(t time.Time) minute { return minute(t.Unix() / 60) }

// minuteAfter is the first minute that does not begin before t.
func minuteAfter(t time.Time) minute { return minuteOf(t.Add(time.Minute - 1)) }

func (m minute) time() time.Time { return time.Unix(int64(m)*60, 0).UTC() }

// hour returns the first minute of m's hour.
func (m minute) hour() minute { return m - m%hour }

// key sorts in order of time.
func (m minute) key() string { return string(binary.BigEndian.AppendUint32(nil, uint32(max(m, 0)))) }

func readMinuteKey(r *codec.Reader) minute {
	if b := r.Take(4); len(b) == 4 {
		return minute(binary.BigEndian.Uint32(b))
	}
	return 0
}

// minuteAtEnd returns the minute that ends the key of a block or step.
func minuteAtEnd(key string) minute {
	return readMinuteKey(&codec.Reader{Rest: []byte(key[max(len(key)-4, 0):])})
}

func tablePrefix(table string) string { return string(codec.AppendBytes(nil, table)) }

func newValue(numbers ...minute) []byte {
	value := []byte{formatVersion}
	for _, n := range numbers {
		value = binary.AppendUvarint(value, uint64(n))
	}
	return value
}

func readValue(value []byte) *codec.Reader {
	r := &codec.Reader{Rest: value}
	if r.Byte() != formatVersion {
		r.Fail("unknown format version")
	}
	return r
}

// rowKey identifies what one process recorded of one table in one minute. The batch is random, so
// a retry overwrites its own row, and neither a restart nor a clock that steps back overwrites another.
type rowKey struct {
	table  string
	minute minute
	batch  uint64
}

func (k rowKey) encode() string {
	key := k.minute.hour().key() + tablePrefix(k.table) + k.minute.key()
	return string(binary.BigEndian.AppendUint64([]byte(key), k.batch))
}

func decodeRowKey(key string) (k rowKey, err error) {
	r := &codec.Reader{Rest: []byte(key)}
	readMinuteKey(r)
	k.table = string(r.Bytes())
	k.minute = readMinuteKey(r)
	if b := r.Take(8); len(b) == 8 {
		k.batch = binary.BigEndian.Uint64(b)
	}
	return k, r.End("metric row key")
}

// row is an encoded list of one table's series, each with a summary.
type row []byte

func (b row) with(k seriesKey, s *summary) row {
	if len(b) == 0 {
		b = newValue()
	}
	return s.append(k.appendName(b), k.metric)
}

// each visits the series of a row. The summary is valid only during the call.
func (b row) each(table string, visit func(seriesKey, *summary)) error {
	var s summary
	r := readValue(b)
	for len(r.Rest) > 0 {
		k := readName(r, table)
		if s.read(r, k.metric); !r.Failed() {
			visit(k, &s)
		}
	}
	return r.End("metric row")
}

// block is one series over the minutes of one hour, merged from the rows of all nodes.
type block [hour]summary

func (b *block) encode(m metricID) []byte {
	value := newValue()
	for i := range b {
		if b[i].count > 0 {
			value = b[i].append(append(value, byte(i)), m)
		}
	}
	return value
}

// eachInBlock visits the minutes of a stored block. The summary is valid only during the call.
func eachInBlock(record systable.Record, m metricID, visit func(minute, *summary)) error {
	var s summary
	start, r := minuteAtEnd(record.Key), readValue(record.Value)
	for len(r.Rest) > 0 {
		at := start + minute(r.Byte())
		if s.read(r, m); !r.Failed() {
			visit(at, &s)
		}
	}
	return r.End("metric block")
}

// between selects the keys that consist of a prefix, a minute in [from, until), and any suffix.
func between(prefix string, from, until minute) systable.Range {
	r := systable.Range{Prefix: prefix, Before: prefix + until.key()}
	if from > 0 {
		r.After = prefix + (from - 1).key() + "\xff\xff\xff\xff\xff\xff\xff\xff\xff"
	}
	return r
}
