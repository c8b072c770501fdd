package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/bench"
	"github.com/roundtabledb/roundtable/e2e/bench/dataset"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// The table of the reference deployment, and how it is loaded.

const (
	collectionItems = 10
	// referenceItemBytes is an order, the keys and the expiry.
	referenceItemBytes = dataset.OrderBytes + 50
	// distantExpiry is in the year 2096, so kept items never expire.
	distantExpiry = 4_000_000_000
	// loadSteps is how often a load records its position.
	loadSteps = 80
)

// loadRecord is the position and the cost of a load. It is kept with the data.
type loadRecord struct {
	Items int
	// Complete means that the compactions after the last item have ended too.
	Complete      bool
	CPU, Elapsed  time.Duration
	PeakAnonymous int64
	// Written is what all nodes have written to their files, in bytes.
	Written int64
	// Binaries has the name and checksum of each binary that loaded a part.
	Binaries []string
	Runs     int
}

func (c loadRecord) String() string {
	return fmt.Sprintf("loaded by %s in %d run(s)", strings.Join(c.Binaries, " and "), c.Runs)
}

func (c loadRecord) microsPerItem() float64 { return float64(c.CPU.Microseconds()) / float64(c.Items) }

func (r *reference) recordFile() string { return filepath.Join(r.dir, "load.json") }

func (r *reference) readRecord() error {
	text, err := os.ReadFile(r.recordFile())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(text, &r.loaded)
}

func (r *reference) writeRecord() error {
	text, err := json.Marshal(r.loaded)
	if err != nil {
		return err
	}
	if err := os.WriteFile(r.recordFile()+".new", text, 0o644); err != nil {
		return err
	}
	return os.Rename(r.recordFile()+".new", r.recordFile())
}

// diskBytes estimates the size of the stores, and of the WALs at their largest default budget.
func (r *reference) diskBytes() int64 {
	store := int64(r.items) * 1250
	return int64(r.nodeCount) * (store + min(store, 2<<30))
}

// loadReferences loads what earlier runs have not, reports the cost of each load, and leaves no node running.
func (l *lab) loadReferences(ctx context.Context, all ...*reference) error {
	var needed int64
	for _, r := range all {
		if err := r.readRecord(); err != nil {
			return fmt.Errorf("%s: %w", r.recordFile(), err)
		}
		needed += r.diskBytes() / int64(r.items) * int64(r.items-r.loaded.Items)
	}
	if err := server.RequireSpace(l.referenceDir(), needed); err != nil {
		return err
	}
	for _, r := range all {
		if !r.loaded.Complete {
			if err := r.load(ctx); err != nil {
				return fmt.Errorf("load %s, which the next run continues at item %d: %w", r.dir, r.loaded.Items, err)
			}
		}
		l.report(l.valueRow(r.name+", load: CPU per item", "µs", r.loaded.microsPerItem(), judge.Target{}).With("%v, %v", r.loaded, r.loaded.Elapsed.Round(time.Second)))
		if r.loaded.Written > 0 {
			amplification := float64(r.loaded.Written) / float64(r.nodeCount*r.items*referenceItemBytes)
			l.report(l.valueRow(r.name+", load: write amplification per node", "bytes/byte", amplification, judge.Target{}))
		}
		l.report(r.memoryRow("load", r.loaded.PeakAnonymous).With("%v", r.loaded))
	}
	return nil
}

