package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// backupFolder is an object store with encrypted backups, and a node's configuration for it.
type backupFolder struct {
	t                    *testing.T
	dir, config, keyFile string
}

func newBackupFolder(t *testing.T, key seal.Key, regions ...string) *backupFolder {
	dir := t.TempDir()
	f := &backupFolder{t, filepath.Join(dir, "store"), filepath.Join(dir, "node.yaml"), filepath.Join(dir, "key")}
	f.check(os.Mkdir(f.dir, 0o700))
	f.check(os.WriteFile(f.config, fmt.Appendf(nil, "node-id: a\nregion: new\nobject-store: file://%s\nencryption-key-file: %s\n", f.dir, f.keyFile), 0o600))
	f.setKeys(key)
	stores, err := objstore.Open(objstore.Config{URL: "file://" + f.dir})
	f.check(err)
	defer stores.Close()
	for _, region := range regions {
		f.addBackup(archive.New(archive.Config{Store: stores.Archive(), Keys: []seal.Key{key}}), region)
	}
	return f
}

func (f *backupFolder) addBackup(a *archive.Archive, region string) {
	ctx, dir := f.t.Context(), archive.Dir{Region: region, RegionID: "id-" + region, TableID: "t1", Name: "backup-1"}
	table := schema.Table{Name: "Orders", Partition: schema.KeyAttribute{Name: "pk", Kind: item.S}}
	it := item.NewItem(item.Attribute{Name: "pk", Value: item.String("a")})
	key, err := table.EncodeKey(it)
	f.check(err)
	chain, err := a.AppendItems(ctx, dir, "s", archive.Chain{}, []archive.Record{{Key: key, Item: item.Encode(it)}})
	f.check(err)
	snapshot, err := a.FinishSnapshot(ctx, dir, archive.Snapshot{ID: "s", Start: 1000, End: 1000}, []archive.Part{{Items: chain}})
	f.check(err)
	f.check(a.WriteManifest(ctx, &archive.Manifest{
		Dir: dir, Earliest: 1000, Resolved: 1000, Backup: &archive.Backup{ID: "1", Name: "nightly", Type: "USER", Time: 1000},
		Schemas: []archive.Schema{{Table: table}}, Snapshots: []archive.Snapshot{snapshot},
	}))
}

func (f *backupFolder) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *backupFolder) setKeys(keys ...seal.Key) {
	var text []byte
	for _, key := range keys {
		text = fmt.Appendf(text, "%x\n", key[:])
	}
	f.check(os.WriteFile(f.keyFile, text, 0o600))
}

func (f *backupFolder) expect(args string, ok bool, want ...string) string {
	f.t.Helper()
	return expectBackupCommand(f.t, args+" --config "+f.config, ok, want...)
}

// expectBackupCommand checks a command's outcome and what it prints, and returns its standard output.
func expectBackupCommand(t *testing.T, args string, ok bool, want ...string) string {
	t.Helper()
	var out, progress bytes.Buffer
	cmd := root(make(chan os.Signal, 1))
	cmd.SetOut(&out)
	cmd.SetErr(&progress)
	err := execute(t.Context(), cmd, append([]string{"roundtable", "backup"}, strings.Fields(args)...))
	printed := strings.Join(strings.Fields(fmt.Sprint(&out, &progress, err)), " ")
	for _, text := range want {
		if (err == nil) != ok || !strings.Contains(printed, text) {
			t.Errorf("backup %s: want success %v and %q, got:\n%s", args, ok, text, printed)
		}
	}
	return out.String()
}

func TestBackupListAndVerify(t *testing.T) {
	f := newBackupFolder(t, seal.Key{1}, "eu", "us")
	f.expect("list", true, "Region eu, ID id-eu", "Region us", "Orders USER nightly 1970-01-01T00:00:01.000Z")
	f.expect("verify", true, "1 yes ok")
	f.expect("list --table Other", true, "No backups")
	f.expect("verify --source-region ap", false, "nothing to verify")
	f.expect("lsit", false, "unknown")

	chunks, err := filepath.Glob(filepath.Join(f.dir, objstore.ArchivePrefix, "data/*/*/*/*/snapshots/s/"+strings.Repeat("?", 20)))
	f.check(err)
	f.check(os.Remove(chunks[0]))
	f.check(os.Truncate(chunks[1], 40))
	f.expect("verify", false, "2 of 2", filepath.Base(chunks[0])+" is missing", filepath.Base(chunks[1])+" is damaged")
	var rows []archiveRow
	f.check(json.Unmarshal([]byte(f.expect("verify --json --source-region us", false, "1 of 1")), &rows))
	if len(rows) != 1 || len(rows[0].Problems) != 1 || rows[0].ARN != "arn:aws:dynamodb:us:000000000000:table/Orders/backup/1" {
		t.Errorf("got %+v", rows)
	}

	f.setKeys(seal.Key{2})
	f.expect("list --table Orders", false, "unreadable", "encrypted with key "+seal.Key{1}.ID())
}

