package feed

import (
	"testing"
	"time"
)

func TestPartitionsDeliverAtTheirOwnPhases(t *testing.T) {
	const interval, partitions = 10 * time.Second, 32
	for _, first := range []uint64{1, 1000, 1 << 40} {
		start := time.Unix(1_800_000_000+int64(first%7), 123)
		perSecond := map[int64]int{}
		for group := first; group < first+partitions; group++ {
			now := start
			for turn := range 4 {
				wait := untilPhase(group, now, interval)
				if wait > interval || wait < interval/32 || turn > 0 && wait < interval*31/32 {
					t.Errorf("group %d waits %v after turn %d", group, wait, turn)
				}
				now = now.Add(wait + time.Duration(turn%2*2-1)*time.Millisecond) // early or late
			}
			if perSecond[now.Unix()%10]++; perSecond[now.Unix()%10] > partitions/5 {
				t.Errorf("%d of %d partitions deliver in the same second", perSecond[now.Unix()%10], partitions)
			}
		}
	}
}
