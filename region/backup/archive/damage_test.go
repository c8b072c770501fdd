package archive

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"path"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// problems returns what `backup verify` would report.
func problems(t testing.TB, a *Archive) error {
	m, err := a.ReadManifest(t.Context(), testDir)
	if err != nil {
		return err
	}
	return errors.Join(must.Get(a.Verify(t.Context(), m)).Problems...)
}

// damages returns the contents that replace an object; nil deletes it.
func damages(data, other []byte) map[string][]byte {
	flip := func(i int) []byte {
		flipped := bytes.Clone(data)
		flipped[i] ^= 1
		return flipped
	}
	return map[string][]byte{
		"missing": nil, "empty": {}, "halved": data[:len(data)/2], "last byte cut": data[:len(data)-1], "extended": append(bytes.Clone(data), 0),
		"version flipped": flip(len(magic)), "body flipped": flip(len(data) / 2), "checksum flipped": flip(len(data) - 1), "swapped": other,
	}
}

func TestEveryDamagedObjectIsNamed(t *testing.T) {
	for _, keys := range [][]seal.Key{nil, {oldKey}} {
		w := smallWorld(t, keys...)
		for range 2 { // removes the superseded index pages, which nothing needs
			must.Get(w.archive.Collect(t.Context(), w.Manifest, 0))
		}
		names := append(objectNames(t, w.store, dataArea), objectNames(t, w.store, manifestArea)...)
		names = append(names, objectNames(t, w.store, keyArea)...)
		for _, kind := range []string{".index", ".parts", "changes/", "snapshots/"} {
			if !strings.Contains(strings.Join(names, " "), kind) {
				t.Fatalf("the archive has no %s object", kind)
			}
		}
		for i, name := range names {
			data := must.Get(download(t.Context(), w.store, name))
			other := must.Get(download(t.Context(), w.store, names[(i+1)%len(names)]))
			for damage, content := range damages(data, other) {
				if check(t, w.store.Delete(t.Context(), name)); content != nil {
					check(t, objstore.PutBytes(t.Context(), w.store, name, content))
				}
				w.expectNamed(open(w.store, keys...), name, damage)
			}
			check(t, objstore.PutBytes(t.Context(), w.store, name, data))
		}
		w.expectLatest(open(w.store, keys...))
	}
}

func (w *world) expectNamed(a *Archive, name, damage string) {
	if strings.HasPrefix(name, keyArea) && damage == "missing" {
		name = path.Dir(name) // any copy would do
	}
	got, err := latest(w.t, a)
	if want := w.history.state(w.Resolved, Range{}); len(got) > len(want) || !sameRecords(got, want[:len(got)]) {
		w.t.Errorf("%s %s: the reader returned wrong items", name, damage)
	}
	for reader, err := range map[string]error{"StateAt": err, "Verify": problems(w.t, a)} {
		if e, ok := errors.AsType[*ObjectError](err); !ok || e.Key != name || !strings.Contains(err.Error(), name) || errors.Is(err, ErrVersion) {
			w.t.Errorf("%s %s: %s returned %v", name, damage, reader, err)
		}
	}
}

func TestVerifyNamesAllDamagedBlocks(t *testing.T) {
	w := smallWorld(t)
	var lost []string
	for _, name := range objectNames(t, w.store, dataArea) {
		if path.Ext(name) == "" {
			lost = append(lost, name)
			check(t, w.store.Delete(t.Context(), name))
		}
	}
	report := problems(t, w.archive)
	for _, name := range lost {
		if !strings.Contains(report.Error(), name) {
			t.Errorf("%s is not named", name)
		}
	}
}

func TestVerifyFindsWriterBugs(t *testing.T) {
	for name, change := range map[string]func(w *world, p *Partition, r *Record){
		"invalid item": func(_ *world, _ *Partition, r *Record) { r.Item = r.Item[:len(r.Item)-1] },
		"wrong key":    func(_ *world, _ *Partition, r *Record) { r.Item = testItem(2, "value").Item },
		"skipped segment": func(_ *world, p *Partition, _ *Record) {
			p.Changes.Recent = append(p.Changes.Recent[:1:1], p.Changes.Recent[2:]...)
		},
		"no old image": func(w *world, _ *Partition, r *Record) { w.Snapshots[0].Undo, w.Snapshots[0].End = true, r.Time },
	} {
		w := &world{t: t, archive: open(objstore.NewMemory()), Manifest: &Manifest{Dir: testDir, Partitions: []Partition{{}}}}
		w.Schemas = []Schema{{Table: testTable}}
		w.Snapshots = []Snapshot{must.Get(w.archive.FinishSnapshot(t.Context(), testDir, Snapshot{ID: "empty"}, []Part{{}}))}
		p, r := &w.Partitions[0], testItem(1, "value")
		for r.Time = 1; r.Time <= 4; r.Time++ {
			if r.Time == 4 {
				change(w, p, &r)
			}
			p.Changes = must.Get(w.archive.AppendChanges(t.Context(), testDir, p.Changes, []Record{r}))
		}
		if report := must.Get(w.archive.Verify(t.Context(), w.Manifest)); !errors.Is(errors.Join(report.Problems...), ErrDamaged) {
			t.Errorf("%s: got %v", name, report.Problems)
		}
	}
}

