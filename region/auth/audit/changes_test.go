package audit_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/audit"
)

const app = "arn:aws:iam::000000000000:user/app"

func call(principal, operation, outcome string) audit.Event {
	e := event(operation)
	e.Principal, e.Outcome = principal, outcome
	return e
}

func TestRepeatedCallsDisplaceNoOtherChange(t *testing.T) {
	const limit = 64 << 10
	for name, flood := range map[string]func(i int) audit.Event{
		"reads":     func(int) audit.Event { return call(app, "DescribeTable", "success") },
		"strangers": func(i int) audit.Event { return call("", fmt.Sprint("Delete", i), "UnrecognizedClientException") },
		"failures":  func(i int) audit.Event { return call(app, fmt.Sprint("Delete", i), "AccessDeniedException") },
		"roles":     func(int) audit.Event { return call(app, "AssumeRole", "success") },
		"tags":      func(int) audit.Event { return call(app, "TagResource", "success") },
		"paths":     func(i int) audit.Event { return call(app, fmt.Sprint("POST /verify?", i), "success") },
		"sessions": func(i int) audit.Event {
			return call(fmt.Sprint("arn:aws:sts::000000000000:assumed-role/app/", i), "DeleteTable", "success")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				file := filepath.Join(dir, "audit.json")
				l := open(t, file, nil)
				l.LimitSize(limit)
				l.Write(call(app, "DeleteTable", "success"))
				l.Write(call("", "POST /nodes/a/remove", "success"))
				l.Write(call("admin", "DeleteBackup", "InternalServerError"))
				for i := range 600 {
					l.Write(flood(i))
					time.Sleep(time.Second)
				}
				l.Write(call(app, "CreateTable", "success"))
				kept := operations(t, file+audit.ChangesSuffix)
				if !strings.HasPrefix(kept, "DeleteTable POST /nodes/a/remove DeleteBackup ") || !strings.HasSuffix(kept, " CreateTable") {
					t.Errorf("the changes are %s", kept)
				}
				if all := operations(t, file+audit.OldSuffix) + " " + operations(t, file); strings.Contains(all, "DeleteBackup") || !strings.HasSuffix(all, flood(599).Operation+" CreateTable") {
					t.Errorf("the log has %s", all)
				}
				if size := sizeOfFiles(t, dir); size > limit {
					t.Errorf("the files have %d bytes", size)
				}
			})
		})
	}
}

func TestRefusedReadsAreNoChanges(t *testing.T) {
	name := filepath.Join(t.TempDir(), "audit.json")
	l := open(t, name, nil)
	l.LimitSize(1 << 20)
	const reads, writes = "GetItem Query Scan SearchVectors BatchGetItem TransactGetItems", "BatchWriteItem TransactWriteItems DeleteTable"
	for operation := range strings.FieldsSeq(reads + " " + writes) {
		l.Write(call(app, operation, "AccessDeniedException"))
	}
	if all, changes := operations(t, name), operations(t, name+audit.ChangesSuffix); all != reads+" "+writes || changes != writes {
		t.Errorf("the log has %s, and the changes are %s", all, changes)
	}
}

func sizeOfFiles(t *testing.T, dir string) (size int64) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil {
			t.Fatal(err)
		}
		size += info.Size()
	}
	return size
}

func TestChangesAreNotCopiedWithoutALimit(t *testing.T) {
	name := filepath.Join(t.TempDir(), "audit.json")
	open(t, name, nil).Write(event("DeleteTable"))
	if _, err := os.Stat(name + audit.ChangesSuffix); err == nil {
		t.Error("the file of changes exists")
	}
}

func TestFailedCopyLosesNothing(t *testing.T) {
	name := filepath.Join(t.TempDir(), "audit.json")
	if err := os.Mkdir(name+audit.ChangesSuffix, 0o700); err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	l := open(t, name, slog.New(slog.NewTextHandler(&log, nil)))
	l.LimitSize(1 << 20)
	l.Write(event("CreateTable"))
	l.Write(event("DeleteTable"))
	if got := operations(t, name); got != "CreateTable DeleteTable" || strings.Count(log.String(), "failed to copy") != 1 {
		t.Errorf("the log has %s, and the node logs: %s", got, &log)
	}
}

func TestCallersTextIsEscaped(t *testing.T) {
	const operation = "é\u009b2J\u202e"
	name := filepath.Join(t.TempDir(), "audit.json")
	open(t, name, nil).Write(event(operation))
	if text, err := os.ReadFile(name); err != nil || !bytes.Contains(text, []byte(`é\u009b2J\u202e`)) || operations(t, name) != operation {
		t.Errorf("the log has %q: %v", text, err)
	}
}
