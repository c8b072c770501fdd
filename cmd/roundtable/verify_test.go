package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/service/problem"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

var (
	foundAt     = time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	oldFinding  = finding.Finding{Time: foundAt, Kind: finding.DivergentPeer, State: finding.Repaired, Node: "b", Group: 7, Detail: "outvoted"}
	lastCopyBad = finding.Finding{Time: foundAt, Kind: finding.DamagedFile, State: finding.Blocked, Node: "a", File: "1.sst", Detail: "bad checksum", Remedy: "restore a backup"}
)

func runVerify(t *testing.T, args ...string) (string, error) {
	var out strings.Builder
	cmd := verifyCommand()
	cmd.SilenceUsage = true
	cmd.SetArgs(args)
	cmd.SetOut(&out)
	cmd.SetErr(io.Discard)
	err := cmd.ExecuteContext(t.Context())
	return out.String(), err
}

func TestVerifyReportsEveryOutcome(t *testing.T) {
	t.Setenv("ROUNDTABLE_DATA_DIR", "/data") // as in a node's container
	const counts = "scrubbed 3 of 3 nodes (0.0 MiB), compared 4 of 4 partitions"
	const damage = "\nFinding: damaged file 1.sst on node a (blocked): bad checksum\n  restore a backup\n"
	for name, c := range map[string]struct {
		edit        func(*admin.VerifyProgress)
		refusal     int
		restarts    bool
		flag        string
		output, err string
	}{
		"intact":    {output: counts + ": no findings\n"},
		"json":      {flag: "--json", output: "{\n  \"ok\": true,\n  \"complete\": true,\n  \"nodes\": 3,"},
		"finding":   {edit: func(p *admin.VerifyProgress) { p.Findings = []finding.Finding{lastCopyBad} }, output: counts + damage, err: "found damage"},
		"unchecked": {edit: func(p *admin.VerifyProgress) { p.Unchecked = []string{"node c"} }, output: counts + "\nNot checked: node c\n", err: "could not check"},
		"short":     {edit: func(p *admin.VerifyProgress) { p.GroupsCompared-- }, flag: "--json", output: "{\n  \"ok\": false,\n  \"complete\": false", err: "could not check"},
		"restart":   {restarts: true, output: counts + damage + "Not checked: the rest: lost the connection to node a", err: "found damage"},
		"waiting":   {restarts: true, refusal: http.StatusServiceUnavailable, output: "scrubbed 0 of 0 nodes (0.0 MiB)" + damage + "Not checked: everything: no", err: "found damage"},
		"refused":   {refusal: http.StatusBadRequest, err: "no"},
		"resumed":   {flag: "--resume=" + runName(time.Now().Add(-maxRunAge/2)), output: counts},
		"old run":   {flag: "--resume=" + runName(time.Now().Add(-2*maxRunAge)), err: "--resume"},
		"no run":    {flag: "--resume=yes", err: "--resume"},
		"both":      {flag: "--data-dir=/data", err: "--data-dir checks all files"},
	} {
		var called atomic.Bool
		mux := http.NewServeMux()
		mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
			findings := []finding.Finding{oldFinding}
			if c.restarts && called.Load() {
				findings = append(findings, lastCopyBad)
			}
			_ = json.NewEncoder(w).Encode(regionstatus.Status{Region: "eu", Node: "a", Nodes: []status.Node{{Integrity: status.Integrity{Findings: findings}}}})
		})
		mux.HandleFunc("POST /verify/orders", func(w http.ResponseWriter, r *http.Request) {
			if run, ok := strings.CutPrefix(c.flag, "--resume="); ok && r.FormValue("run") != run {
				t.Errorf("%s: requested %s", name, r.URL)
			}
			if called.Store(true); c.refusal != 0 {
				http.Error(w, "no", c.refusal)
				return
			}
			p := admin.VerifyProgress{Verification: integrity.Verification{Nodes: 3, NodesScrubbed: 3, Groups: 4, GroupsCompared: 4}, Done: !c.restarts}
			if c.edit != nil {
				c.edit(&p)
			}
			_ = json.NewEncoder(w).Encode(p)
		})
		port := httptest.NewServer(mux)
		out, err := runVerify(t, strings.Fields("orders --endpoint "+port.URL+" "+c.flag)...)
		port.Close()
		if !strings.HasPrefix(out, c.output) || (err == nil) != (c.err == "") || !strings.HasPrefix(fmt.Sprint(err), c.err) {
			t.Errorf("%s: printed %q with error %v; want %q and %q", name, out, err, c.output, c.err)
		}
	}
}

