package gossip

import (
	"bytes"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
)

// Problems that operators must fix are logged, with a rate limit. Nodes that join and leave are not logged.
func TestLogOfGossip(t *testing.T) {
	var out bytes.Buffer
	w := logWriter{slog.New(slog.NewTextHandler(&out, nil)), new(atomic.Int64)}
	for _, line := range []string{
		"[INFO] memberlist: Suspect c#1 has failed, no acks received",
		"[WARN] memberlist: Refuting a suspect message (from: c#1)",
		"[ERR] memberlist: Push/Pull with c#1 failed: dial tcp 10.0.0.1:7001: connect: connection refused",
		"[ERR] memberlist: Decrypt packet failed: No installed keys could decrypt the message from=10.0.0.1:7001",
		"[ERR] memberlist: Decrypt packet failed: No installed keys could decrypt the message from=10.0.0.2:7001",
	} {
		if _, err := w.Write([]byte(line + "\n")); err != nil {
			t.Fatal(err)
		}
	}
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `msg="memberlist: Decrypt packet failed`) || !strings.Contains(got, "10.0.0.1") {
		t.Errorf("the log says\n%s", got)
	}
}
