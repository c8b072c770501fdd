package process_test

import (
	"context"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/status"
)

func enablePITR(t *testing.T, p *process.Process, table string) {
	t.Helper()
	if _, err := service.Use[*archiver.Service](p.Env()).EnablePITR(t.Context(), table, 7); err != nil {
		t.Fatal(err)
	}
}

func TestStatusShowsStoreOutageAtEveryNode(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 3}}, func(t *testing.T, d *processtest.Deployment) {
		eu := d.At("eu")
		await := func(what string, ok func(s status.Status, failingNodes int) bool) {
			t.Helper()
			for _, name := range d.NodesOf("eu") {
				d.Await(what+" at "+name, func() bool {
					s, failingNodes := d.At(name).Status(t.Context()), 0
					for _, h := range s.ObjectStore {
						if h.State == objstore.Failing {
							failingNodes++
						}
					}
					return len(s.PITR) == 1 && s.PITR[0].Table == "orders" && s.PITR[0].Days == 7 && ok(s, failingNodes)
				})
			}
		}
		healthy := func(s status.Status, failingNodes int) bool {
			pitr := s.PITR[0]
			return failingNodes == 0 && len(s.Jobs) == 0 && !pitr.Archived.IsZero() && pitr.Error == "" && pitr.Lag < 30*time.Second && len(pitr.Gaps) == 0
		}
		eu.CreateTable("orders")
		eu.CreateTable("unprotected")
		enablePITR(t, eu.Process, "orders")
		await("a healthy archive", healthy)

		d.Store.SetFault(func(context.Context, objstore.Op, string) error { return syscall.ENOSPC })
		eu.Put("orders", processtest.Item{"pk": processtest.S("a")})
		if _, err := eu.Backups().Create(t.Context(), "orders", "nightly"); err != nil {
			t.Fatal(err)
		}
		await("the outage", func(s status.Status, failingNodes int) bool {
			return failingNodes > 0 && s.PITR[0].Lag > 45*time.Second && s.Jobs["backup"] == status.JobCount{Active: 1, Retrying: 1}
		})

		d.Store.SetFault(nil)
		await("the recovery", healthy)
	})
}

func TestStatusShowsDeletedTableThatWaitsForTheStore(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		eu, table := d.At("eu"), "orders"
		eu.CreateTable(table)
		enablePITR(t, eu.Process, table)
		d.Store.SetFault(func(context.Context, objstore.Op, string) error { return syscall.ENOSPC })
		eu.Put(table, processtest.Item{"pk": processtest.S("a")})
		if _, err := eu.Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: &table}); err != nil {
			t.Fatal(err)
		}
		d.Await("the deleted table in the status", func() bool {
			s := eu.Status(t.Context())
			return len(s.PITR) == 1 && s.PITR[0].Table == "orders$DeletedTableBackup" && s.Jobs["system-backup"].Active == 1
		})
		d.Store.SetFault(nil)
		d.Await("the end of its archive", func() bool { return len(eu.Status(t.Context()).PITR) == 0 })
	})
}

func TestDocumentedAlertsExist(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile("../../" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	rules := read("deploy/prometheus/alerts.yaml")
	pages := read("docs/operate/object-store.md") + read("docs/operate/monitoring.md") + read("docs/troubleshooting.md")
	alerts := regexp.MustCompile(`\bRoundtable[A-Z]\w+`).FindAllString(pages, -1)
	if len(alerts) == 0 {
		t.Fatal("the pages name no alert")
	}
	for _, alert := range alerts {
		if !strings.Contains(rules, "alert: "+alert+"\n") {
			t.Errorf("alerts.yaml has no %s", alert)
		}
	}
}
