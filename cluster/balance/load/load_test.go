package load

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/storage/command"
)

type fakeDispatcher struct{ observer func(cluster.GroupID, []byte) }

func (d *fakeDispatcher) Observe(f func(cluster.GroupID, []byte)) { d.observer = f }

func TestSamplingIsBoundedAndBrief(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := new(fakeDispatcher)
		s := sampler{dispatcher: d}
		if s.restart(nil); d.observer != nil {
			t.Fatal("commands are observed without a request")
		}
		s.restart([]cluster.GroupID{2, 4})
		for i := range uint16(10_000) {
			cmd := command.Command{Kind: command.Delete, Key: binary.BigEndian.AppendUint16(nil, i)}
			if i%2 == 0 {
				cmd = command.Command{Kind: command.Transact, Ops: []command.Command{cmd}}
			}
			d.observer(2, cmd.Append(nil))
			d.observer(4, []byte("malformed"))
			d.observer(3, cmd.Append(nil))
		}
		samples := s.restart([]cluster.GroupID{2})
		keys := samples[2]
		if len(samples[3])+len(samples[4]) > 0 || len(keys) != sampleKeys || !slices.IsSortedFunc(keys, bytes.Compare) {
			t.Fatalf("%d samples; %d keys, which must be in order of arrival", len(samples), len(keys))
		}
		// Seven standard deviations, since the random source is not seeded.
		if median := binary.BigEndian.Uint16(keys[sampleKeys/2]); median < 2500 || median > 7500 {
			t.Errorf("median = %d, want about 5000", median)
		}
		time.Sleep(sampleTimeout + time.Second)
		if d.observer(2, nil); d.observer != nil {
			t.Error("sampling goes on without polls")
		}
	})
}

func TestThrottledKeysAreMergedByCount(t *testing.T) {
	var busy, quiet Reporter
	bucket := Bucket{Group: 2, Range: 1}
	for range 900 {
		busy.Throttled(bucket, []byte("busy"))
	}
	for i := range 300 {
		quiet.Throttled(bucket, []byte("quiet"))
		quiet.Throttled(Bucket{Group: 3, Range: uint64(i)}, []byte("other"))
	}
	merged := mergeThrottled(append(busy.throttled.take(), quiet.throttled.take()...))
	keys := bytes.Join(merged[bucket].Keys, nil)
	if merged[bucket].Count != 1200 || bytes.Count(keys, []byte("busy")) != 24 || bytes.Count(keys, []byte("quiet")) != 8 {
		t.Errorf("merged = %d rejections of %s", merged[bucket].Count, keys)
	}
	if len(merged) != maxThrottled || len(busy.throttled.take()) != 0 {
		t.Errorf("%d buckets, want %d and none left", len(merged), maxThrottled)
	}
}

func TestHistorySurvivesLeaderChangesAndSplits(t *testing.T) {
	parent := &catalog.Partition{Group: 2}
	s := &catalog.State{Groups: map[cluster.GroupID]*catalog.Partition{2: parent}}
	size, now := Size{Bytes: 1000, Retained: 30}, time.Unix(1000, 0)
	var snapshot *Snapshot
	poll := func(leaders map[cluster.NodeID]groupReport) Group {
		reports := map[cluster.NodeID]report{}
		for node, g := range leaders {
			g.ID, g.Size = 2, size
			reports[node] = report{Groups: []groupReport{g}}
		}
		now = now.Add(10 * time.Second)
		snapshot = nextSnapshot(snapshot, s, reports, now)
		return snapshot.Groups[2]
	}
	poll(map[cluster.NodeID]groupReport{"a": {Term: 1, Writes: 5000}})
	g := poll(map[cluster.NodeID]groupReport{"a": {Term: 1, Writes: 6000, Requests: 4000, Applying: 5 * time.Second}})
	if g.RecentWrites != 100 || g.Requests.PerSecond != 400 || g.Applying != 0.5 {
		t.Errorf("after two polls: %+v", g)
	}
	g = poll(map[cluster.NodeID]groupReport{"a": {Term: 1, Writes: 6000, Requests: 4000}, "b": {Term: 2, Writes: 90_000}})
	if g.Leader != "b" || g.Writes.PerSecond != 100 || g.RecentWrites != 0 {
		t.Errorf("after an election: %+v", g)
	}
	if g = poll(nil); g.Leader != "" || g.Size != size || g.Writes.PerSecond != 100 {
		t.Errorf("without a leader: %+v", g)
	}
	parent.Split = &catalog.Split{RetiredMillis: 1}
	if got := snapshot.Usage(parent); got != (placement.Usage{Bytes: 30}) {
		t.Errorf("retired parent: %+v", got)
	}
	want := placement.Usage{Bytes: 500, Writes: 50, Requests: 200, Unmeasured: true}
	if got := snapshot.Usage(&catalog.Partition{Group: 3, Parent: 2}); got != want {
		t.Errorf("new child: %+v, want %+v", got, want)
	}
}
