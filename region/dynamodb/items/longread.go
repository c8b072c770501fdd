package items

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/query"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	// sliceBytes is how much a paced read takes from the store at once.
	sliceBytes = 128 << 10
	// interactiveBytes is how much a Query or a batch may read before it counts like a Scan.
	interactiveBytes = 256 << 10
)

// longReadsWait reports whether the request would probably have to wait in beginLongRead.
func (a *apiCall) longReadsWait() bool {
	d := &a.demand
	return d.entered && !d.scanRequested && a.Admission.ScansWait(d.work.Table, d.work.Scan)
}

// beginLongRead waits for a slot, once per request. Without one, the page should end early. The
// request should hold no memory, which those with a slot may be waiting for.
func (a *apiCall) beginLongRead() (ok bool, err error) {
	d := &a.demand
	if !d.entered {
		defer trace.BeginWait(a.ctx, trace.Admission).End(nil)
		return a.request.Use.AcquireSlot(a.ctx) == nil, nil
	}
	if !d.scanRequested {
		d.scanRequested = true
		wait := trace.BeginWait(a.ctx, trace.Admission)
		if d.scan, err = a.Admission.BeginScan(a.ctx, d.work.Table, &d.ticket); err != nil {
			wait.End(cpuOverloaded)
			return false, errNoCPU
		}
		wait.End(nil)
	}
	return d.scan != nil, nil
}

// firstSlice reads the beginning of a page. If long reads have to wait, a Scan does so first. A Query
// waits once it has proved long, and then reads again.
func (a *apiCall) firstSlice(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error) {
	if !a.demand.work.Scan || !a.longReadsWait() {
		page, err := a.chargedPage(ctx, t, req, consistent)
		if err != nil || !page.More || req.Limit > 0 && page.Scanned >= req.Limit || page.Garbage > req.MaxGarbage || !a.longReadsWait() {
			return page, err
		}
		a.memory.Refund(pageFootprint(&page))
		a.memory.Trim()
	}
	if _, err := a.beginLongRead(); err != nil {
		return machine.Page{}, err
	}
	return a.chargedPage(ctx, t, req, consistent)
}

// remainder returns the request for what a page lacks, or false if it is complete.
func remainder(whole machine.PageRequest, page *machine.Page) (machine.PageRequest, bool) {
	rest := whole
	rest.MaxBytes -= page.ScannedBytes
	if !page.More || rest.MaxBytes <= 0 || rest.SpendGarbage(page.Garbage) || rest.Limit > 0 && page.Scanned >= rest.Limit {
		return rest, false
	}
	if rest.Limit > 0 {
		rest.Limit -= page.Scanned
	}
	behind := query.Range{Lo: rest.Lo, Hi: rest.Hi}.After(page.Last, rest.Reverse)
	rest.Lo, rest.Hi = behind.Lo, behind.Hi
	return rest, !behind.Empty()
}

// finishPage adds the remainder to a page. After an error the page ends early.
func (a *apiCall) finishPage(ctx context.Context, t *catalog.Table, whole machine.PageRequest, page *machine.Page, consistent bool) {
	ctx, cancel := context.WithTimeout(ctx, longRead)
	defer cancel()
	// Each slice would cost a consistent read a round trip, and an index a read of every partition.
	sliced := a.demand.scan != nil && a.demand.scan.Paced && !consistent && whole.Index == 0
	for rest, ok := remainder(whole, page); ok; rest, ok = remainder(whole, page) {
		if sliced {
			rest.MaxBytes = min(rest.MaxBytes, sliceBytes)
			a.demand.scan.Pause()
		}
		more, err := a.chargedPage(ctx, t, rest, consistent)
		if err != nil {
			return
		}
		page.Items = append(page.Items, more.Items...)
		page.Count += more.Count
		page.Scanned += more.Scanned
		page.ScannedBytes += more.ScannedBytes
		page.Garbage += more.Garbage
		page.More = more.More
		if more.Last != nil {
			page.Last = more.Last
		}
		if more.ScannedBytes < rest.MaxBytes {
			return // another limit has ended the page, such as the filter's cost
		}
	}
}
