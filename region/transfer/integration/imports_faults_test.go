package integration

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

var threeNodes = processtest.Options{Regions: map[string]int{"eu": 3}}

// gate breaks every download at an offset, like a connection that is reset there.
type gate struct {
	offset atomic.Int64
	// chunk, if positive, also breaks a download after that many bytes.
	chunk   atomic.Int64
	refused atomic.Bool
}

func (g *gate) open() { g.closeAt(math.MaxInt64) }

func (g *gate) closeAt(offset int) {
	g.offset.Store(int64(offset))
	g.refused.Store(false)
}

func (g *gate) awaitReader(f *importFixture) {
	f.Await("a download to reach the gate", g.refused.Load)
}

type gatedStore struct {
	objstore.Store
	*gate
}

func (s gatedStore) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	body, err := s.Store.Get(ctx, key, offset, length)
	left := s.offset.Load() - offset
	if chunk := s.chunk.Load(); chunk > 0 {
		left = min(left, chunk)
	}
	return &gatedBody{body, s.gate, left}, err
}

type gatedBody struct {
	io.ReadCloser
	gate *gate
	left int64
}

func (b *gatedBody) Read(p []byte) (int, error) {
	if b.left <= 0 {
		b.gate.refused.Store(true)
		return 0, errors.New("connection reset")
	}
	n, err := b.ReadCloser.Read(p[:min(int64(len(p)), b.left)])
	b.left -= int64(n)
	return n, err
}

func runGated(t *testing.T, o processtest.Options, test func(*testing.T, *importFixture, *gate)) {
	g := new(gate)
	g.open()
	o.Configure = func(c *process.Config) { c.ObjectStore.Backend = gatedStore{c.ObjectStore.Backend, g} }
	runImport(t, o, func(t *testing.T, f *importFixture) { test(t, f, g) })
}

// setOutage fails the given operations of the store, and no others.
func (f *importFixture) setOutage(ops ...objstore.Op) {
	f.Store.SetFault(func(_ context.Context, op objstore.Op, _ string) error {
		if slices.Contains(ops, op) {
			return errors.New("the store is down")
		}
		return nil
	})
}

func (f *importFixture) cancel(d *importDescription) {
	f.t.Helper()
	must.Succeed(f.t, f.node.Env().Jobs.Cancel(f.t.Context(), "import-"+path.Base(*d.ImportArn)))
}

// large has more records than one step takes, and 30 of them are invalid. Even compressed, it is
// too large to be downloaded ahead.
func large() (text string, valid int64) {
	var b strings.Builder
	for i := range 30_000 {
		fmt.Fprintf(&b, `{"Item":{"pk":{"S":"k%d"},"v":{"S":"%x"}}}`+"\n", i, sha256.Sum256(fmt.Append(nil, i)))
		if i%1000 == 999 {
			b.WriteString(`{"Item":{}}` + "\n")
		}
	}
	return b.String(), 30_000
}

// interrupt starts an import that stores a checkpoint inside its object and then fails to read on.
func (f *importFixture) interrupt(g *gate, in *dynamodb.ImportTableInput, content string) *importDescription {
	f.t.Helper()
	f.put(*in.S3BucketSource.S3KeyPrefix+"1", content)
	g.closeAt(len(content) - 100)
	return f.await(f.start(in), "a checkpoint", func(d *importDescription) bool { return d.ImportedItemCount > 0 })
}

func TestCountsSurviveRestart(t *testing.T) {
	text, valid := large()
	runGated(t, processtest.Options{Regions: threeNodes.Regions, Durable: true}, func(t *testing.T, f *importFixture, g *gate) {
		in := importRequest("orders")
		in.InputCompressionType = types.InputCompressionTypeGzip
		d := f.interrupt(g, in, compress(in.InputCompressionType, text))
		f.Stop(f.NodesOf("eu")...)
		g.open()
		f.Start(f.NodesOf("eu")...)
		d = f.expect(d, "ItemValidationError", valid, 30)
		if *d.ProcessedSizeBytes != int64(len(text)) || strings.Count(*d.FailureMessage, "orders/1: line 1001: ") != 1 {
			t.Errorf("processed %d of %d bytes: %s", *d.ProcessedSizeBytes, len(text), *d.FailureMessage)
		}
		f.expectCount("orders", nil, int(valid))
	})
}

