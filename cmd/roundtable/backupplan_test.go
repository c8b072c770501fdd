package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func TestBackupPlanCommands(t *testing.T) {
	d := processtest.New(t, processtest.Options{Loopback: true})
	d.StartAll()
	eu := d.At("eu")
	eu.CreateTable("orders")
	for _, c := range []struct{ args, want string }{
		{"put nightly --account all --every 1d --keep 35d", "nightly 1d 35d 35d 1 all - <nil>"},
		{"put gold --tag tier=gold --tag env=a=b --every 90m --keep 48h --pitr-period 7d", "gold 90m 2d 7d 0 all env=a=b,tier=gold <nil>"},
		{"put nightly --account management --every 12h --keep 7d", "nightly 12h 7d 35d 1 management - <nil>"},
		{"put nightly --account all --every 1d", "specify --every and --keep"},
		{"put nightly --account all --every 1d --keep 1d --pitr-period 36h", "whole days"},
		{"put nightly --account shop --every 1d --keep 1d", "see roundtable account list"},
		{"delete gold", "Its last backups expire in 2d. <nil>"},
		{"list", "TAGS nightly 12h 7d 35d 1 management - <nil>"},
	} {
		out, _, err := runCommand(t, "backup plan "+c.args+" --endpoint "+eu.OperationsURL)
		if got := strings.Join(strings.Fields(fmt.Sprint(out, " ", err)), " "); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.args, got, c.want)
		}
	}
}
