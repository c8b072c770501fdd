package archive

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// plaintext returns the objects whose payload can be read without a key and mentions the table.
func plaintext(t *testing.T, store objstore.Store) (names []string) {
	for _, name := range objectNames(t, store, "") {
		data := must.Get(download(t.Context(), store, name))
		if o, err := parseObject(name, data); err == nil {
			payload, _ := open(store).objects.decode(o, archiveKey{})
			data = append(data, payload...)
		}
		if bytes.Contains(bytes.ToLower(append(data, name...)), []byte("confidential")) {
			names = append(names, name)
		}
	}
	return names
}

func TestNoPlaintextInTheStore(t *testing.T) {
	if names := plaintext(t, smallWorld(t).store); len(names) < 10 {
		t.Fatalf("the search finds only %v in an unencrypted archive", names)
	}
	w := smallWorld(t, oldKey)
	check(t, w.archive.Pin(t.Context(), "job", must.Get(w.At(w.Resolved)), time.Now().Add(time.Hour)))
	must.Get(w.archive.Collect(t.Context(), w.Manifest, 0))
	if names := plaintext(t, w.store); len(names) > 0 {
		t.Errorf("readable without the key: %v", names)
	}
}

func TestWrongKeyNamesTheRightOne(t *testing.T) {
	w := smallWorld(t, oldKey)
	for _, keys := range [][]seal.Key{nil, {otherKey}} {
		if _, err := latest(t, open(w.store, keys...)); !errors.As(err, new(*KeyError)) || !strings.Contains(err.Error(), oldKey.ID()) {
			t.Errorf("with keys %v: got %v", keys, err)
		}
	}
	w.expectLatest(open(w.store, otherKey, oldKey))
}

// slowList lets concurrent writers all find that there is no key yet.
type slowList struct{ objstore.Store }

func (s slowList) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Object, error) {
	defer time.Sleep(time.Second)
	return s.Store.List(ctx, prefix, after, limit)
}

func TestConcurrentWritersShareOneKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := open(slowList{objstore.NewMemory()}, oldKey)
		a.objects.zstd = newCompressor() // its channels belong to the bubble that first uses it
		var writers sync.WaitGroup
		for range 8 {
			writers.Go(func() { must.Get(a.objects.put(t.Context(), "eu", uniqueName(), nil)) })
		}
		writers.Wait()
		if keys := must.Get(a.Keys(t.Context(), "eu")); len(keys) != 1 {
			t.Errorf("got %d keys", len(keys))
		}
	})
}

func TestEncryptionEnabledHalfway(t *testing.T) {
	w := smallWorld(t)
	w.archive = open(w.store, oldKey)
	w.write(30)
	w.publish()
	w.expectLatest(open(w.store, oldKey))
	if r := must.Get(w.archive.Verify(t.Context(), w.Manifest)); r.Unencrypted == 0 || r.Unencrypted == r.Blocks || len(r.Problems) > 0 {
		t.Errorf("got %+v", r)
	}
	// A node that has no key yet writes again. It must not return the part that it can read.
	w.archive = open(w.store)
	w.write(30)
	w.publish()
	if _, err := latest(t, w.archive); !errors.As(err, new(*KeyError)) {
		t.Errorf("got %v", err)
	}
	accepting := open(w.store, oldKey)
	accepting.objects.acceptUnencrypted = true
	w.expectLatest(accepting)
}