func TestImportOutlivesItsNode(t *testing.T) {
	runImport(t, threeNodes, func(t *testing.T, f *importFixture) {
		for i := range 200 {
			f.put(fmt.Sprint("orders/", i), lines(i*10, (i+1)*10)+"invalid\n")
		}
		f.Store.SetFault(func(context.Context, objstore.Op, string) error {
			time.Sleep(3 * time.Second)
			return nil
		})
		d := f.await(f.start(importRequest("orders")), "a checkpoint", func(d *importDescription) bool { return d.ImportedItemCount > 0 })
		if d.ImportedItemCount == 2000 {
			t.Fatal("the import was not interrupted")
		}
		f.Stop("eu-1")
		f.node = f.At("eu-2")
		f.expect(d, "ItemValidationError", 2000, 200)
		f.expectCount("orders", nil, 2000)
	})
}

func TestBrokenDownloadsContinue(t *testing.T) {
	runGated(t, processtest.Options{}, func(t *testing.T, f *importFixture, g *gate) {
		f.put("orders/1", lines(0, 1000))
		g.chunk.Store(333)
		f.expect(f.start(importRequest("orders")), "", 1000, 0)
		f.expectCount("orders", nil, 1000)
	})
}

func TestImportStoreOutage(t *testing.T) {
	runImport(t, processtest.Options{}, func(t *testing.T, f *importFixture) {
		f.put("orders/1", lines(0, 10))
		f.setOutage(objstore.OpList)
		d := f.start(importRequest("orders"))
		time.Sleep(15 * time.Second)
		f.setOutage(objstore.OpGet)
		time.Sleep(30 * time.Second)
		if d = f.await(d, "a description", func(*importDescription) bool { return true }); d.ImportStatus != types.ImportStatusInProgress {
			t.Fatalf("the import is %s", d.ImportStatus)
		}

		table := aws.String("orders")
		_, err := f.node.Client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: table, Item: processtest.Item{"pk": processtest.S("a")}})
		f.expectError(err, "ResourceNotFoundException", "")
		_, err = f.node.Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: table})
		f.expectError(err, "ResourceInUseException", "")
		f.refuse(importRequest("orders"), "ResourceInUseException", "Table already exists: orders")

		f.setOutage()
		f.expect(d, "", 10, 0)
	})
}

func TestImportOfAChangedObject(t *testing.T) {
	text, _ := large()
	for name, change := range map[string]func(*importFixture){
		"before the checkpoint": func(f *importFixture) { f.put("orders/1", strings.Replace(text, "k1", "x1", 1)) },
		"after the checkpoint":  func(f *importFixture) { f.put("orders/1", strings.Replace(text, "k29999", "x29999", 1)) },
		"truncated":             func(f *importFixture) { f.put("orders/1", lines(0, 1)) },
		"deleted":               func(f *importFixture) { must.Succeed(f.t, f.Store.Delete(f.t.Context(), bucket+"/orders/1")) },
	} {
		t.Run(name, func(t *testing.T) {
			runGated(t, processtest.Options{}, func(t *testing.T, f *importFixture, g *gate) {
				d := f.interrupt(g, importRequest("orders"), text)
				change(f)
				g.open()
				f.expectAborted(d, "S3ObjectChanged", "orders/1")
			})
		})
	}
}

func TestAddedObjectsAreIgnored(t *testing.T) {
	runGated(t, processtest.Options{}, func(t *testing.T, f *importFixture, g *gate) {
		f.put("orders/z", lines(0, 1))
		g.closeAt(0)
		d := f.start(importRequest("orders"))
		g.awaitReader(f)
		for i := range 300 {
			f.put(fmt.Sprint("orders/", i), lines(1, 2))
		}
		g.open()
		f.expect(d, "", 1, 0)
	})
}

