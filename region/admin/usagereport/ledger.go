package usagereport

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"time"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The spaces and their JSON values are a stored format.
const (
	totalSpace    = "usage/totals"   // month, writer, table ID, first day: a total
	coverageSpace = "usage/coverage" // writer: its coverage
	// A writer is nodeWriter and a node's ID, or sizeWriter for whichever node leads the catalog.
	nodeWriter = "node:"
	sizeWriter = "sizes"

	// PastMonths is how many months are kept besides the current one.
	PastMonths = 13
	// accountBytes is how much of a ledger a member account can fill, and managementBytes the management account.
	// Usage that needs more goes to a total named otherTables.
	accountBytes    = 4 << 20
	managementBytes = 32 << 20
	otherTables     = "(other tables)"
	// totalBytes is about the size of a total without tags.
	totalBytes = 300
)

// store is the system table.
type store interface {
	All(ctx context.Context, space string, r systable.Range) iter.Seq2[systable.Record, error]
	Put(ctx context.Context, space string, records ...systable.Record) error
}

// month is the first instant of a month in UTC.
type month struct{ time.Time }

const monthLayout = "2006-01"

func monthOf(t time.Time) month {
	year, m, _ := t.UTC().Date()
	return month{time.Date(year, m, 1, 0, 0, 0, 0, time.UTC)}
}

func (m month) plus(months int) month { return month{m.AddDate(0, months, 0)} }
func (m month) key() string           { return m.Format(monthLayout) + "\x00" }

// day counts days since the Unix epoch.
type day int64

const daySeconds = 24 * 60 * 60

func dayOf(t time.Time) day  { return day(t.Unix() / daySeconds) }
func (d day) String() string { return time.Unix(int64(d)*daySeconds, 0).UTC().Format(time.DateOnly) }

// amounts can be added up over nodes, tables and time.
type amounts struct {
	ReadUnits            float64 `json:"read,omitempty"`
	WriteUnits           float64 `json:"write,omitempty"`
	ReplicatedWriteUnits float64 `json:"replicatedWrite,omitempty"`
	ReplicatedBytes      float64 `json:"replicatedBytes,omitempty"`
	StoredByteSeconds    float64 `json:"stored,omitempty"`
	BackupByteSeconds    float64 `json:"backup,omitempty"`
}

func (a *amounts) add(b amounts) {
	a.ReadUnits += b.ReadUnits
	a.WriteUnits += b.WriteUnits
	a.ReplicatedWriteUnits += b.ReplicatedWriteUnits
	a.ReplicatedBytes += b.ReplicatedBytes
	a.StoredByteSeconds += b.StoredByteSeconds
	a.BackupByteSeconds += b.BackupByteSeconds
}

// total is what one writer has recorded of a table in a month, from a day until the table's tags changed.
type total struct {
	ID      string            `json:"id"`
	Name    string            `json:"name"`
	Tags    map[string]string `json:"tags,omitempty"`
	From    day               `json:"from"`
	Amounts amounts           `json:"amounts"`
	// Through is the time up to which sizes are included.
	Through time.Time `json:"through,omitzero"`
}

// totals iterates over the totals with a prefix. Those of one writer and table are in order of time.
func totals(ctx context.Context, s store, prefix string) iter.Seq2[*total, error] {
	return func(yield func(*total, error) bool) {
		for record, err := range s.All(ctx, totalSpace, systable.Range{Prefix: prefix}) {
			t := new(total)
			if err == nil {
				err = json.Unmarshal(record.Value, t)
			}
			if err != nil {
				yield(nil, fmt.Errorf("read usage: %w", err))
				return
			}
			if !yield(t, nil) {
				return
			}
		}
	}
}

// ledger is one writer's totals of one month.
type ledger struct {
	month  month
	prefix string
	// latest has the last total of each table, by ID, and bytes the size of all totals, by account.
	latest  map[string]*total
	bytes   map[string]int
	changed map[*total]bool
}

func loadLedger(ctx context.Context, s store, m month, writer string) (*ledger, error) {
	l := &ledger{month: m, prefix: m.key() + writer + "\x00", latest: map[string]*total{}, bytes: map[string]int{}, changed: map[*total]bool{}}
	for t, err := range totals(ctx, s, l.prefix) {
		if err != nil {
			return nil, err
		}
		l.put(t)
	}
	return l, nil
}

func (l *ledger) put(t *total) {
	member, _ := schema.SplitName(t.Name)
	l.bytes[member] += totalBytes + tagBytes(t.Tags)
	l.latest[t.ID] = t
}

func tagBytes(tags map[string]string) (bytes int) {
	for key, value := range tags {
		bytes += len(key) + len(value) + len(`"":"",`)
	}
	return bytes
}

// continues reports whether a table's usage of a day belongs to t, which may be nil. New tags begin another total,
// but only once a day, so that a table has at most 31.
func (t *total) continues(table *schema.Table, today day) bool {
	return t != nil && (today <= t.From || maps.Equal(t.Tags, table.Tags))
}

// fits reports whether a table's account has room for a total with the table's tags.
func (l *ledger) fits(table *schema.Table, today day) bool {
	growth := totalBytes + tagBytes(table.Tags)
	if t := l.latest[table.ID]; t.continues(table, today) {
		growth -= totalBytes + tagBytes(t.Tags)
	}
	limit := accountBytes
	if table.Member() == "" {
		limit = managementBytes
	}
	return growth <= 0 || l.bytes[table.Member()]+growth <= limit
}

// open returns the total to which a table's usage of a day is added, and marks it as changed.
func (l *ledger) open(table *schema.Table, today day) *total {
	if !l.fits(table, today) {
		name := schema.QualifiedName(table.Member(), otherTables)
		table = &schema.Table{ID: name, Name: name}
	}
	t := l.latest[table.ID]
	if !t.continues(table, today) {
		next := &total{ID: table.ID, Name: table.Name, From: today}
		if t != nil {
			next.Through = t.Through
		}
		t = next
		l.put(t)
	}
	l.bytes[table.Member()] += tagBytes(table.Tags) - tagBytes(t.Tags)
	t.Tags, l.changed[t] = table.Tags, true
	return t
}

// save stores the totals that have changed. It can be repeated after any error.
func (l *ledger) save(ctx context.Context, s store) error {
	var records []systable.Record
	for t := range l.changed {
		value, err := json.Marshal(t)
		if err != nil {
			return err
		}
		records = append(records, systable.Record{Key: l.prefix + t.ID + "\x00" + t.From.String(), Value: value, Expires: l.month.plus(PastMonths + 1).Time})
	}
	if err := s.Put(ctx, totalSpace, records...); err != nil {
		return err
	}
	clear(l.changed)
	return nil
}
