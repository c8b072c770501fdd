package audit_test

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/audit"
)

func event(operation string) audit.Event {
	return audit.Event{Time: time.Unix(1798135200, 0).UTC(), Region: "eu-1", Node: "a", Source: "10.1.2.3", Operation: operation, Request: "R", Outcome: "success"}
}

func open(t *testing.T, name string, log *slog.Logger) *audit.Log {
	t.Helper()
	l, err := audit.Open(name, log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

// operations are those of a file's events.
func operations(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for line := range strings.Lines(string(text)) {
		var e audit.Event
		if json.Unmarshal([]byte(line), &e) != nil {
			e.Operation = "?"
		}
		all = append(all, e.Operation)
	}
	return strings.Join(all, " ")
}

// Rotate the log as logrotate does: move the file, and then reopen the log.
func TestRotation(t *testing.T) {
	name := filepath.Join(t.TempDir(), "audit.json")
	l := open(t, name, slog.New(slog.DiscardHandler))
	l.Write(event("CreateTable"))
	if err := os.Rename(name, name+".1"); err != nil {
		t.Fatal(err)
	}
	l.Write(event("UpdateTable"))
	if err := l.Reopen(); err != nil {
		t.Fatal(err)
	}
	l.Write(event("DeleteTable"))
	if before, after := operations(t, name+".1"), operations(t, name); before != "CreateTable UpdateTable" || after != "DeleteTable" {
		t.Errorf("%s; %s", before, after)
	}
	if info, err := os.Stat(name); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
}

// A torn line, as after a full disk, does not damage the next one.
func TestTornLine(t *testing.T) {
	name := filepath.Join(t.TempDir(), "audit.json")
	if err := os.WriteFile(name, []byte(`{"time": "20`), 0o600); err != nil {
		t.Fatal(err)
	}
	open(t, name, slog.New(slog.DiscardHandler)).Write(event("CreateTable"))
	if got := operations(t, name); got != "? CreateTable" {
		t.Error(got)
	}
}

// Events that cannot be written are counted, and the failure is logged once.
func TestLostEvents(t *testing.T) {
	if _, err := os.Stat("/dev/full"); err != nil {
		t.Skip(err)
	}
	var told bytes.Buffer
	l := open(t, "/dev/full", slog.New(slog.NewTextHandler(&told, nil)))
	l.Write(event("CreateTable"))
	l.Write(event("DeleteTable"))
	if l.Lost() != 2 || strings.Count(told.String(), "events are lost") != 1 {
		t.Errorf("%d lost: %s", l.Lost(), told.String())
	}
}

func TestNoSuchPlace(t *testing.T) {
	if _, err := audit.Open(filepath.Join(t.TempDir(), "none", "audit.json"), nil); err == nil {
		t.Error("a log in no directory is open")
	}
}

// A file that cannot be created, as on a full disk, loses events only until it can.
func TestOpenLater(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	name := filepath.Join(dir, audit.DefaultName)
	l := audit.OpenLater(name, slog.New(slog.DiscardHandler))
	l.LimitSize(1 << 20)
	l.Write(audit.Event{Operation: "CreateTable", Outcome: "success"})
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	l.Write(audit.Event{Operation: "DeleteTable", Outcome: "success"})
	for _, file := range []string{name, name + audit.ChangesSuffix} {
		if text, err := os.ReadFile(file); err != nil || !strings.Contains(string(text), "DeleteTable") {
			t.Errorf("%s: %s, %v", file, text, err)
		}
	}
	if lost, err := l.Lost(), l.Close(); lost != 1 || err != nil {
		t.Errorf("lost %d events: %v", lost, err)
	}
}