func TestBackupSettings(t *testing.T) {
	f := newBackupFolder(t, seal.Key{1}, "eu")
	expectBackupCommand(t, "list", false, "specify --object-store")
	t.Setenv("ROUNDTABLE_OBJECT_STORE", "file://"+f.dir)
	expectBackupCommand(t, "list --encryption-key-file "+f.keyFile, true, "nightly")
	f.check(os.WriteFile(f.config, []byte("encryption-keyfile: x\n"), 0o600))
	f.expect("list", false, `no setting "encryption-keyfile"`)
}

func TestBackupKeyRotation(t *testing.T) {
	old, next := seal.Key{1}, seal.Key{2}
	f := newBackupFolder(t, old, "eu", "us")
	f.expect("keys retire "+old.ID()+" --source-region eu", false, "is the newest key")
	f.setKeys(next)
	f.expect("keys rewrap", false, "keep the older keys")
	f.setKeys(next, old)
	f.expect("keys", false, "keep the older keys")
	f.expect("keys retire "+old.ID()+" --source-region eu", false, "rewrap first")
	f.expect("keys rewrap", true, "rewrapped: 2")
	f.setKeys(next)
	f.expect("keys", true, "yes")
	f.expect("keys retire "+old.ID(), false, "regions eu, us")
	f.expect("keys retire "+old.ID()+" --source-region eu", true, "no longer opens the backups of eu")
	f.expect("keys retire 00000000", false, "opens no backups")
	f.expect("verify", true, "ok")
	f.setKeys(old)
	f.expect("verify --source-region eu", false, next.ID())
	f.expect("verify --source-region us", true, "ok")
}

func TestBackupRestoreReport(t *testing.T) {
	pending, starts := regionrestore.Status{State: regionrestore.Pending}, 0
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case regionrestore.PlanPath:
			_ = cli.PrintJSON(w, regionrestore.Plan{Time: archiveTime(2000), Tables: []regionrestore.Table{
				{Name: "Good", Status: pending, Source: regionrestore.Source{Settings: "good"}}, {Name: "Bad", Status: pending},
			}})
		case regionrestore.StartPath:
			if starts++; r.URL.Query().Get("settings") != "good" {
				http.Error(w, "archive object x is missing", http.StatusBadRequest)
				return
			}
			_ = cli.PrintJSON(w, regionrestore.Status{State: regionrestore.Restoring, Fraction: 0.5})
		default:
			_ = cli.PrintJSON(w, regionrestore.Status{State: regionrestore.Restored, Time: archiveTime(1000), Items: 7})
		}
	}))
	defer node.Close()
	restore := "restore --endpoint " + node.URL
	expectBackupCommand(t, restore+" --time yesterday", false, "time zone")
	if expectBackupCommand(t, restore+" --dry-run", true, "Good PENDING"); starts > 0 {
		t.Error("a dry run started a restore")
	}
	expectBackupCommand(t, restore, false, "Good: restoring, 50%", "Good RESTORED - 1970-01-01T00:00:01.000Z 7",
		"Bad FAILED - - - archive object x is missing", "other times: Good", "1 of 2 tables cannot be restored")
}

func TestBackupRestoreOfARestoredTable(t *testing.T) {
	p := &regionrestore.Plan{Tables: []regionrestore.Table{{Name: "Orders", Status: regionrestore.Status{State: regionrestore.Pending, Earlier: true, Items: 777}}}}
	var out strings.Builder
	count, progress := countToRestore(p), restoreProgress(&out, p)
	for _, state := range []regionrestore.State{regionrestore.Restoring, regionrestore.Restored} {
		p.Tables[0].State = state
		progress()
	}
	err := showRestore(&out, p)
	if text := out.String(); err != nil || count != 0 || !strings.Contains(text, "restored earlier") || strings.Contains(text, "restoring") || strings.Contains(text, "777") {
		t.Errorf("%d to restore, %v:\n%s", count, err, text)
	}
}

