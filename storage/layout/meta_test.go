package layout

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

func TestMetaRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := func(name string) uint64 { return rapid.Uint64().Draw(t, name) }
		some := func(name string) []byte { return rapid.SliceOf(rapid.Byte()).Draw(t, name) }
		want := Meta{
			Group: n("group"), Table: rapid.String().Draw(t, "table"), Lo: some("lo"), Hi: some("hi"),
			AppliedIndex: n("index"), AppliedTerm: n("term"), ConfigIndex: n("config index"), Config: some("config"),
			MaxTime: hlc.Timestamp(n("max")), GCFloor: hlc.Timestamp(n("floor")),
			FirstSeq: n("first"), NextSeq: n("next"), NextSession: n("session"),
			Items: int64(n("items") >> 1), Bytes: int64(n("bytes") >> 1), Tombstones: int64(n("tombstones") >> 1),
			ClusterVersion: command.ClusterVersion(rapid.IntRange(int(command.V1), int(command.NewestVersion)).Draw(t, "level")),
		}
		if want.ClusterVersion > command.V1 {
			want.WallMillis = int64(n("wall") >> 1)
		}
		b := want.Append(nil)
		got, err := DecodeMeta(b)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("(-want +got):\n%s", diff)
		}
		for n := range b {
			if _, err := DecodeMeta(b[:n]); storage.KindOf(err) != storage.Corrupt {
				t.Fatalf("%d of %d bytes: %v", n, len(b), err)
			}
		}
		if _, err := DecodeMeta(append(b, 0)); storage.KindOf(err) != storage.Corrupt {
			t.Fatalf("a byte too many: %v", err)
		}
	})
}

func TestMetaContains(t *testing.T) {
	all, some := Meta{}, Meta{Lo: []byte("b"), Hi: []byte("d")}
	for key, want := range map[string]bool{"a": false, "b": true, "c\xff": true, "d": false, "": false} {
		if !all.Contains([]byte(key)) {
			t.Errorf("no bounds: %q is outside", key)
		}
		if some.Contains([]byte(key)) != want {
			t.Errorf("[b, d): %q is inside: %v", key, !want)
		}
	}
}

func TestMetaWithGCRounds(t *testing.T) {
	rounds := GCRounds{Last: 9, Seq: 8, Began: [3]int64{7, 6, 5}, Threshold: 4, Old: 8}
	settings := &command.Settings{Epoch: 1, TTLAttribute: "ttl"}
	for _, want := range []Meta{{}, {Settings: settings}, {Settings: settings, Counts: &Counts{Done: true}}} {
		want.Group, want.ClusterVersion, want.GCRounds = 1, command.VersionTombstoneGC, rounds
		b := want.Append(nil)
		got, err := DecodeMeta(b)
		if err != nil || got.GCRounds != rounds || (got.Settings == nil) != (want.Settings == nil) || (got.Counts == nil) != (want.Counts == nil) {
			t.Errorf("%+v, %v", got, err)
		}
		for n := range b {
			if _, err := DecodeMeta(b[:n]); err == nil {
				t.Errorf("%d of %d bytes are a meta", n, len(b))
			}
		}
	}
}
