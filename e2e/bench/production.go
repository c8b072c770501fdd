package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/bench/workload"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// production: YCSB A and B on 32 partitions with ten million items of 1 KB and one GSI. Each runs in
// a closed loop, and then on a fixed schedule at half that rate, for long enough to include compactions.

const (
	productionItems      = 10_000_000
	productionPartitions = 32
	productionClients    = 64
	productionProbe      = 30 * time.Second
	productionTime       = 3 * time.Minute
	// An update replaces one field of fieldBytes, as in YCSB, and the GSI's key.
	fieldBytes    = 100
	indexKeyBytes = 16
	otherBytes    = 1000 - len("pk") - len("user000000000000") - len("gfv") - fieldBytes - indexKeyBytes
)

var productionWorkloads = []string{"ycsb-a", "ycsb-b"}

func durationOfProduction(l *lab) time.Duration {
	return l.scaled(30*time.Minute + time.Duration(len(productionWorkloads))*(productionProbe+productionTime))
}

func measureProduction(ctx context.Context, l *lab) error {
	r, err := l.region(ctx, 3, fmt.Sprint("--partitions=", productionPartitions), noLoadSplits, "--partition-bytes=0")
	if err != nil {
		return err
	}
	e, items := endpointsOf(r), l.scaledCount(productionItems)
	if err := e.createIndexedTable(ctx); err != nil {
		return err
	}
	began, before := time.Now(), bytesWritten(e.processes)
	if err := e.fill(ctx, l, items, productionItem); err != nil {
		return err
	}
	tell := func(name, unit string, value float64, note string) {
		row := judge.Alone(l.goal, name, unit, []float64{value}, judge.Target{})
		row.Note = note
		l.tell(l.noteScale(row))
	}
	tell(fmt.Sprintf("BatchWriteItem of %d items", items), "items/s", float64(items)/time.Since(began).Seconds(), "")
	e.awaitIdle(ctx, l)
	if written := bytesWritten(e.processes) - before; written > 0 {
		tell("write amplification of that load, per node", "bytes/byte", float64(written)/float64(len(r.Nodes)*items*1000), "")
	}
	for _, name := range productionWorkloads {
		open, err := e.ycsb(name, items)
		if err != nil {
			return err
		}
		l.progress.say("%s in a closed loop", name)
		o := processorOf(e.processes)
		o.Clients, o.WarmUp, o.Duration = productionClients, l.warmUp, l.scaled(productionProbe)
		most, err := load.Run(ctx, o, open)
		if err != nil {
			return err
		}
		tell(fmt.Sprintf("%s, %d clients", name, productionClients), "op/s", most.PerSecond, series{most}.errors())
		name = fmt.Sprintf("%s at %.0f op/s", name, most.PerSecond/2)
		l.progress.say("%s", name)
		ticks := readCPUTicks()
		s := atRate(ctx, most.PerSecond/2, l.scaled(productionTime), e.processes, open)
		tell(name+": achieved", "op/s", s.PerSecond, series{s}.errors())
		tell(name+": p50", "ms", s.P50, "")
		tell(name+": p99", "ms", s.P99, "stolen CPU time "+readCPUTicks().stolenSince(ticks))
		tell(name+": p99.9", "ms", s.P999, "")
		tell(name+": server CPU", "µs", s.ServerCPU, "")
	}
	return ctx.Err()
}

func (e *endpoints) createIndexedTable(ctx context.Context) error {
	c, err := e.wire(0)
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := c.Call(ctx, "CreateTable", fmt.Appendf(nil, `{"TableName":%q,"BillingMode":"PAY_PER_REQUEST",
		"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"},{"AttributeName":"g","AttributeType":"S"}],
		"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}],
		"GlobalSecondaryIndexes":[{"IndexName":"by-g","KeySchema":[{"AttributeName":"g","KeyType":"HASH"}],"Projection":{"ProjectionType":"KEYS_ONLY"}}]}`, table)); err != nil {
		return err
	}
	return e.awaitTable(ctx, table)
}

func productionItem(i int) string {
	return `{"pk":{"S":"` + peer.Key(uint64(i)) + `"},"g":{"S":"` + fixedValue(i, indexKeyBytes) +
		`"},"f":{"S":"` + fixedValue(i+1, fieldBytes) + `"},"v":{"S":"` + fixedValue(i+2, otherBytes) + `"}}`
}

// ycsbRequests returns a generator for each client of a workload, with Zipfian keys.
func ycsbRequests(name string, items int) (func(client int) *workload.Generator, error) {
	mix, err := workload.ParseMix(name)
	if err != nil {
		return nil, err
	}
	sizes, err := workload.OneSize(fieldBytes)
	if err != nil {
		return nil, err
	}
	values, err := workload.NewItems(sizes, items)
	keys := workload.NewKeys(items)
	return func(n int) *workload.Generator {
		return workload.NewGenerator(mix, values, keys, true, uint64(n), rand.Uint64())
	}, err
}

// ycsb returns clients that read consistently and update.
func (e *endpoints) ycsb(name string, items int) (func(int) (load.Client, error), error) {
	generator, err := ycsbRequests(name, items)
	return func(n int) (load.Client, error) {
		requests := generator(n)
		return e.callers(func(c *caller) (string, func([]byte) error) {
			q := requests.Next()
			if !q.Op.Writes() {
				c.get(peer.Key(q.Keys[0]), true)
				return "GetItem", hasItem
			}
			c.update(peer.Key(q.Keys[0]))
			return "UpdateItem", anything
		})(n)
	}, err
}

// update writes a request that replaces a field and the GSI's key of a productionItem.
func (c *caller) update(key string) {
	fmt.Fprintf(&c.body, `{"TableName":%q,"Key":{"pk":{"S":%q}},"UpdateExpression":"SET f = :f, g = :g","ExpressionAttributeValues":{":f":{"S":"%s"},":g":{"S":"%s"}}}`,
		table, key, c.value(fieldBytes), c.value(indexKeyBytes))
}

// bytesWritten returns how much processes have written to files, or 0 where the kernel does not tell.
func bytesWritten(processes []int) int64 { return ioCounter(processes, "write_bytes") }

// bytesRead returns how much processes have read from disks, page faults included.
func bytesRead(processes []int) int64 { return ioCounter(processes, "read_bytes") }

func ioCounter(processes []int, name string) (sum int64) {
	for _, pid := range processes {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
		_, value, _ := strings.Cut(string(text), "\n"+name+":")
		var n int64
		if _, err := fmt.Sscan(value, &n); err != nil {
			return 0
		}
		sum += n
	}
	return sum
}