func TestBackupRestoreFailsUnlessItGivesWhatWasAsked(t *testing.T) {
	older := regionrestore.Table{Name: "Older", Status: regionrestore.Status{State: regionrestore.Pending, Time: archiveTime(1000)}}
	absent := regionrestore.Table{Name: "Absent", Status: regionrestore.Status{State: regionrestore.Skipped}, Absent: true}
	plan, starts := regionrestore.Plan{Tables: []regionrestore.Table{older, absent}}, 0
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/healthz":
		case regionrestore.PlanPath:
			_ = cli.PrintJSON(w, plan)
		case regionrestore.ResourcesPath:
			_ = cli.PrintJSON(w, []regionrestore.Resource{{Table: "Older", Kind: "trigger", Name: "ship", State: regionrestore.Failed, Note: "no stream"}})
		default:
			starts++
			_ = cli.PrintJSON(w, regionrestore.Status{State: regionrestore.Restored, Time: older.Time})
		}
	}))
	defer node.Close()
	restore := "restore --endpoint " + node.URL
	later := restore + " --time 1970-01-01T00:00:02Z"
	expectBackupCommand(t, later, false, "nothing was changed: 1 of 2", "Older: its items are of 1970-01-01T00:00:01.000Z")
	expectBackupCommand(t, later+" --dry-run", false, "--accept-inexact")
	expectBackupCommand(t, restore+" --table Older,Absent", false, "Absent did not exist")
	if expectBackupCommand(t, restore+" --archive pitr-1", false, "too old"); starts > 0 {
		t.Error("a refused restore was started")
	}
	expectBackupCommand(t, later+" --accept-inexact", true, "Older RESTORED")
	expectBackupCommand(t, restore+" --time 1970-01-01T00:00:01Z", true, "Older RESTORED")
	plan.Resources = []regionrestore.Resource{{State: regionrestore.Pending}}
	expectBackupCommand(t, restore, false, "Older trigger ship FAILED no stream", "--skip-resources")
	plan.Tables = plan.Tables[1:]
	expectBackupCommand(t, later+" --accept-inexact", false, "no table can be restored")
	expectBackupCommand(t, restore, false, "all tables had been deleted")
}

func TestBackupVerifyNeedsSomethingToRestore(t *testing.T) {
	f := newBackupFolder(t, seal.Key{1}, "eu")
	stores, err := objstore.Open(objstore.Config{URL: "file://" + f.dir})
	f.check(err)
	defer stores.Close()
	f.check(archive.New(archive.Config{Store: stores.Archive(), Keys: []seal.Key{{1}}}).WriteManifest(t.Context(), &archive.Manifest{
		Dir: archive.Dir{Region: "us", RegionID: "1", TableID: "t", Name: "pitr-1"}, Schemas: []archive.Schema{{}},
	}))
	f.expect("list", true, "pitr-1 no snapshot yet")
	f.expect("verify --source-region us", false, "nothing that can be restored")
	f.check(objstore.PutBytes(t.Context(), stores.Archive(), "resources/eu/id-eu/tables", []byte("x")))
	f.expect("verify", false, "tables is damaged")
}

func TestBackupVerifyAcceptsUnencryptedOnlyOnRequest(t *testing.T) {
	f := newBackupFolder(t, seal.Key{1})
	stores, err := objstore.Open(objstore.Config{URL: "file://" + f.dir})
	f.check(err)
	defer stores.Close()
	f.addBackup(archive.New(archive.Config{Store: stores.Archive()}), "eu")
	f.expect("verify", false, "--accept-unencrypted-backups")
	f.expect("verify --accept-unencrypted-backups", true, "Orders")
}

func TestBackupVerifyNoticesALostArchive(t *testing.T) {
	f := newBackupFolder(t, seal.Key{1}, "eu")
	stores, err := objstore.Open(objstore.Config{URL: "file://" + f.dir})
	f.check(err)
	defer stores.Close()
	a, dir := archive.New(archive.Config{Store: stores.Archive(), Keys: []seal.Key{{1}}}), archive.Dir{Region: "us", RegionID: "id-us", TableID: "t2", Name: "pitr-2"}
	f.check(a.WriteResources(t.Context(), dir, &archive.Resources{Tables: map[string]archive.TableResources{
		"t2": {Name: "Lost", PITR: true, Archive: dir.Name, ArchiveSince: 1000},
		"t3": {Name: "New", PITR: true, Archive: "pitr-3", ArchiveSince: time.Now().Add(time.Hour).UnixMilli()},
	}}))
	for _, command := range []string{"verify", "verify --table Lost", "verify --source-region us"} {
		f.expect(command, false, "table Lost has PITR, but the store has no manifest")
	}
	f.expect("verify --table Orders", true, "ok")
	f.expect("verify --source-region eu", true, "ok")
	for name, ok := range map[string]bool{"pitr-1": false, "pitr-2": true, "pitr-4": true} {
		dir.Name = name
		f.check(a.WriteManifest(t.Context(), &archive.Manifest{Dir: dir, Resolved: 1, Schemas: []archive.Schema{{}}}))
		f.expect("verify", ok, "Orders")
		f.check(a.Delete(t.Context(), dir))
	}
}