func TestVerifyFindsDamageOnItsOwnNode(t *testing.T) {
	ctx, nodes := startTestRegion(t, 3)
	n := nodes[0]
	expect := func(ok bool, want string, args ...string) {
		t.Helper()
		if out, err := runVerify(t, args...); (err == nil) != ok || !strings.Contains(fmt.Sprint(out, err), want) {
			t.Fatalf("verify %s: %s%v; want %q", args, out, err, want)
		}
	}
	expect(false, "table absent not found", "absent", "--endpoint", n.Operations)
	expect(true, "scrubbed 3 of 3 nodes", "--endpoint", n.Operations)
	expect(false, "Not checked: "+n.Dir, "--data-dir", n.Dir)

	// A clean stop leaves an SSTable.
	if err := n.Process().Terminate(ctx); err != nil {
		t.Fatal(err)
	}
	expect(true, "no findings", "--data-dir", n.Dir)
	tables, _ := filepath.Glob(filepath.Join(n.Dir, "state", "*.sst"))
	if len(tables) == 0 {
		t.Fatal("the node has no SSTable")
	}
	flip := func() {
		t.Helper()
		f, err := os.OpenFile(tables[0], os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		b := make([]byte, 1)
		_, read := f.ReadAt(b, 0) // some other changes of a compressed block decode to the same bytes
		_, written := f.WriteAt([]byte{^b[0]}, 0)
		if err := errors.Join(read, written, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	flip()
	expect(false, filepath.Base(tables[0]), "--data-dir", n.Dir)
	flip()
	if err := n.Restart(ctx); err != nil {
		t.Fatal(err)
	}
	flip()
	expect(false, "Finding: damaged file", "--endpoint", n.Operations)
}

func TestStatusShowsIntegrity(t *testing.T) {
	s := regionstatus.Status{
		Problems: []problem.Problem{{
			Code: "repair_blocked", Severity: "critical", Message: "damaged file 1.sst on node a (blocked)", Detail: "bad checksum", Remedy: "restore a backup.",
		}},
		Nodes: []status.Node{
			{ID: "a", Reachable: true, Integrity: status.Integrity{Findings: []finding.Finding{oldFinding, lastCopyBad}}},
			{ID: "b", Reachable: true, Disk: status.Disk{Slow: true, SyncMillis: 1200}},
		},
		StrongClusters: []status.Cluster{{Nodes: []status.Node{{ID: "a@eu", Integrity: status.Integrity{
			Scrub:      status.Check{IntervalSeconds: 60, Running: true, Done: 1, Total: 4},
			Comparison: status.Check{IntervalSeconds: 60, Completed: foundAt, Due: time.Unix(1, 0), Incomplete: "g7 has no leader"},
		}}}}},
	}
	const blocked = "CRITICAL: damaged file 1.sst on node a (blocked): bad checksum [repair_blocked]\n Remedy: restore a backup."
	for waiting, lines := range map[string][]string{
		"for a quorum": {blocked},
		"": {
			blocked,
			"\na never, not scheduled never, not scheduled 1 blocked, 1 repaired\n",
			"\nb not reported not reported not reported\n",
			"\na@eu never, running 25% 2026-01-02T03:00:00Z, overdue none\n",
			"up, slow disk",
			"Latest repair, found at 2026-01-02T03:00:00Z: divergent peer of partition g7 on node b",
		},
	} {
		var out strings.Builder
		s.Waiting = waiting
		if err := new(statusFilter).show(&out, s); err != nil {
			t.Fatal(err)
		}
		for _, want := range lines {
			if !strings.Contains(regexp.MustCompile(` +`).ReplaceAllString(out.String(), " "), want) {
				t.Errorf("%q is missing from:\n%s", want, &out)
			}
		}
	}
}

func TestProgressOfAScrub(t *testing.T) {
	for want, got := range map[string]string{
		"never, will resume at 25%":                             checkState(status.Check{IntervalSeconds: 60, Began: foundAt, Done: 1, Total: 4}, time.Time{}),
		"never, running, counted 2 of 5 peers":                  checkState(status.Check{Running: true, Done: 4, Total: 4, Peers: 5, PeersCounted: 2}, time.Time{}),
		"scrubbed 0 of 3 nodes (1.0 MiB, counted 2 of 5 peers)": verified(integrity.Verification{Nodes: 3, BytesScrubbed: 1 << 20, Peers: 5, PeersCounted: 2}),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