func (r *reference) load(ctx context.Context) error {
	if err := r.startLoad(ctx); err != nil {
		return err
	}
	l, c := r.lab, &r.loaded
	step := max(r.items/loadSteps, 10_000)
	for !c.Complete {
		began, cpu, end := time.Now(), bench.CPU(r.processes...), min(c.Items+step, r.items)
		written := bytesWritten(r.processes)
		if late := r.items * 9 / 10; c.Items <= late && late < end {
			defer r.profile(ctx, "load", c.Elapsed/10)()
		}
		var err error
		if c.Items < r.items {
			err = r.writeRange(ctx, l, c.Items, end, putRequests(func(i int) string { return r.item(i, 0) }))
		} else {
			err = r.settle(ctx)
		}
		c.PeakAnonymous = max(c.PeakAnonymous, r.takePeakMemory(ctx))
		if err := errors.Join(err, r.nodes.Ended()); err != nil {
			return errors.Join(err, r.writeRecord())
		}
		c.Complete, c.Items = c.Items == r.items, end
		c.CPU, c.Elapsed = c.CPU+bench.CPU(r.processes...)-cpu, c.Elapsed+time.Since(began)
		c.Written += bytesWritten(r.processes) - written
		if err := r.writeRecord(); err != nil {
			return err
		}
		l.progress.print("%s: %d items in %v, %.0f µs of CPU each, peak %.0f MiB", r.name, c.Items, c.Elapsed.Round(time.Second), c.microsPerItem(), mebibytes(c.PeakAnonymous))
	}
	defer r.stopWatchers()
	return r.nodes.Stop(ctx)
}

// startLoad starts the nodes on a partly loaded table, or else on a new one.
func (r *reference) startLoad(ctx context.Context) error {
	binary, err := os.ReadFile(r.binary)
	if err != nil {
		return err
	}
	c := &r.loaded
	if c.Items == 0 {
		*c = loadRecord{}
		if err := os.RemoveAll(r.dir); err != nil {
			return err
		}
	}
	c.Runs++
	c.Binaries = slices.Compact(append(c.Binaries, fmt.Sprintf("%s (SHA-256 %.4x)", filepath.Base(r.binary), sha256.Sum256(binary))))
	if err := r.start(ctx); err != nil || c.Items > 0 {
		return err
	}
	return r.createOrders(ctx)
}

func (r *reference) createOrders(ctx context.Context) error {
	if err := r.createTableWith(ctx, `
		"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"},{"AttributeName":"sk","AttributeType":"S"},{"AttributeName":"g","AttributeType":"S"}],
		"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"},{"AttributeName":"sk","KeyType":"RANGE"}],
		"GlobalSecondaryIndexes":[{"IndexName":"by-g","Projection":{"ProjectionType":"KEYS_ONLY"},
			"KeySchema":[{"AttributeName":"g","KeyType":"HASH"},{"AttributeName":"sk","KeyType":"RANGE"}]}]`); err != nil {
		return err
	}
	return r.call(ctx, "UpdateTimeToLive", `,"TimeToLiveSpecification":{"AttributeName":"e","Enabled":true}`)
}

// scatteredKey maps numbers to distinct keys in no particular order.
func scatteredKey(i int) string { return fmt.Sprintf("%016x", uint64(i)*0x9e3779b97f4a7c15) }

// partitionKey spreads the items of a collection over the whole load, and so over the levels.
func (r *reference) partitionKey(i int) string { return scatteredKey(i % (r.items / collectionItems)) }

func (r *reference) key(i int) string {
	return fmt.Sprintf(`"pk":{"S":"%s"},"sk":{"S":"%05d"}`, r.partitionKey(i), i/(r.items/collectionItems))
}

func (r *reference) item(i, version int) string {
	return fmt.Sprintf(`{%s,"g":{"S":"%s"},"e":{"N":"%d"},%s}`, r.key(i), scatteredKey(i), distantExpiry+int64(i), dataset.Order(i, version))
}

// overwrite builds a request that replaces an item with another version.
func (r *reference) overwrite(c *caller, i int) (string, func([]byte) error) {
	fmt.Fprintf(&c.body, `{"TableName":%q,"Item":%s}`, table, r.item(i, 1+c.random.IntN(1<<30)))
	return "PutItem", anything
}

// get builds a consistent read of an item.
func (r *reference) get(c *caller, i int) (string, func([]byte) error) {
	fmt.Fprintf(&c.body, `{"TableName":%q,"Key":{%s},"ConsistentRead":true}`, table, r.key(i))
	return "GetItem", hasItem
}
