package datadir

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/memfs"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// usedDir returns an encrypted directory with an identity.
func usedDir(t *testing.T) (*Options, *Identity, *seal.Sealer) {
	o := &Options{ID: "a", Region: "eu", Dir: t.TempDir(), Keys: []seal.Key{{1}}}
	id, err := LoadIdentity(o)
	must.Succeed(t, err)
	sealer, err := LoadSealer(o)
	must.Succeed(t, err)
	must.Succeed(t, id.Update(func(f *Record) { f.Boot, f.Encrypted = 7, true }))
	return o, id, sealer
}

// eachDamage calls check with each bit of a file flipped, and with each of its prefixes.
func eachDamage(t *testing.T, path string, check func(text []byte)) {
	text, err := os.ReadFile(path)
	must.Succeed(t, err)
	try := func(text []byte) {
		must.Succeed(t, os.WriteFile(path, text, 0o600))
		check(text)
	}
	for i := range text {
		try(text[:i])
		for bit := range 8 {
			text[i] ^= 1 << bit
			try(text)
			text[i] ^= 1 << bit
		}
	}
}

func TestDamageToTheIdentityIsNoticed(t *testing.T) {
	o, id, _ := usedDir(t)
	path := filepath.Join(o.Dir, identityFile)
	text, err := os.ReadFile(path)
	must.Succeed(t, err)
	var older Record
	if must.Succeed(t, json.Unmarshal(text, &older)); !reflect.DeepEqual(older, id.Read()) {
		t.Errorf("an older release reads %+v", older)
	}
	eachDamage(t, path, func(text []byte) {
		if _, err := LoadIdentity(o); storage.AsDamage(err) == nil {
			t.Fatalf("got %v for\n%s", err, text)
		}
	})
	must.Succeed(t, os.WriteFile(path, withChecksum([]byte(`{"node":"a","region":"eu","newer":1`)), 0o600))
	_, err = LoadIdentity(o)
	must.Succeed(t, err)
}

func TestDamageToTheKeyFileIsNoticedOrHarmless(t *testing.T) {
	o, _, want := usedDir(t)
	eachDamage(t, filepath.Join(o.Dir, encryptionFile), func(text []byte) {
		got, err := LoadSealer(o)
		if storage.AsDamage(err) == nil && (err != nil || !reflect.DeepEqual(got.Derive("x"), want.Derive("x"))) {
			t.Fatalf("got %v for\n%s", err, text)
		}
	})
}

func TestReplaceCanBeRepeated(t *testing.T) {
	for failAt, done := 0, false; !done; failAt++ {
		o, old, _ := usedDir(t)
		log := memfs.New()
		o.LogFS = log
		for _, name := range []string{"log/identity", "log/0000000001.log", "log/notes.txt"} {
			_, err := log.Create(name)
			must.Succeed(t, err)
		}
		must.Succeed(t, os.MkdirAll(filepath.Join(o.Dir, "state/lost+found"), 0o700))
		must.Succeed(t, os.WriteFile(filepath.Join(o.Dir, "state/000001.sst"), nil, 0o600))
		r, err := LoadRepairs(o)
		must.Succeed(t, err)
		admit := func(r *Repair) { r.Phase = Replacing }
		must.Succeed(t, r.Update(func(r *Repair) { r.Begin(old.Read()) }))
		must.Succeed(t, r.Admit(o, r.Read().Disk))
		steps := 0
		log.Intercept(func(memfs.Op) error {
			if steps++; steps > failAt {
				return errors.New("crash")
			}
			return nil
		})
		done = r.Replace(o) == nil
		log.Intercept(nil)
		must.Succeed(t, r.Update(admit)) // as if even the last step had been lost
		must.Succeed(t, r.Replace(o))

		kept, err := ReadRecord(filepath.Join(o.Dir, DamagedDir))
		must.Succeed(t, err)
		now, err := ReadRecord(o.Dir)
		must.Succeed(t, err)
		moved, _ := wal.Files(log, "log/damaged")
		left, _ := log.List("log")
		if kept.Store != old.Read().Store || now.Store == kept.Store || now.Store != r.Read().Disk.Store || len(moved) != 2 || len(left) != 1 ||
			missing(filepath.Join(o.Dir, "state/damaged/000001.sst")) || missing(filepath.Join(o.Dir, "state/lost+found")) {
			t.Fatalf("after a crash at step %d: kept %+v and %v, left %+v and %v", failAt, kept, moved, now, left)
		}
	}
}

func TestFindingsAreBounded(t *testing.T) {
	var r Repair
	for i := range 2 * maxFindings {
		f := finding.Finding{File: "a", State: finding.Repairing, Detail: string(rune('A' + i))}
		r.Add(f)
		r.Add(f)
		r.Finish()
	}
	if len(r.Findings) != maxFindings || r.Findings[0].Detail != string(rune('A'+maxFindings)) {
		t.Errorf("got %+v", r.Findings)
	}
}

func missing(path string) bool {
	found, _ := exists(path)
	return !found
}
