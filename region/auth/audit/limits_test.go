package audit_test

import (
	"bytes"
	"encoding/json"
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

func refusal(principal, key string) audit.Event {
	e := event("GetItem")
	e.Time, e.Principal, e.AccessKey, e.Outcome = time.Now().UTC(), principal, key, "UnrecognizedClientException"
	return e
}

// tally returns the number of lines, and of the requests that they stand for, by access key.
func tally(t *testing.T, name string) (lines int, requests map[string]int64) {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	requests = map[string]int64{}
	for line := range bytes.Lines(text) {
		var e audit.Event
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatal(err)
		}
		lines++
		requests[e.AccessKey] += max(e.Count, 1)
	}
	return lines, requests
}

func TestRepeatedFailuresAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := filepath.Join(t.TempDir(), "audit.json")
		l, err := audit.Open(name, nil)
		if err != nil {
			t.Fatal(err)
		}
		expect := func(wantLines int, want string) {
			t.Helper()
			if lines, requests := tally(t, name); lines != wantLines || fmt.Sprint(requests) != want {
				t.Errorf("%d lines for %v, want %d for %s", lines, requests, wantLines, want)
			}
		}
		for i := range 500 {
			e := refusal("", "revoked")
			e.Request = fmt.Sprint(i)
			l.Write(e)
			l.Write(event("DescribeTable"))
			time.Sleep(time.Millisecond)
		}
		l.Write(refusal("", "other"))
		expect(511, "map[:500 other:1 revoked:10]")
		time.Sleep(time.Minute)
		expect(512, "map[:500 other:1 revoked:500]")
		for range 15 {
			l.Write(refusal("", "revoked"))
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		expect(523, "map[:500 other:1 revoked:515]")
	})
}

func TestVariedFailuresHideNoCallerWithASignature(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := filepath.Join(t.TempDir(), "audit.json")
		l := open(t, name, nil)
		for i := range 5000 {
			l.Write(refusal("", fmt.Sprint("key", i)))
		}
		l.Write(refusal("", "key0"))
		l.Write(refusal("arn:aws:iam::000000000000:user/anna", "anna"))
		time.Sleep(2 * time.Minute)
		if lines, requests := tally(t, name); lines != 103 || requests[""] != 4900 || requests["key0"] != 2 || requests["anna"] != 1 {
			t.Errorf("%d lines; %d requests counted together, %d of key0, %d of anna", lines, requests[""], requests["key0"], requests["anna"])
		}
	})
}

func TestVariedFailuresKeepTheirCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := filepath.Join(t.TempDir(), "audit.json")
		l := open(t, name, nil)
		for i := range 1500 {
			l.Write(refusal("busy", fmt.Sprint("key", i)))
		}
		l.Write(refusal("anna", "anna"))
		for i := range 5000 {
			l.Write(refusal(fmt.Sprint("session", i), ""))
		}
		time.Sleep(2 * time.Minute)
		text, err := os.ReadFile(name)
		if lines, requests := tally(t, name); err != nil || lines != 2001 || requests[""] != 5501 ||
			!bytes.Contains(text, []byte(`"principal":"anna","source":"*","operation":"*","outcome":"UnrecognizedClientException","count":1}`)) {
			t.Errorf("%d lines, which count %d requests: %v", lines, requests[""], err)
		}
	})
}

func TestSizeLimit(t *testing.T) {
	const limit, events = 4000, 100
	for _, how := range []string{"plain", "link", "moved", "truncated"} {
		t.Run(how, func(t *testing.T) {
			dir := t.TempDir()
			file, name := filepath.Join(dir, "audit.json"), filepath.Join(dir, "audit.json")
			var err error
			if how == "link" {
				name = filepath.Join(dir, "link")
				err = os.Symlink(file, name)
			}
			l := open(t, name, nil)
			l.LimitSize(limit)
			var all []string
			for i := range events {
				all = append(all, fmt.Sprint("Op", i))
				l.Write(event(all[i]))
				if i == 5 && how == "moved" {
					err = os.Rename(file, file+".1")
				} else if i == 5 && how == "truncated" {
					err = os.Truncate(file, 0)
				}
			}
			if err != nil {
				t.Fatal(err)
			}
			var size int64
			for _, f := range []string{file, file + audit.OldSuffix, file + audit.ChangesSuffix} {
				info, err := os.Stat(f)
				if err != nil {
					t.Fatal(err)
				}
				size += info.Size()
			}
			kept := operations(t, file+audit.OldSuffix) + " " + operations(t, name)
			if size > limit || size < limit/2 || !strings.HasSuffix(strings.Join(all, " "), " "+kept) || l.Lost() > 0 {
				t.Errorf("%d bytes have %s", size, kept)
			}
		})
	}
}

func TestFailedRotationLosesNothing(t *testing.T) {
	name := filepath.Join(t.TempDir(), "audit.json")
	if err := os.Mkdir(name+audit.OldSuffix, 0o700); err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	l := open(t, name, slog.New(slog.NewTextHandler(&log, nil)))
	l.LimitSize(1000)
	for range 20 {
		l.Write(event("CreateTable"))
	}
	if lines, _ := tally(t, name); lines != 20 || strings.Count(log.String(), "failed to rotate") != 1 {
		t.Errorf("%d lines; the node logs: %s", lines, log.String())
	}
	if err := os.Remove(name + audit.OldSuffix); err != nil {
		t.Fatal(err)
	}
	l.Write(event("DeleteTable"))
	if got := operations(t, name); got != "DeleteTable" {
		t.Errorf("once the rotation is possible, the file has %s", got)
	}
}
