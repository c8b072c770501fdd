package bulkput

import (
	"cmp"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// unitBytes is the size of a write unit.
const unitBytes = 1024

// totals are the counts of a task or of an operation.
type totals struct {
	// Accepted counts the items that were written or whose condition was false, and Failed the others.
	Accepted   int64 `json:"accepted,omitempty"`
	Failed     int64 `json:"failed,omitempty"`
	InputBytes int64 `json:"inputBytes,omitempty"`

	TableBytes       int64            `json:"tableBytes,omitempty"`
	GlobalIndexBytes map[string]int64 `json:"globalIndexBytes,omitempty"`
	LocalIndexBytes  map[string]int64 `json:"localIndexBytes,omitempty"`
	VectorIndexBytes map[string]int64 `json:"vectorIndexBytes,omitempty"`
}

func increase(bytes *map[string]int64, index string, n int64) {
	if *bytes == nil {
		*bytes = map[string]int64{}
	}
	(*bytes)[index] += n
}

func (t *totals) add(more *totals) {
	t.Accepted += more.Accepted
	t.Failed += more.Failed
	t.InputBytes += more.InputBytes
	t.TableBytes += more.TableBytes
	for name, n := range more.GlobalIndexBytes {
		increase(&t.GlobalIndexBytes, name, n)
	}
	for name, n := range more.LocalIndexBytes {
		increase(&t.LocalIndexBytes, name, n)
	}
	for name, n := range more.VectorIndexBytes {
		increase(&t.VectorIndexBytes, name, n)
	}
}

// accept counts a put that succeeded or whose condition was false.
func (t *totals) accept(table *catalog.Table, res *command.Result) {
	t.Accepted++
	t.TableBytes += int64(max(unitBytes, res.ChargedSize()))
	for id, bytes := range res.VectorWrites() {
		for i := range table.VectorIndexes {
			if x := &table.VectorIndexes[i]; x.ID == id {
				increase(&t.VectorIndexBytes, x.Name, int64(max(bytes, limits.MinVectorBytes)))
			}
		}
	}
	for _, w := range res.Indexes {
		for i := range table.Indexes {
			switch x := &table.Indexes[i]; {
			case x.ID != w.ID:
			case x.Local:
				increase(&t.LocalIndexBytes, x.Name, int64(w.Units)*unitBytes)
			default:
				increase(&t.GlobalIndexBytes, x.Name, int64(w.Units)*unitBytes)
			}
		}
	}
}

// progress is a task's checkpoint. It has its own record in the system table, because the job drops the
// checkpoint of a canceled step, and has none left for the manifest of a job that did not succeed.
type progress struct {
	totals
	// All records before Position are processed. Objects may list some after it.
	Position ingest.Position `json:"position"`
	// Objects is by key, without the input's prefix.
	Objects map[string]*objectProgress `json:"objects,omitempty"`
	// Reports numbers the next report.
	Reports int64 `json:"reports,omitempty"`
	// Unread lacks the objects that an earlier release has read.
	Unread ingest.Unread `json:"unread,omitzero"`
}

func (p *progress) object(name string) *objectProgress {
	if p.Objects == nil {
		p.Objects = map[string]*objectProgress{}
	}
	if p.Objects[name] == nil {
		p.Objects[name] = new(objectProgress)
	}
	return p.Objects[name]
}

// objectProgress lists the records of an object that were counted and reported.
type objectProgress struct {
	// Ranges are the first and last indexes of runs of records, in order.
	Ranges [][2]int64 `json:"r,omitempty"`
	// Ended says that no record is left, and Unreadable that this is because of an error.
	Ended      bool `json:"e,omitempty"`
	Unreadable bool `json:"u,omitempty"`
}

func (p *objectProgress) has(r *ingest.Record) bool {
	if p == nil {
		return false
	}
	if r.Unreadable {
		return p.Unreadable
	}
	return slices.ContainsFunc(p.Ranges, func(run [2]int64) bool { return run[0] <= r.Index && r.Index <= run[1] })
}

// add takes a record that p does not have.
func (p *objectProgress) add(r *ingest.Record) {
	if r.Unreadable {
		p.Unreadable = true
		return
	}
	i, _ := slices.BinarySearchFunc(p.Ranges, r.Index, func(run [2]int64, index int64) int { return cmp.Compare(run[0], index) })
	p.Ranges = slices.Insert(p.Ranges, i, [2]int64{r.Index, r.Index})
	for _, left := range [...]int{i, i - 1} {
		if left >= 0 && left+1 < len(p.Ranges) && p.Ranges[left][1]+1 == p.Ranges[left+1][0] {
			p.Ranges[left][1] = p.Ranges[left+1][1]
			p.Ranges = slices.Delete(p.Ranges, left+1, left+2)
		}
	}
}