func TestManifestLossNeverFallsBackWhileItsMarkerExists(t *testing.T) {
	w := smallWorld(t)
	before := w.Resolved
	w.write(5)
	w.publish()
	newest := must.Get(w.archive.versions(t.Context(), testDir))[1]
	check(t, w.store.Delete(t.Context(), testDir.in(manifestArea)+newest))
	if entries := must.Get(w.archive.Inventory(t.Context(), Dir{})); len(entries) != 1 || !errors.Is(entries[0].Err, ErrMissing) {
		t.Errorf("got %+v", entries)
	}
	// This is the documented way to fall back.
	check(t, w.store.Delete(t.Context(), testDir.in(commitArea)+newest))
	w.Resolved = before
	w.expectLatest(w.archive)
}

func TestHeartbeatOnlyExtendsItsOwnManifest(t *testing.T) {
	w, ctx := smallWorld(t, oldKey), t.Context()
	expect := func(what string, want Time) {
		if got := must.Get(w.archive.ReadManifest(ctx, testDir)).Resolved; got != want {
			t.Errorf("%s: resolved at %d, want %d", what, got, want)
		}
	}
	written := w.Resolved
	w.idle()
	expect("intact", w.Resolved)
	check(t, objstore.PutBytes(ctx, w.store, testDir.heartbeat(), []byte("damaged")))
	expect("damaged", written)
	if err := problems(t, w.archive); err == nil || !strings.Contains(err.Error(), testDir.heartbeat()) {
		t.Errorf("Verify reports %v", err)
	}
	w.write(5)
	w.publish()
	w.idle()
	check(t, w.archive.deleteVersion(ctx, testDir, must.Get(w.archive.versions(ctx, testDir))[1]))
	expect("its manifest is lost", written)
}

func TestDamagedIndexDoesNotStopArchiving(t *testing.T) {
	w := smallWorld(t)
	for _, name := range objectNames(t, w.store, testDir.in(dataArea)+"changes/") {
		check(t, w.store.Delete(t.Context(), name))
	}
	w.write(100)
	w.flush()
	w.write(100)
	w.publish()
	if _, err := latest(t, w.archive); !errors.Is(err, ErrMissing) {
		t.Fatalf("got %v", err)
	}
	w.snapshot()
	w.publish()
	w.expectLatest(w.archive)
}

// withChecksum makes arbitrary content pass the checksum.
func withChecksum(name string, content []byte) []byte {
	return append(bytes.Clone(content), checksum(name, content)...)
}

func TestFutureVersionIsRefused(t *testing.T) {
	w := smallWorld(t)
	name := objectNames(t, w.store, manifestArea)[0]
	check(t, objstore.PutBytes(t.Context(), w.store, name, withChecksum(name, []byte(magic+"\x02anything"))))
	if _, err := latest(t, w.archive); !errors.Is(err, ErrVersion) || !strings.Contains(err.Error(), name) {
		t.Errorf("got %v", err)
	}
	if deleted, err := w.archive.Collect(t.Context(), w.Manifest, 0); deleted > 0 || !errors.Is(err, ErrVersion) {
		t.Errorf("an older release collected %d objects: %v", deleted, err)
	}
}

// FuzzDecode gives each decoder input with a correct checksum.
func FuzzDecode(f *testing.F) {
	w := smallWorld(f)
	for _, name := range append(objectNames(f, w.store, dataArea), objectNames(f, w.store, manifestArea)...) {
		data := must.Get(download(f.Context(), w.store, name))
		f.Add(data[:len(data)-sha256.Size])
		f.Add(must.Get(w.archive.objects.decode(must.Get(parseObject(name, data)), archiveKey{})))
	}
	manifest := objectNames(f, w.store, manifestArea)[0]
	f.Fuzz(func(t *testing.T, data []byte) {
		expect := func(err error) {
			if err != nil && !Permanent(err) && !objstore.Permanent(err) {
				t.Errorf("%v would be retried for ever", err)
			}
		}
		o, err := parseObject("name", withChecksum("name", data))
		if expect(err); err == nil {
			_, err = w.archive.objects.decode(o, archiveKey{})
			expect(err)
		}
		b, err := openBlock("name", data)
		for err == nil && b.more() {
			var r Record
			if r, err = b.next(); err == nil {
				again := block{r: codec.Reader{Rest: appendRecord(nil, r)}}
				if !sameRecords([]Record{must.Get(again.next())}, []Record{r}) {
					t.Errorf("%v changes when it is encoded again", r)
				}
			}
		}
		expect(err)
		must.Get(w.archive.objects.put(t.Context(), testDir.Region, manifest, data))
		_, err = latest(t, w.archive)
		expect(err)
	})
}