func TestRotation(t *testing.T) {
	w, ctx := smallWorld(t, oldKey), t.Context()
	w.archive = open(w.store, newKey, oldKey)
	w.write(30)
	w.publish()
	w.expectLatest(open(w.store, oldKey)) // a node that has not been restarted yet
	if _, err := latest(t, open(w.store, newKey)); !errors.As(err, new(*KeyError)) {
		t.Fatalf("before the rewrap: got %v", err)
	}
	for _, id := range []string{oldKey.ID(), newKey.ID()} {
		if deleted, err := w.archive.Retire(ctx, testDir.Region, id, nil); deleted > 0 || !errors.Is(err, ErrInvalid) || strings.Contains(err.Error(), ErrInvalid.Error()) {
			t.Fatalf("retiring %s deleted %d copies: %v", id, deleted, err)
		}
	}
	if first, second := must.Get(w.archive.Rewrap(ctx, "")), must.Get(w.archive.Rewrap(ctx, "")); first != 1 || second != 0 {
		t.Errorf("rewrapped %d and then %d keys", first, second)
	}
	if deleted := must.Get(open(w.store, newKey).Retire(ctx, testDir.Region, oldKey.ID(), nil)); deleted != 2 {
		t.Errorf("deleted %d copies", deleted)
	}
	w.expectLatest(open(w.store, newKey))
	if _, err := latest(t, open(w.store, oldKey)); !errors.As(err, new(*KeyError)) {
		t.Errorf("with the retired key: got %v", err)
	}
}

func TestRewrapRepairsACopyAndReportsForeignKeys(t *testing.T) {
	w, ctx := smallWorld(t, newKey, oldKey), t.Context()
	must.Get(open(w.store, otherKey).objects.put(ctx, "us-east-1", "data/other", []byte("payload")))
	id := must.Get(w.archive.Keys(ctx, testDir.Region))[0].ID
	check(t, objstore.PutBytes(ctx, w.store, keyArea+id+"/"+newKey.ID(), []byte("damaged")))
	a := open(w.store, newKey, oldKey)
	if _, err := a.Retire(ctx, testDir.Region, oldKey.ID(), nil); err == nil {
		t.Fatal("the only intact copy was deleted")
	}
	if wrapped, err := a.Rewrap(ctx, ""); wrapped != 1 || !errors.As(err, new(*KeyError)) || !strings.Contains(err.Error(), "us-east-1") {
		t.Errorf("rewrapped %d keys: %v", wrapped, err)
	}
	w.expectLatest(open(w.store, newKey))
}

func TestSwappedArchiveKeysAreNamed(t *testing.T) {
	w, ctx := smallWorld(t, oldKey), t.Context()
	must.Get(w.archive.objects.put(ctx, "us-east-1", "data/other", []byte("payload")))
	names := objectNames(t, w.store, keyArea)
	check(t, objstore.PutBytes(ctx, w.store, names[0], must.Get(download(ctx, w.store, names[1]))))
	w.expectNamed(open(w.store, oldKey), names[0], "swapped")
}

func TestRetireSparesARunningRegionOfTheSameName(t *testing.T) {
	original, staging := Dir{Region: "eu", RegionID: "original"}, Dir{Region: "eu", RegionID: "staging"}
	for _, outcome := range []string{"rotated", "silent", "declared lost"} {
		synctest.Test(t, func(t *testing.T) {
			store, ctx := objstore.NewMemory(), t.Context()
			with := func(keys ...seal.Key) *Archive { return New(Config{Store: store, Keys: keys}) }
			a := with(newKey, oldKey)
			check(t, with(oldKey).WriteResources(ctx, original, new(Resources)))
			check(t, with(oldKey).WriteResources(ctx, Dir{Region: "eu-2", RegionID: "unrelated"}, new(Resources)))
			check(t, a.WriteResources(ctx, staging, new(Resources)))
			must.Get(a.Rewrap(ctx, "eu"))
			time.Sleep(KeyUseWindow - time.Second)
			lost := []string{"another"}
			if n, err := a.Retire(ctx, "eu", oldKey.ID(), lost); n > 0 || err == nil || !strings.Contains(err.Error(), "ID original still needs") {
				t.Fatalf("deleted %d copies: %v", n, err)
			}
			if must.Get(with(oldKey).ReadResources(ctx, original)).OtherKey || !must.Get(a.ReadResources(ctx, original)).OtherKey {
				t.Error("the list must be due for a rewrite exactly if the key has changed")
			}
			switch outcome {
			case "rotated":
				check(t, a.WriteResources(ctx, original, new(Resources)))
			case "silent":
				time.Sleep(time.Second)
			default:
				lost = append(lost, original.RegionID)
			}
			if n, err := a.Retire(ctx, "eu", oldKey.ID(), lost); n != 2 || err != nil {
				t.Fatalf("%s: deleted %d copies: %v", outcome, n, err)
			}
			must.Get(with(newKey).ReadResources(ctx, original))
		})
	}
}

