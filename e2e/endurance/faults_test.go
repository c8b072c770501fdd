package endurance

import (
	"time"

	"github.com/roundtabledb/roundtable/cmd/chaos/fault"
)

// faults yields faults without end, each kind once before any is repeated. None of them stops the first node of a
// region, because a restart would hide a leak.
func (r *run) faults(yield func(fault.Fault) bool) {
	ioErrors := r.random.IntN(len(ioErrorCases))
	for order := []int(nil); ; order = order[1:] {
		regions := r.random.Perm(len(r.Regions))
		region, other := r.Regions[regions[0]], r.Regions[regions[1]]
		anyNode, restartable := region.Nodes[r.random.IntN(3)], region.Nodes[1+r.random.IntN(2)]
		skew := time.Duration(r.random.IntN(201) - 100)
		all := []fault.Fault{
			fault.Kill(restartable), fault.Kill(region.Nodes[1:]...), fault.Roll(region.Nodes[1:]...), fault.Pause(anyNode),
			fault.Cut(r.Deployment, region.Name), fault.CutWay(r.Deployment, region.Name, other.Name), fault.Cut(r.Deployment, anyNode.Name()),
			fault.Slow(r.Deployment, wanDelay, 500*time.Millisecond), fault.SlowDisk(500*time.Millisecond, anyNode),
			fault.Clock(skew*6*time.Second, anyNode), fault.Clock(skew*20*time.Millisecond, region.Nodes...),
		}
		if len(order) == 0 {
			order = r.random.Perm(len(all) + 2) // the others are I/O errors
		}
		var f fault.Fault
		if order[0] < len(all) {
			f = all[order[0]]
		} else {
			ioErrors++
			f = r.ioError(restartable, ioErrorCases[ioErrors%len(ioErrorCases)])
		}
		if !yield(f) {
			return
		}
	}
}
