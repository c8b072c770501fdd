package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/objstore/objstoretest"
)

// outage is a store and a way to break it.
type outage struct {
	nodes      int
	flags      []string
	begin, end func()
	// symptom matches the error in the status.
	symptom string
}

var outages = map[string]func(*testing.T) outage{
	"down": func(t *testing.T) outage {
		s := newS3Server(t)
		return outage{3, s.flags("any"), s.stop, func() { s.start(t) }, "connection refused"}
	},
	"hung": func(t *testing.T) outage {
		s, resumed := newS3Server(t), make(chan struct{})
		hang := func(ctx context.Context, _ objstore.Op, _ string) error {
			select {
			case <-resumed:
			case <-ctx.Done():
			}
			return ctx.Err()
		}
		flags := append(s.flags("any"), "--object-store-timeout", "2s")
		return outage{1, flags, func() { s.store.SetFault(hang) }, func() { close(resumed) }, "did not respond"}
	},
	"full": func(t *testing.T) outage {
		s := newS3Server(t)
		refuse := func(_ context.Context, op objstore.Op, _ string) error {
			if op == objstore.OpPut {
				return syscall.ENOSPC
			}
			return nil
		}
		return outage{1, s.flags("any"), func() { s.store.SetFault(refuse) }, func() { s.store.SetFault(nil) }, "StorageFull"}
	},
	"full folder": func(t *testing.T) outage {
		disk, err := fault.NewDisk(t.TempDir(), 16)
		if errors.Is(err, fault.ErrNotPermitted) {
			harness.Missing(t, "%v", err)
		}
		must.Succeed(t, err)
		t.Cleanup(func() { must.Succeed(t, disk.Close()) })
		flags := []string{"--object-store", "file://" + disk.Dir}
		return outage{1, flags, func() { must.Succeed(t, disk.Fill(0)) }, func() { must.Succeed(t, disk.Free()) }, "no space left"}
	},
}

func TestStoreOutage(t *testing.T) {
	t.Parallel()
	// The cases mostly wait for the archive's interval, so they run together whatever -parallel is.
	var wg sync.WaitGroup
	defer wg.Wait()
	for name, prepare := range outages {
		wg.Go(func() { t.Run(name, func(t *testing.T) { testOutage(t, prepare(t)) }) })
	}
}

func testOutage(t *testing.T, o outage) {
	d := harness.Start(t, local.Options{Nodes: o.nodes, Args: o.flags})
	r := d.Regions[0]
	c, items := newClient(t, r), randomItems(20, 100)
	c.create("orders", items)
	c.enablePITR("orders")
	awaitHealthy(t, r)

	o.begin()
	arn, backedUp := c.startBackup("orders"), maps.Clone(items)
	writer := sdk.Client(r) // with an application's ordinary retries
	await(t, "the outage to show", func(ctx context.Context) (bool, error) {
		key := fmt.Sprint("outage-", len(items))
		items[key] = randomItem(key, 100)
		_, err := writer.PutItem(ctx, &dynamodb.PutItemInput{TableName: aws.String("orders"), Item: items[key]})
		must.Succeed(t, err)
		time.Sleep(200 * time.Millisecond)
		err = checkOutageShows(ctx, r, o.symptom)
		return err == nil, err
	})
	c.expect("orders", items)
	checkStatusCommand(t, r.Nodes[0], o.symptom)
	during := quietSecond()
	c.change("orders")

	o.end()
	c.awaitBackup(arn)
	c.startRestore(arn, "from-backup")
	c.expect("from-backup", backedUp)
	c.startRestoreAt("orders", during, "from-outage")
	c.expect("from-outage", items)
	awaitHealthy(t, r)
	for _, p := range d.Processes() {
		if strings.Contains(p.Output(), objstoretest.SecretKey) {
			t.Errorf("%s logged the secret key", p.Name())
		}
	}
}

func checkOutageShows(ctx context.Context, r *local.Region, symptom string) error {
	s, err := r.Status(ctx)
	if err != nil {
		return err
	}
	var explained bool
	for _, h := range s.ObjectStore {
		explained = explained || h.State == objstore.Failing && strings.Contains(h.Error, symptom)
	}
	if !explained || s.Jobs["backup"].Retrying != 1 || len(s.NotReady) > 0 {
		return fmt.Errorf("store %+v, jobs %+v, not ready %v", s.ObjectStore, s.Jobs, s.NotReady)
	}
	page, err := metrics(ctx, r)
	for _, series := range []string{
		`roundtable_object_store_failing 1`,
		`roundtable_object_store_errors_total\{.*\} [1-9].*`,
		`roundtable_jobs_retrying\{kind="backup"\} 1`,
		`roundtable_pitr_lag_seconds\{table="orders"\} [1-9].*`,
	} {
		if err == nil && !regexp.MustCompile("(?m)^"+series+"$").MatchString(page) {
			err = fmt.Errorf("no node reports %s", series)
		}
	}
	return err
}

func checkStatusCommand(t *testing.T, n *local.Node, symptom string) {
	t.Helper()
	await(t, "roundtable status to show the outage", func(ctx context.Context) (bool, error) {
		p := harness.Run(t, "status", "status", "--endpoint", "http://"+n.Operations)
		must.Succeed(t, p.Wait(ctx))
		if strings.Contains(p.Output(), objstoretest.SecretKey) {
			t.Fatal("the status shows the secret key")
		}
		want := `(?s)failing since [^\n]*` + symptom + `.*PITR OF TABLE.*\norders +35 .*\nbackup +1 `
		return regexp.MustCompile(want).MatchString(p.Output()), errors.New(p.Output())
	})
}

func awaitHealthy(t *testing.T, r *local.Region) {
	t.Helper()
	await(t, "a healthy store and archive", func(ctx context.Context) (bool, error) {
		s, err := r.Status(ctx)
		if err != nil {
			return false, err
		}
		healthy := len(s.Jobs) == 0 && len(s.PITR) == 1
		for _, pitr := range s.PITR {
			healthy = healthy && !pitr.Archived.IsZero() && !pitr.Snapshotting && pitr.Error == "" && len(pitr.Gaps) == 0
		}
		for _, h := range s.ObjectStore {
			healthy = healthy && h.State != objstore.Failing
		}
		if !healthy {
			return false, fmt.Errorf("store %+v, PITR %+v, jobs %+v", s.ObjectStore, s.PITR, s.Jobs)
		}
		page, err := metrics(ctx, r)
		return strings.Count(page, "\nroundtable_object_store_failing 0\n") == len(r.Nodes), err
	})
}

// metrics joins the metrics of all nodes.
func metrics(ctx context.Context, r *local.Region) (string, error) {
	var all []byte
	for _, n := range r.Nodes {
		page, err := n.Ask(ctx, "/metrics")
		if err != nil {
			return "", err
		}
		all = append(all, page...)
	}
	return string(all), nil
}
