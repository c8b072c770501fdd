package sender

import (
	"testing"
	"time"
)

func TestBarriersAreBoundedAndNeverAhead(t *testing.T) {
	var all barriers
	for seq := range uint64(1000) {
		if all = all.add(barrier{time.Unix(int64(seq), 0), seq}); len(all) > maxBarriers {
			t.Fatalf("%d barriers", len(all))
		}
	}
	for acked := range uint64(1000) {
		if all = all.advance(acked); all[0].seq > acked || all[0].at.Unix() != int64(all[0].seq) {
			t.Fatalf("at %d: got %+v", acked, all[0])
		}
	}
	if len(all) != 1 || all[0].seq != 999 {
		t.Errorf("got %+v, want the last barrier", all)
	}
}

func TestBarriersFollowASteadyBacklog(t *testing.T) {
	const backlog = 600
	var all barriers
	for seq := range uint64(10 * backlog) {
		acked := seq - min(seq, backlog)
		if all = all.add(barrier{time.Unix(int64(seq), 0), seq}).advance(acked); acked-all[0].seq > backlog/10 {
			t.Fatalf("%d is acknowledged, but the watermark is at %d", acked, all[0].seq)
		}
	}
}

func TestBackfillLeavesOlderStatesToTheirRegion(t *testing.T) {
	p := position{phase: Scan, joined: at(100_000, "amber")}
	if mayReplaceUnsent(at(1000, "cedar"), p) || !mayReplaceUnsent(at(99_000, "cedar"), p) {
		t.Error("a scan must send exactly the states that may be newer than the replica")
	}
}

func TestWatermarkWaitsForScanAndDelivery(t *testing.T) {
	shipping(t, func(f *fixture) { f.put("scanned", "v") }, func(f *fixture) {
		step := func(known bool, age time.Duration) {
			f.t.Helper()
			time.Sleep(time.Second)
			f.sender.AddBarrier(time.Now(), f.partition.Head())
			if w := f.sender.Watermark(time.Now()); w.Known != known || w.Age.Truncate(time.Second) != age {
				f.t.Fatalf("got %+v, want %v and %v", w, known, age)
			}
		}
		step(false, 0)
		f.link.acknowledge()
		step(true, 0)
		f.put("new", "v")
		step(true, time.Second)
		step(true, 2*time.Second)
		f.link.acknowledge()
		step(true, 0)
		f.link.reconnect(1) // it has lost a write
		step(false, 0)
	})
}
