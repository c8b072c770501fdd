package integration

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// beginLoad creates the loading table "copy", and returns items that fit it.
func beginLoad(t *testing.T, n *processtest.Node, items int) (*catalog.Table, []layout.Record) {
	n.CreateTable("source")
	all := make([]processtest.Item, items)
	for i := range all {
		all[i] = processtest.Item{"pk": processtest.S(fmt.Sprint(i))}
	}
	n.Put("source", all...)
	source := n.Record("source")
	var stored []layout.Record
	for _, p := range source.Partitions {
		page, err := n.Node().Router().Page(t.Context(), source, machine.PageRequest{Lo: p.Lo, Hi: p.Hi, Limit: items, MaxBytes: 1 << 20, WithTombstones: true}, true)
		must.Succeed(t, err)
		stored = append(stored, page.Stored...)
	}
	definition := source.Table
	definition.ID, definition.Name = "", "copy"
	table, err := restore.NewLoader(n.Node()).Create(t.Context(), definition, catalog.Loading{Job: "none"}, 0)
	must.Succeed(t, err)
	return table, stored
}

func loadItems(t *testing.T, w *restore.LoadWriter, items []layout.Record) error {
	for _, s := range items {
		if err := w.Put(t.Context(), s.Key, s.Item); err != nil {
			return err
		}
	}
	return w.Flush(t.Context())
}

func TestLateWriterIsFenced(t *testing.T) {
	const items = 3000
	processtest.Run(t, processtest.Options{Partitions: 5}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		loader := restore.NewLoader(n.Node())
		table, stored := beginLoad(t, n, items)
		w, err := loader.NewWriter(t.Context(), table.ID)
		must.Succeed(t, err)
		defer w.Close()
		must.Succeed(t, loadItems(t, w, append(stored, stored[:10]...)))
		if _, err := n.Client.Scan(t.Context(), &dynamodb.ScanInput{TableName: aws.String("copy")}); err == nil {
			t.Error("a client has read a loading table")
		}
		if err := loader.Verify(t.Context(), table.ID, items+1); !errors.Is(err, restore.ErrIncomplete) {
			t.Errorf("Verify with an item missing: %v", err)
		}
		must.Succeed(t, loader.Verify(t.Context(), table.ID, items))
		must.Succeed(t, loader.Finish(t.Context(), table.ID))
		must.Succeed(t, loader.Abort(t.Context(), table.ID))

		_, err = n.Client.DeleteItem(t.Context(), &dynamodb.DeleteItemInput{TableName: aws.String("copy"), Key: processtest.Item{"pk": processtest.S("0")}})
		must.Succeed(t, err)
		if err := loadItems(t, w, stored); !errors.Is(err, restore.ErrLoadEnded) {
			t.Errorf("write after Finish: %v", err)
		}
		if got := len(n.Scan("copy")); got != items-1 {
			t.Errorf("got %d items, want %d", got, items-1)
		}
	})
}

func TestTableWithoutJobIsDeleted(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		table, _ := beginLoad(t, n, 1)
		d.Await("the orphan's deletion", func() bool { return n.Record("copy") == nil })
		if err := restore.NewLoader(n.Node()).Finish(t.Context(), table.ID); !errors.Is(err, restore.ErrLoadEnded) {
			t.Errorf("Finish of a deleted table: %v", err)
		}
	})
}

func TestFullDiskIsNamed(t *testing.T) {
	var free atomic.Uint64
	free.Store(1 << 40)
	configure := func(c *process.Config) {
		c.Node.FreeSpace = func(string) (engine.Space, error) { return engine.Space{Free: free.Load(), Total: 1 << 40}, nil }
	}
	processtest.Run(t, processtest.Options{Durable: true, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		n.CreateTable("source")
		definition, loader := n.Record("source").Table, restore.NewLoader(n.Node())
		definition.ID, definition.Name = "", "copy"
		free.Store(8 << 20)
		time.Sleep(5 * time.Second)
		table, err := loader.Create(t.Context(), definition, catalog.Loading{Job: "none"}, 0)
		must.Succeed(t, err)
		_, openErr := loader.NewWriter(t.Context(), table.ID)
		for _, err := range []error{openErr, loader.Finish(t.Context(), table.ID)} {
			if err == nil || restore.Permanent(err) || !strings.Contains(err.Error(), "table copy is unavailable, probably because disks are too full") {
				t.Errorf("got %v", err)
			}
		}
		_, err = n.Client.CreateBackup(t.Context(), &dynamodb.CreateBackupInput{TableName: aws.String("source"), BackupName: aws.String("first")})
		if err == nil || !strings.Contains(err.Error(), "the system table") {
			t.Errorf("CreateBackup: %v", err)
		}
		free.Store(1 << 40)
	})
}

func TestWriterSlowsDownWithDebt(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		table, stored := beginLoad(t, n, 1)
		for debt, want := range map[float64]time.Duration{0: 0, 0.96: 230 * time.Millisecond, 1: time.Second} {
			w, err := restore.NewLoader(n.Node()).PacedBy(func(string) float64 { return debt }).NewWriter(t.Context(), table.ID)
			must.Succeed(t, err)
			began := time.Now()
			must.Succeed(t, loadItems(t, w, stored))
			if took := time.Since(began); took < want || took > want+100*time.Millisecond {
				t.Errorf("a write took %v at a debt of %v, want %v", took, debt, want)
			}
			w.Close()
		}
	})
}
