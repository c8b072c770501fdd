package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/internal/pace"
	"github.com/roundtabledb/roundtable/storage/item"
)

const (
	readUnitBytes = 4096
	maxItemBytes  = 400 << 10
	// maxPageUnits is the cost of a consistent Scan page of 1 MB.
	maxPageUnits = 256
	// capacityInterval is how often the capacity of a table is read while the table is being used.
	capacityInterval = time.Minute
	// sizeDecay is the weight that earlier responses keep in the average size of an item.
	sizeDecay = 0.7
)

// meter paces all of a client's reads and writes of one table.
type meter struct {
	reads, writes *pace.Pacer

	mu        sync.Mutex
	described time.Time
	// bytes and items are decaying sums of what was read, and seen is the number of all those items.
	bytes, items, seen float64
}

func (c *Client) meter(table string) *meter {
	m, ok := c.meters.Load(table)
	if !ok {
		m, _ = c.meters.LoadOrStore(table, &meter{reads: pace.New(c.readLimit), writes: pace.New(c.writeLimit)})
	}
	return m.(*meter)
}

// currentMeter also reads the table's capacity if it is old. If that fails, the last one stays in effect.
func (c *Client) currentMeter(ctx context.Context, table string) *meter {
	m := c.meter(table)
	m.mu.Lock()
	stale := !m.described.IsZero() && time.Since(m.described) > capacityInterval
	if stale {
		m.described = time.Now()
	}
	m.mu.Unlock()
	if stale {
		if _, err := c.describe(ctx, table); err != nil && ctx.Err() == nil {
			c.console.printf("warning: keeping the pace, because the capacity cannot be read: %v", err)
		}
	}
	return m
}

// noteCapacity takes the capacity from a description. Requests in this process are exempt from it.
func (c *Client) noteCapacity(name string, t *table) {
	unenforced := c.inProcess || t.throttling == catalog.ThrottlingOff || t.throttling == catalog.ThrottlingObserve
	reads, writes := pace.Capacity{Unenforced: unenforced}, pace.Capacity{Unenforced: unenforced}
	reads.Table, writes.Table = t.offeredUnits.perSecond()
	writes.Indexes = map[string]float64{}
	for _, x := range t.GlobalSecondaryIndexes {
		_, writes.Indexes[x.IndexName] = x.perSecond()
	}
	m := c.meter(name)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.described = time.Now()
	m.reads.SetCapacity(reads)
	m.writes.SetCapacity(writes)
}

// offeredUnits is the capacity in the description of a table or an index.
type offeredUnits struct {
	ProvisionedThroughput struct{ ReadCapacityUnits, WriteCapacityUnits float64 }
	OnDemandThroughput    types.OnDemandThroughput
}

// perSecond returns 0 for no limit. An on-demand table reports 0 provisioned units, and a maximum of -1 or none.
func (o offeredUnits) perSecond() (reads, writes float64) {
	maximum := func(units *int64) float64 { return float64(max(0, aws.ToInt64(units))) }
	p, d := o.ProvisionedThroughput, o.OnDemandThroughput
	return cmp.Or(max(0, p.ReadCapacityUnits), maximum(d.MaxReadRequestUnits)), cmp.Or(max(0, p.WriteCapacityUnits), maximum(d.MaxWriteRequestUnits))
}

func (m *meter) setUrgent(urgent bool) {
	m.reads.SetUrgent(urgent)
	m.writes.SetUrgent(urgent)
}

// observe records the size of items that were read.
func (m *meter) observe(items, bytes int) {
	if items == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bytes, m.items, m.seen = sizeDecay*m.bytes+float64(bytes), sizeDecay*m.items+float64(items), m.seen+float64(items)
}

// itemSize returns the expected bytes of an item, and for how many items that estimate can be trusted.
func (m *meter) itemSize() (bytes, trusted float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.seen == 0 {
		return maxItemBytes, 1
	}
	return max(1, m.bytes/m.items), 4 * m.seen
}

// planScan returns the Limit of the next page, which is 0 for none, and its cost. most is the caller's Limit.
func (m *meter) planScan(most int) (limit int, units float64) {
	bytes, trusted := m.itemSize()
	portion := m.reads.Portion()
	if portion < maxPageUnits {
		limit = int(max(1, min(portion*readUnitBytes/bytes, trusted)))
	}
	if most > 0 {
		limit = min(cmp.Or(limit, most), most)
	}
	if limit == 0 {
		return 0, maxPageUnits
	}
	return limit, min(maxPageUnits, readUnits(float64(limit)*bytes))
}

// planGet returns how many keys the next request should read, and its cost.
func (m *meter) planGet(keys int) (count int, units float64) {
	bytes, trusted := m.itemSize()
	if portion := m.reads.Portion(); !math.IsInf(portion, 1) {
		keys = int(max(1, min(float64(keys), portion/readUnits(bytes), trusted)))
	}
	return keys, float64(keys) * readUnits(bytes)
}

// pageLimit returns the Limit of a page that target can write in a few seconds, or 0 for none. A copy
// saves its progress only after each page.
func (m *meter) pageLimit(target *meter) int {
	bytes, _ := m.itemSize()
	items := target.writes.Portion() / float64(item.WriteUnits(0, int(bytes)))
	if items > maxPageUnits*readUnitBytes {
		return 0
	}
	return max(batchItems, int(items))
}

func readUnits(bytes float64) float64 { return max(1, math.Ceil(bytes/readUnitBytes)) }

// sizeOf returns the size by which DynamoDB charges an item.
func sizeOf(it item.Encoded) int {
	size, err := it.Size()
	if err != nil {
		return len(it)
	}
	return size
}

// consumedCapacity is a member of a response.
type consumedCapacity struct {
	CapacityUnits          float64
	Table                  *struct{}
	GlobalSecondaryIndexes map[string]struct{ CapacityUnits float64 }
}

// consumed returns the units of a ConsumedCapacity, which is an object or a list of one. It returns
// the estimate if the server has reported none.
func consumed(member []byte, estimate float64) pace.Units {
	var list [1]consumedCapacity
	if json.Unmarshal(member, &list) != nil && json.Unmarshal(member, &list[0]) != nil || list[0].CapacityUnits <= 0 {
		return pace.Units{Table: estimate}
	}
	units := pace.Units{Table: list[0].CapacityUnits}
	if list[0].Table != nil { // the total is broken down
		units.Indexes = map[string]float64{}
		for name, x := range list[0].GlobalSecondaryIndexes {
			units.Indexes[name], units.Table = x.CapacityUnits, max(0, units.Table-x.CapacityUnits)
		}
	}
	return units
}
