package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/service/problem"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

// largeRegion has the tables t000 to t535. Some of the last need attention.
func largeRegion() regionstatus.Status {
	s := regionstatus.Status{Region: "eu"}
	for i := range 536 {
		name := fmt.Sprintf("t%03d", i)
		partition := regionstatus.PartitionStatus{Leader: "a", Items: 4, Retained: status.Retained{StreamBytes: 1}}
		s.Tables = append(s.Tables, regionstatus.TableStatus{Name: name, Status: catalog.Active, Partitions: []regionstatus.PartitionStatus{partition}})
		s.PITR = append(s.PITR, regionstatus.PITRStatus{Table: name, Archived: time.Unix(1, 0)})
		s.Watermarks = append(s.Watermarks, regionstatus.Watermark{Table: name, Source: "us", State: "CURRENT"})
		if i < 50 {
			s.Problems = append(s.Problems, problem.Problem{Code: "hot_key", Severity: "notice", Message: "hot in table " + name, Tables: []string{name}})
		}
	}
	s.Problems = append(s.Problems, problem.Problem{Code: "table_diverged", Severity: "critical", Message: "diverged", Tables: []string{"t500"}})
	s.Tables[530].Partitions[0].Leader = ""
	s.Tables[531].Partitions[0].Behind = 3
	s.Tables[532].Partitions[0].Retained.StreamBytes = 99
	s.PITR[533].Error = "disk full"
	s.Watermarks[534].State = "STALE"
	return s
}

func TestStatusOfManyTables(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(largeRegion()) }))
	defer server.Close()
	t.Setenv("ROUNDTABLE_TABLE", "meant-for-another-command")
	for _, c := range []struct {
		flags        string
		maxLines     int
		want, absent []string
	}{
		{"", 90, []string{
			`BYTES\nt530 .*\nt531 +ACTIVE, indexes 25%.*\nt500 .*\nt000 `, `CONFLICTS\nt500 .*\nt532 `, `STATE\nt533 .*disk full`, `NOTES\nt534 `, "CRITICAL: diverged",
			"Not shown: 45 problems, 516 partitions, 526 retention rows, 526 PITR archives, 526 watermarks. Use --table",
		}, []string{"t535"}},
		{"--table t04* --table t535", 110, []string{"t040", "hot in table t049", `t535 +us`, "CRITICAL: diverged"}, []string{"t530", "t050", "partitions,"}},
		{"--all", 2400, []string{`BYTES\nt530 `, `t535 +ACTIVE`, `t535 +us`, "hot in table t049"}, []string{"Not shown"}},
		{"--json", 1 << 20, []string{`"name": "t535"`, `"table": "t535"`, "hot in table t049"}, nil},
	} {
		out, _, err := runCommand(t, "status --endpoint "+server.URL+" "+c.flags)
		if lines := strings.Count(out, "\n"); err != nil || lines > c.maxLines {
			t.Errorf("status %s: %d lines, %v", c.flags, lines, err)
		}
		for _, want := range c.want {
			if !regexp.MustCompile(want).MatchString(out) {
				t.Errorf("status %s lacks %q:\n%.8000s", c.flags, want, out)
			}
		}
		for _, text := range c.absent {
			if strings.Contains(out, text) {
				t.Errorf("status %s shows %q", c.flags, text)
			}
		}
	}
	for flags, want := range map[string]string{
		"--table t000 --check": "diverged", "--table t000,none": `no table matches --table "none"`, "--table [": "invalid --table", "--table t000 --json": "all tables",
	} {
		if _, _, err := runCommand(t, "status --endpoint "+server.URL+" "+flags); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("status %s: got %v, want %q", flags, err, want)
		}
	}
}
