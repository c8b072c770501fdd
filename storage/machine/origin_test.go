package machine

import (
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/journal"
)

func TestOriginOfStreamRecords(t *testing.T) {
	r := newTrimRig(t, command.VersionStreamOrigins-1)
	r.wall = now * 1000
	settings := enableStream()
	settings.Settings.TTLAttribute = "ends"
	r.must(settings)
	r.must(consumer(command.Register, RegionPrefix+"us", 0, ""))
	expect := func(what string, c command.Command, want journal.Origin) hlc.Version {
		t.Helper()
		next := r.p.Meta().NextEvent
		v := r.must(c).Version
		found, err := r.p.Events(next, 2, 1<<20)
		if err != nil || len(found.Events) != 1 || found.Events[0].Origin != want {
			t.Fatalf("%s: %+v, %v; want the origin %d", what, found.Events, err, want)
		}
		return v
	}
	expect("a write at version 8", put("old"), journal.UnknownOrigin)
	r.level = command.VersionStreamOrigins
	write := func(key string) hlc.Timestamp {
		return expect("a write", put(key, "ends", now-1), journal.LocalWrite).Time
	}
	replicate := func(key, region string) hlc.Timestamp {
		return expect("a merge", merge(key, at(5, region), "ends", now-1), journal.RemoteOrigin).Time
	}
	write("a")
	expect("our item expires here", expireKey("a"), journal.LocalExpiry)
	expect("our item expires there", mergeDelete("b", hlc.Version{Time: write("b") + 1, Region: "us"}), journal.LocalExpiry)
	expect("our item is deleted there", mergeDelete("c", hlc.Version{Time: write("c") + 2, Region: "us"}), journal.RemoteOrigin)
	replicate("d", "us")
	expect("their item expires here", expireKey("d"), journal.RemoteOrigin)
	expect("their item expires there", mergeDelete("e", hlc.Version{Time: replicate("e", "us") + 1, Region: "us"}), journal.RemoteOrigin)
	replicate("f", "gone")
	expect("a former replica's item expires", expireKey("f"), journal.LocalExpiry)
	replicate("repaired", home)
}

func TestImportedOriginNeedsVersion9(t *testing.T) {
	r := newTrimRig(t, command.V8)
	r.must(enableStream())
	e := journal.Event{Kind: journal.Removed, Origin: journal.RemoteOrigin, Millis: r.wall, Key: []byte("k")}
	c := command.Command{Kind: command.Import, Import: &command.ImportBatch{
		Next: command.ImportCursor{Step: 1, Event: 2}, FirstEvent: 1, Events: []command.ImportEvent{e.Export()},
	}}
	r.fails(c, storage.Validation, "import: invalid stream record")
	r.level = command.V9
	r.must(c)
	if found, err := r.p.Events(1, 1, 1); err != nil || found.Events[0].Kind != e.Kind || found.Events[0].Origin != e.Origin {
		t.Errorf("imported %+v, %v", found.Events, err)
	}
}