func TestImportCancel(t *testing.T) {
	text, valid := large()
	runGated(t, threeNodes, func(t *testing.T, f *importFixture, g *gate) {
		d := f.interrupt(g, importRequest("orders"), text)
		f.cancel(d)
		seen := map[types.ImportStatus]bool{}
		d = f.await(d, "the cancellation", func(d *importDescription) bool {
			seen[d.ImportStatus] = true
			return d.EndTime != nil
		})
		if d.ImportStatus != types.ImportStatusCancelled || seen[types.ImportStatusInProgress] || f.node.Record("orders") != nil {
			t.Fatalf("saw %v; the table is %v", seen, f.node.Record("orders"))
		}
		g.open()
		f.expect(f.start(importRequest("orders")), "ItemValidationError", valid, 30)
	})
}

func TestImportNameRaces(t *testing.T) {
	runImport(t, processtest.Options{}, func(t *testing.T, f *importFixture) {
		f.put("orders/1", lines(0, 10))
		f.setOutage(objstore.OpList)
		racing := []*importDescription{f.start(importRequest("orders")), f.start(importRequest("orders"))}
		late := f.start(importRequest("created"))
		f.node.CreateTable("created")
		f.node.Put("created", processtest.Item{"pk": processtest.S("a")})
		f.setOutage()

		if f.end(racing[0]).ImportStatus != types.ImportStatusCompleted {
			slices.Reverse(racing)
		}
		f.expect(racing[0], "", 10, 0)
		f.expect(racing[1], "TableAlreadyExists", 0, 0)
		f.expect(late, "TableAlreadyExists", 0, 0)
		f.expectCount("orders", nil, 10)
		f.expectCount("created", nil, 1)
	})
}

func TestStoreRefusesTheNode(t *testing.T) {
	runImport(t, processtest.Options{}, func(t *testing.T, f *importFixture) {
		f.put("orders/1", lines(0, 1))
		f.Store.SetFault(func(_ context.Context, op objstore.Op, _ string) error {
			if op == objstore.OpGet {
				return objstore.ErrDenied
			}
			return nil
		})
		f.expectAborted(f.start(importRequest("orders")), "S3AccessDenied", "orders/1")
	})
}

func TestImportFromAMissingBucket(t *testing.T) {
	configure := func(c *process.Config) {
		c.ObjectStore = objstore.Config{URL: "file://" + t.TempDir(), Buckets: []string{"*"}}
	}
	runImport(t, processtest.Options{Configure: configure}, func(t *testing.T, f *importFixture) {
		f.expectAborted(f.start(importRequest("orders")), "S3NoSuchBucket", bucket)
	})
}

func TestUnusableKeyFailsBeforeLoading(t *testing.T) {
	runImport(t, processtest.Options{}, func(t *testing.T, f *importFixture) {
		f.put("orders/a", lines(0, 1))
		f.put("orders/caf\xe9", lines(1, 2))
		f.expectAborted(f.start(importRequest("orders")), "S3InvalidRequest", `"orders/caf\xe9" must be UTF-8`)
	})
}

// An object store is added to a region one node at a time.
func TestImportWaitsForNodesWithoutStore(t *testing.T) {
	configured := map[string]bool{"eu-1": true}
	o := processtest.Options{Regions: threeNodes.Regions, Durable: true, Configure: func(c *process.Config) {
		if !configured[string(c.Node.ID)] {
			c.ObjectStore = objstore.Config{}
		}
	}}
	runImport(t, o, func(t *testing.T, f *importFixture) {
		for i := range 200 {
			f.put(fmt.Sprint("orders/", i), lines(i, i+1))
		}
		f.node = f.At("eu-1")
		d := f.start(importRequest("orders"))
		time.Sleep(10 * time.Second)
		for _, name := range []string{"eu-2", "eu-3"} {
			configured[name] = true
			f.Stop(name)
			f.Start(name)
		}
		f.expect(d, "", 200, 0)
	})
}
