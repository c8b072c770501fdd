package integration

import (
	"bytes"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/storage/schema"
)

type fakePartitions struct {
	stored   *catalog.Table
	rejected []throttle.Rejection
}

func (p *fakePartitions) Stored(*catalog.Table) *catalog.Table { return p.stored }

func (p *fakePartitions) Rejected(r throttle.Rejection) {
	r.Key = bytes.Clone(r.Key)
	p.rejected = append(p.rejected, r)
}

// halves returns two partitions, which are the children of a split if split is set.
func halves(split bool) []*catalog.Partition {
	both := []*catalog.Partition{{Group: 3, Hi: []byte{0x80}}, {Group: 4, Lo: []byte{0x80}}}
	if split {
		both[0].Parent, both[1].Parent = 2, 2
	}
	return both
}

// withOneRange gives the table one key range, and enough saved capacity that only its limit applies.
func withOneRange(t *testing.T, test func(*limiterFixture, *fakePartitions)) {
	runLimiter(t, schema.Provisioned, func(f *limiterFixture) {
		p := new(fakePartitions)
		f.limiter.UsePartitions(p)
		f.table.WriteUnits, f.table.Indexes[0].WriteUnits = 1000, 100_000
		time.Sleep(time.Minute)
		test(f, p)
	})
}

func TestASplitLiftsThePartitionLimit(t *testing.T) {
	for _, strong := range []bool{false, true} {
		withOneRange(t, func(f *limiterFixture, p *fakePartitions) {
			if p.stored = f.table; strong {
				p.stored, f.table.Strong = new(catalog.Table), new(catalog.Strong)
			}
			p.stored.Partitions = halves(false)
			f.expect("initial partitions", f.offer(3000, f.spread), 1000)
			for _, r := range p.rejected {
				if r.Group != p.stored.Find(r.Key).Group || !r.Write {
					t.Fatalf("rejection = %+v", r)
				}
			}
			f.expect("reported rejections", len(p.rejected), 2000)
			p.stored.Partitions = halves(true)
			f.expect("after a split", f.offer(3000, f.spread), 2000)
			time.Sleep(time.Second)
			f.expect("one key", f.offer(3000, func(i int) throttle.Access { return f.put("hot", string(rune('a'+i))) }), 1000)
		})
	}
}

func TestRejectionsThatNoSplitPreventsAreNotReported(t *testing.T) {
	withOneRange(t, func(f *limiterFixture, p *fakePartitions) {
		f.table.Partitions = halves(true)
		f.expect("scans", f.offer(4000, func(int) throttle.Access { return throttle.Access{Table: f.table, Scan: true, MinUnits: 1} }), 3000)
		f.expect("one key of a co-located index", f.offer(1500, func(i int) throttle.Access { return f.put(string(rune('a'+i)), "hot") }), 1000)
		time.Sleep(time.Second)
		f.table.WriteUnits = 1
		f.offer(500, f.spread)
		f.expectReason("TableWriteProvisionedThroughputExceeded")
		if len(p.rejected) > 0 {
			t.Errorf("reported %+v", p.rejected[0])
		}
	})
}

func TestAPartitionedIndexSplitsByItsOwnKeys(t *testing.T) {
	withOneRange(t, func(f *limiterFixture, p *fakePartitions) {
		x := &f.table.Indexes[0]
		f.table.WriteUnits, x.WriteUnits = 100_000, 1000
		hidden := &catalog.Table{IndexOf: &catalog.IndexOf{IndexID: x.ID, Phase: catalog.IndexActive}, Partitions: halves(false)}
		f.table.IndexTables = []*catalog.Table{hidden}
		f.expect("initial partitions", f.offer(3000, f.spread), 1000)
		f.expect("reported rejections", len(p.rejected), 2000)
		hidden.Partitions = halves(true)
		f.expect("after a split", f.offer(3000, f.spread), 2000)
	})
}
