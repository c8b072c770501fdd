package process

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
)

// TestDroppedPacketsAtSize runs the scenarios of TestDroppedPackets one after another on tables of 32 partitions.
// The global table has PACKETS_ITEMS items and the strong table a tenth as many, which clients keep overwriting.
func TestDroppedPacketsAtSize(t *testing.T) {
	if os.Getenv("PACKETS_ITEMS") == "" {
		t.Skip("set PACKETS=. and PACKETS_ITEMS=1000000")
	}
	items, err := strconv.Atoi(os.Getenv("PACKETS_ITEMS"))
	if err != nil || items < 10 {
		t.Fatalf("PACKETS_ITEMS=%s is not a number of at least 10", os.Getenv("PACKETS_ITEMS"))
	}
	names := chosenPacketScenarios(t)
	inPrivateNetwork(t, 3*time.Hour, func(t *testing.T) {
		d := startBridged(t, 32)
		sizes := map[string]int{d.test.Tables[0].Name: items, d.test.Tables[1].Name: items / 10}
		for i, table := range d.test.Tables {
			d.test.Tables[i].Filled = true
			d.fill(t, table.Name, sizes[table.Name])
			d.checkEqual(t, table.Name, sizes[table.Name])
		}
		for _, name := range names {
			stop := d.overwrite(t.Context(), sizes)
			packetScenarios()[name].run(t, d)
			written := stop()
			fmt.Printf("%s: %d items were overwritten\n", name, written)
			if written == 0 {
				t.Errorf("%s ran without load", name)
			}
		}
		for table, size := range sizes {
			d.checkEqual(t, table, size)
		}
	})
}

// writeItems makes one attempt to write the items with numbers from first to before end.
func writeItems(ctx context.Context, c *dynamodb.Client, table string, first, end int) error {
	var puts []types.WriteRequest
	for i := first; i < end; i++ {
		puts = append(puts, types.WriteRequest{PutRequest: &types.PutRequest{Item: map[string]types.AttributeValue{
			sdk.PK: &types.AttributeValueMemberS{Value: fmt.Sprint("item-", i)},
			"v":    &types.AttributeValueMemberS{Value: rand.Text() + rand.Text() + rand.Text()},
		}}})
	}
	out, err := c.BatchWriteItem(ctx, &dynamodb.BatchWriteItemInput{RequestItems: map[string][]types.WriteRequest{table: puts}})
	if err == nil && len(out.UnprocessedItems) > 0 {
		return errors.New("some items were not processed")
	}
	return err
}

func (d bridged) fill(t *testing.T, table string, items int) {
	const batch, clients = 25, 48
	ctx, c, began := within(t, time.Hour), sdk.Client(d.Regions[0]), time.Now()
	var next atomic.Int64
	must(t, errors.Join(loop.Map(make([]struct{}, clients), func(struct{}) error {
		for {
			first := int(next.Add(batch) - batch)
			if first >= items {
				return nil
			}
			write := func() error { return writeItems(ctx, c, table, first, min(first+batch, items)) }
			for err := write(); err != nil; err = write() {
				if !loop.Sleep(ctx, time.Second) {
					return err
				}
			}
		}
	})...))
	fmt.Printf("wrote %d items to %s in %v\n", items, table, time.Since(began).Round(time.Second))
}

// checkEqual waits until all regions have the same items, and at least so many.
func (d bridged) checkEqual(t *testing.T, table string, least int) {
	items, err := sdk.Converge(within(t, 20*time.Minute), d.Regions, table)
	must(t, err)
	if items < least {
		t.Fatalf("%s has %d items, want at least %d", table, items, least)
	}
}

// overwrite writes up to 20 random items a second through each node to each table. stop returns how many were acknowledged.
func (d bridged) overwrite(ctx context.Context, sizes map[string]int) (stop func() int64) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	var written atomic.Int64
	for _, n := range d.Nodes() {
		c := sdk.NodeClient(n, sdk.Once)
		for table, size := range sizes {
			running.Go(func() {
				for range loop.Ticks(ctx, 50*time.Millisecond) {
					if i := mathrand.IntN(size); writeItems(ctx, c, table, i, i+1) == nil {
						written.Add(1)
					}
				}
			})
		}
	}
	return func() int64 {
		cancel()
		running.Wait()
		return written.Load()
	}
}