// The original is stopped, and rotates to the same key as its copy, which has added a further one.
func TestKeyThatACopyHasAddedOpensNothingOfTheOriginal(t *testing.T) {
	store := objstore.NewMemory()
	write := func(a *Archive, name string) { must.Get(a.objects.put(t.Context(), "eu", name, nil)) }
	opens := func(key seal.Key, name string) bool {
		_, _, err := open(store, key).objects.get(t.Context(), name, nil)
		return err == nil
	}
	write(open(store, oldKey), "before")
	copied := open(store, newKey, otherKey, oldKey)
	copied.SetRegion(nil, func(context.Context) bool { return false })
	write(copied, "copy")
	if !opens(oldKey, "copy") {
		t.Error("the copy's nodes that still have the old key are locked out")
	}
	write(open(store, newKey, oldKey), "after")
	if opens(otherKey, "before") || opens(otherKey, "after") {
		t.Error("the copy's key opens an object of the original")
	}
}

func TestUnencryptedObjectsNeedAVoucher(t *testing.T) {
	w, ctx := smallWorld(t), t.Context()
	keyed, src := open(w.store, oldKey), must.Get(w.At(w.Resolved))
	check(t, w.archive.Pin(ctx, "job", src, time.Now().Add(time.Hour)))
	check(t, w.archive.WriteResources(ctx, w.Dir, &Resources{}))
	reads := func(a *Archive) []error {
		_, manifest := a.ReadManifest(ctx, w.Dir)
		_, surviving := a.ReadSurvivingManifest(ctx, w.Dir)
		_, pin := a.Pinned(ctx, w.Dir, "job")
		_, list := a.ReadResources(ctx, w.Dir)
		return []error{manifest, surviving, pin, list, must.Get(a.Inventory(ctx, Dir{}))[0].Err, a.NewScrubber().Open(ctx, w.Dir)}
	}
	for i, err := range reads(keyed) {
		if !errors.Is(err, ErrUnencrypted) || !Permanent(err) || IsLoss(err) {
			t.Errorf("read %d: %v", i, err)
		}
	}
	accepting := open(w.store, oldKey)
	accepting.objects.acceptUnencrypted = true
	check(t, errors.Join(reads(accepting)...))
	w.expectLatest(accepting)

	// An encrypted manifest vouches for the old data, but not for a later heartbeat or manifest.
	w.archive = keyed
	w.write(5)
	w.publish()
	forged := *w.Manifest
	forged.Resolved += 1000
	check(t, open(w.store).WriteResolved(ctx, &forged))
	if m := must.Get(keyed.ReadManifest(ctx, w.Dir)); m.Resolved != w.Resolved {
		t.Errorf("the archive ends at %d, not %d", m.Resolved, w.Resolved)
	}
	w.expectLatest(keyed)
	forged.Epoch++
	check(t, open(w.store).WriteManifest(ctx, &forged))
	if _, err := keyed.ReadManifest(ctx, w.Dir); !errors.Is(err, ErrUnencrypted) {
		t.Errorf("got %v", err)
	}

	check(t, keyed.WritePresence(ctx, w.Dir, 7))
	if counter := must.Get(keyed.ReadPresence(ctx, w.Dir)); counter != 7 {
		t.Errorf("the presence counter is %d", counter)
	}
}
