package traffic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// Merge is an application that writes to a table with attribute-level merge in all regions at once.
// On some items its clients only increment counters and set attributes of their own, so the result
// is known. Other items are also put, deleted and expired, and must only converge.
type Merge struct {
	Table   string
	Regions []string
	// Call makes one attempt at a DynamoDB operation, and decodes the response into out unless that is
	// nil. It returns an error unless the outcome is Done.
	Call func(ctx context.Context, region int, operation, body string, out any) (check.Outcome, error)

	// Writes has the outcomes. Start sets it.
	Writes *check.Merged

	stop    context.CancelFunc
	running sync.WaitGroup
}

const (
	mergeClientsPerRegion = 2
	// countedItems are in use at a time. Each is replaced once one of its counters is full.
	countedItems = 6
	// scratchItems are enough that some stay deleted until their tombstones are collected.
	scratchItems  = 48
	scratchPrefix = "scratch-"
)

// MergeExpiry is the TTL attribute of the table.
const MergeExpiry = "ends"

// MergeTags returns the tags that the table needs, with any additional counters, as a JSON list.
func MergeTags(counters ...string) string {
	return fmt.Sprintf(`[{"Key": %q, "Value": %q}, {"Key": %q, "Value": %q}]`,
		catalog.ConflictResolutionTag, catalog.ResolveByAttribute, catalog.CountersTag, strings.Join(slices.Concat(mergeCounters, counters), " "))
}

var mergeCounters = []string{"n", "n1", "n2", "n3"}

// CreateTable creates the table in the first region, with TTL. If derived is set, it has a stream and
// an index on a counter. The caller adds the replicas.
func (m *Merge) CreateTable(ctx context.Context, derived bool) error {
	definitions, more := `{"AttributeName": "id", "AttributeType": "S"}`, ""
	if derived {
		definitions += `, {"AttributeName": "n", "AttributeType": "N"}`
		more = `, "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES"}, "GlobalSecondaryIndexes": [
			{"IndexName": "totals", "KeySchema": [{"AttributeName": "n", "KeyType": "HASH"}], "Projection": {"ProjectionType": "ALL"}}]`
	}
	body := fmt.Sprintf(`{"TableName": %q, "BillingMode": "PAY_PER_REQUEST", "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
		"AttributeDefinitions": [%s], "Tags": %s%s}`, m.Table, definitions, MergeTags(), more)
	if _, err := m.Call(ctx, 0, "CreateTable", body, nil); err != nil {
		return fmt.Errorf("create %s: %w", m.Table, err)
	}
	if err := m.awaitActive(ctx); err != nil {
		return err
	}
	body = fmt.Sprintf(`{"TableName": %q, "TimeToLiveSpecification": {"Enabled": true, "AttributeName": %q}}`, m.Table, MergeExpiry)
	if _, err := m.Call(ctx, 0, "UpdateTimeToLive", body, nil); err != nil {
		return fmt.Errorf("enable TTL on %s: %w", m.Table, err)
	}
	return m.awaitActive(ctx)
}

func (m *Merge) awaitActive(ctx context.Context) error {
	return retry(ctx, "wait for "+m.Table, func() error {
		var out struct{ Table struct{ TableStatus string } }
		_, err := m.Call(ctx, 0, "DescribeTable", fmt.Sprintf(`{"TableName": %q}`, m.Table), &out)
		if err == nil && out.Table.TableStatus != "ACTIVE" {
			return fmt.Errorf("it is %s", out.Table.TableStatus)
		}
		return err
	})
}

// Start starts the clients, which pause between requests for the given time on average.
func (m *Merge) Start(ctx context.Context, seed uint64, pause time.Duration) {
	m.Writes = check.NewMerged()
	ctx, m.stop = context.WithCancel(ctx)
	for id := range len(m.Regions) * mergeClientsPerRegion {
		c := &mergeClient{Merge: m, random: rand.New(rand.NewPCG(seed, uint64(id))), attribute: fmt.Sprint("client", id)}
		m.running.Go(func() {
			for loop.Sleep(ctx, time.Duration(c.random.Int64N(int64(2*pause)))) {
				operation, body := c.next()
				outcome, _ := m.Call(ctx, id/mergeClientsPerRegion, operation, body, nil) // faults cause errors
				for _, record := range c.pending {
					record(outcome)
				}
			}
		})
	}
}

// Stop ends the clients.
func (m *Merge) Stop() {
	m.stop()
	m.running.Wait()
}

// Check repeats a check of all regions until it succeeds or ctx ends. Call it after Stop, with all faults healed.
func (m *Merge) Check(ctx context.Context) error {
	return retry(ctx, "check "+m.Table, func() error {
		var errs []error
		all := map[string]map[string]string{}
		for region, name := range m.Regions {
			items, err := m.scan(ctx, region)
			if err != nil {
				return err
			}
			all[name] = map[string]string{}
			for key, attributes := range items {
				all[name][key] = fmt.Sprint(attributes)
			}
			errs = append(errs, m.Writes.Check(name, items))
		}
		return errors.Join(append(errs, check.Converged(all))...)
	})
}

// Expiring returns an error if a region still has one of the clients' items that TTL will delete.
func (m *Merge) Expiring(ctx context.Context) error {
	for region, name := range m.Regions {
		items, err := m.scan(ctx, region)
		if err != nil {
			return err
		}
		for key, attributes := range items {
			if strings.HasPrefix(key, scratchPrefix) && attributes[MergeExpiry] != "" {
				return fmt.Errorf("%s has not expired in %s: %v", key, name, attributes)
			}
		}
	}
	return nil
}

// scan returns a region's values by item and attribute.
func (m *Merge) scan(ctx context.Context, region int) (map[string]map[string]string, error) {
	items := map[string]map[string]string{}
	for start := ""; ; {
		var page struct {
			Items            []map[string]struct{ S, N string }
			LastEvaluatedKey json.RawMessage
		}
		if _, err := m.Call(ctx, region, "Scan", fmt.Sprintf(`{"TableName": %q, "ConsistentRead": true%s}`, m.Table, start), &page); err != nil {
			return nil, fmt.Errorf("scan in %s: %w", m.Regions[region], err)
		}
		for _, item := range page.Items {
			values := map[string]string{}
			for name, v := range item {
				values[name] = v.S + v.N
			}
			items[values["id"]] = values
		}
		if page.LastEvaluatedKey == nil {
			return items, nil
		}
		start = `, "ExclusiveStartKey": ` + string(page.LastEvaluatedKey)
	}
}
