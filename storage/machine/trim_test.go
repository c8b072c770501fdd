package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func trimCommand(target command.TrimTarget, minAgeMillis int64) command.Command {
	return command.Command{Kind: command.Trim, Trim: command.TrimRequest{Target: target, MinAgeMillis: minAgeMillis}}
}

func enableStream() command.Command {
	return command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: 1, Stream: command.StreamSettings{ID: 1, View: command.ViewBoth}}}
}

func newTrimRig(t *testing.T, clusterVersion command.ClusterVersion) *rig {
	r := newRig(t)
	r.level, r.wall = clusterVersion, 1_000_000
	return r
}

// putMany overwrites n items in one entry.
func (r *rig) putMany(n int) {
	cmds := make([]command.Command, n)
	for i := range cmds {
		cmds[i] = put(fmt.Sprint(i), "v", int(r.index))
	}
	r.do(cmds...)
}

// conflictMany records n conflicts in one entry.
func (r *rig) conflictMany(n int) {
	cmds := []command.Command{consumer(command.Register, "region:us", 0, ""), put("contended")}
	r.do(append(cmds, slices.Repeat([]command.Command{merge("contended", at(1, "us"), "v", "lost")}, n)...)...)
}

func (r *rig) trimDue() bool {
	due, err := r.p.TrimDue(r.wall)
	if err != nil {
		r.Fatal(err)
	}
	return due
}

func (r *rig) keysIn(section byte) int {
	return len(slices.DeleteFunc(dump(r, r.p.engine, r.p.ks), func(line string) bool { return line[0] != section }))
}

func TestTrimIsProportionalFromVersion7(t *testing.T) {
	for clusterVersion, want := range map[command.ClusterVersion]uint64{command.V6: trimStep, command.V7: trimStep + 2*200} {
		r := newTrimRig(t, clusterVersion)
		r.must(enableStream())
		r.putMany(1000)
		r.wall += schema.StreamRetention + 1
		r.putMany(200)
		if got := r.p.Meta().FirstEvent - 1; got != want {
			t.Errorf("version %d trimmed %d stream records, want %d", clusterVersion, got, want)
		}
		r.conflictMany(1000)
		r.wall += schema.ConflictRetention + 1
		r.conflictMany(200)
		if got := r.p.Meta().FirstConflict - 1; got != want {
			t.Errorf("version %d trimmed %d conflicts, want %d", clusterVersion, got, want)
		}
	}
}

func TestTrimDeletesEverythingThatIsDue(t *testing.T) {
	age := func(r *rig) { r.wall += schema.StreamRetention + 1 }
	for name, tt := range map[string]struct {
		section      byte
		fill, expire func(*rig)
	}{
		"stream":    {layout.StreamRecords, func(r *rig) { r.must(enableStream()); r.putMany(3000) }, age},
		"conflicts": {layout.Conflicts, func(r *rig) { r.conflictMany(2 * trimStep) }, age},
		"tokens": {layout.Tokens, func(r *rig) {
			for i := range 500 {
				c := transact(put("k"))
				c.Txn = &command.Txn{Token: fmt.Append(nil, i), Digest: []byte("d")}
				r.must(c)
			}
		}, age},
		"change log": {layout.Changes, func(r *rig) {
			r.must(consumer(command.Register, "region:us", 0, ""))
			for range 500 {
				r.putMany(2)
			}
			r.must(consumer(command.Advance, "region:us", 1, "")) // half of the first record
		}, func(r *rig) { r.must(consumer(command.Remove, "region:us", 0, "")) }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTrimRig(t, command.VersionTrim)
			tt.fill(r)
			before := r.keysIn(tt.section)
			r.must(trimCommand(command.TrimExpired, 0))
			if r.trimDue() || before == 0 || r.keysIn(tt.section) != before {
				t.Fatalf("within retention: due %v, %d of %d keys left", r.trimDue(), r.keysIn(tt.section), before)
			}
			tt.expire(r)
			for i := 0; i < 2 && r.trimDue(); i++ {
				r.must(trimCommand(command.TrimExpired, 0))
			}
			if left := r.keysIn(tt.section); left != 0 || r.trimDue() {
				t.Errorf("%d keys left, due %v", left, r.trimDue())
			}
		})
	}
}

func TestPurgeIsBoundedAndKeepsNewerRecords(t *testing.T) {
	r := newTrimRig(t, command.VersionTrim)
	r.conflictMany(conflictBatch + 10)
	r.must(enableStream())
	r.putMany(trimBatch + 10)
	r.wall += 1000
	r.putMany(3)
	r.conflictMany(3)
	for target, limit := range map[command.TrimTarget]uint64{command.PurgeStream: trimBatch, command.PurgeConflicts: conflictBatch} {
		old := trimCommand(target, 1000)
		results := append(r.do(old, old), r.must(old), r.must(trimCommand(target, 0)))
		for i, want := range []uint64{limit, 0, 10, 3} {
			if got := results[i]; got.Seq != want || got.Applied != (i >= 2) {
				t.Errorf("target %d, step %d: deleted %d, want %d; done %v", target, i, got.Seq, want, got.Applied)
			}
		}
	}
	if left := r.keysIn(layout.StreamRecords) + r.keysIn(layout.Conflicts); left != 0 {
		t.Errorf("%d keys left", left)
	}
	r.fails(trimCommand(command.PurgeConflicts+1, 0), storage.Internal, "invalid trim")
	r.fails(trimCommand(command.PurgeStream, -1), storage.Internal, "invalid trim")
}

func TestStreamBytesAcrossAnUpgrade(t *testing.T) {
	r := newTrimRig(t, command.VersionStreamSizes-1)
	r.must(enableStream())
	r.putMany(3)
	r.fails(trimCommand(command.PurgeStream, 0), storage.Internal, "unknown kind")
	r.level = command.VersionStreamSizes
	large := put("k", "v", strings.Repeat("x", 50_000))
	r.do(large, del("k"))
	r.reopen()
	if got, want := r.p.Meta().EventBytes, int64(2*(len(large.Key)+len(large.Item))); got != want {
		t.Errorf("%d stream bytes, want %d", got, want)
	}
	res := r.do(large, trimCommand(command.PurgeStream, 0))[1]
	if left := r.p.Meta().EventBytes; res.Seq != 6 || left != 0 || r.keysIn(layout.StreamRecords) != 0 {
		t.Errorf("purged %d of 6 records, %d bytes left", res.Seq, left)
	}
}

func TestReaderSeesAConcurrentPurge(t *testing.T) {
	r := newTrimRig(t, command.VersionTrim)
	r.must(enableStream())
	r.putMany(3)
	r.wall++
	r.putMany(2)
	stale := r.p.meta.Load()
	for _, step := range []struct {
		age   int64
		first uint64
	}{{1, 4}, {0, 6}} {
		r.must(trimCommand(command.PurgeStream, step.age))
		r.p.meta.Store(stale) // as loaded by a reader just before the commit
		if got, err := r.p.Events(1, 10, 1<<20); err != nil || got.First != step.first {
			t.Errorf("first record %d, want %d: %v", got.First, step.first, err)
		}
	}
}
