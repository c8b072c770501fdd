package integration

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/gsi"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

const partitions = gsi.MaxColocated + 1

var text = processtest.S

// indexRig addresses the table through one node. Its index "byG" projects "v", and has the key "g", "s".
type indexRig struct {
	*processtest.Node
	t *testing.T
	d *processtest.Deployment
}

func keyElement(name string, role types.KeyType) types.KeySchemaElement {
	return types.KeySchemaElement{AttributeName: &name, KeyType: role}
}

func stringAttributes(names ...string) (all []types.AttributeDefinition) {
	for _, name := range names {
		all = append(all, types.AttributeDefinition{AttributeName: &name, AttributeType: types.ScalarAttributeTypeS})
	}
	return all
}

func withIndexByG(in *dynamodb.CreateTableInput) {
	in.AttributeDefinitions = stringAttributes("pk", "g", "s")
	in.GlobalSecondaryIndexes = []types.GlobalSecondaryIndex{{
		IndexName: aws.String("byG"), KeySchema: []types.KeySchemaElement{keyElement("g", types.KeyTypeHash), keyElement("s", types.KeyTypeRange)},
		Projection: &types.Projection{ProjectionType: types.ProjectionTypeInclude, NonKeyAttributes: []string{"v"}},
	}}
}

func order(pk string, g, v int) processtest.Item {
	return processtest.Item{"pk": text(pk), "g": text(fmt.Sprint(g)), "s": text(fmt.Sprint(v % 4)), "v": text(fmt.Sprint(v)), "other": text("x")}
}

// fill writes items that no test changes. Their index keys are "0" to "2".
func (r indexRig) fill(count int) {
	var items []processtest.Item
	for i := range count {
		items = append(items, order(fmt.Sprint("fixed", i), i%3, i))
	}
	r.Put(orders, items...)
}

func (r indexRig) tag(value string) error {
	_, err := r.Client.TagResource(r.t.Context(), &dynamodb.TagResourceInput{
		ResourceArn: aws.String("arn:aws:dynamodb:" + r.Region + ":000000000000:table/" + orders),
		Tags:        []types.Tag{{Key: aws.String(catalog.PartitionedIndexesTag), Value: &value}},
	})
	return err
}

func (r indexRig) hidden() *catalog.Table { return r.Record(orders).IndexTable(1) }

// awaitPhase returns as soon as "byG" is in a phase, or beyond it. The empty phase is no hidden table.
func (r indexRig) awaitPhase(phase catalog.IndexPhase) {
	r.t.Helper()
	phases := []catalog.IndexPhase{
		catalog.IndexCreating, catalog.IndexBackfilling, catalog.IndexVerifying, catalog.IndexSwitching,
		catalog.IndexActive, catalog.IndexReverting, catalog.IndexDeleting, "",
	}
	for timeout := time.After(5 * time.Minute); ; {
		changed := r.Node.Node().Catalog().Changed()
		hidden := r.hidden()
		if hidden == nil && slices.Index(phases, phase) > slices.Index(phases, catalog.IndexActive) ||
			hidden != nil && slices.Index(phases, hidden.IndexOf.Phase) >= slices.Index(phases, phase) {
			return
		}
		select {
		case <-changed:
		case <-timeout:
			r.t.Fatalf("timed out waiting for phase %q: %+v", phase, r.Status(r.t.Context()).PartitionedIndexes)
		}
	}
}

// awaitPartitioned waits until all GSIs are partitioned, and this node has no co-located entries.
func (r indexRig) awaitPartitioned() {
	r.t.Helper()
	r.d.Await("the indexes to be partitioned", func() bool {
		t := r.Record(orders)
		for _, x := range t.Indexes {
			if !t.IndexPartitioned(x.ID) || t.IndexTable(x.ID).IndexOf.Damage != "" {
				return false
			}
		}
		return !slices.ContainsFunc(t.Partitions, func(p *catalog.Partition) bool {
			g, ok := r.Node.Node().Host().Group(p.Group)
			return !ok || g.Machine().Meta().Settings.Epoch != t.Epoch || !g.Machine().Meta().Settings.Backfilled
		})
	})
}

func projected(items []processtest.Item) (all []string) {
	for _, it := range items {
		if it["g"] != nil && it["s"] != nil {
			all = append(all, encode([]any{it["pk"], it["g"], it["s"], it["v"]}))
		}
	}
	slices.Sort(all)
	return all
}

func encode(v any) string {
	b, _ := json.Marshal(v) // SDK values always marshal
	return string(b)
}

// awaitMatch waits until "byG" has exactly the items of the table.
func (r indexRig) awaitMatch() {
	r.t.Helper()
	r.d.Await("the index to match the table", func() bool {
		out, err := r.Client.Scan(r.t.Context(), &dynamodb.ScanInput{TableName: aws.String(orders), IndexName: aws.String("byG")})
		return err == nil && slices.Equal(projected(out.Items), projected(r.Scan(orders)))
	})
}

func queryOf(index, g string) *dynamodb.QueryInput {
	return &dynamodb.QueryInput{
		TableName: aws.String(orders), IndexName: &index, ReturnConsumedCapacity: types.ReturnConsumedCapacityIndexes,
		KeyConditionExpression: aws.String("g = :g"), ExpressionAttributeValues: processtest.Item{":g": text(g)},
	}
}

// verify runs what "roundtable index verify" does.
func (r indexRig) verify() (sum router.Verified) {
	r.t.Helper()
	for {
		query := url.Values{"table": {orders}, "from": {base64.StdEncoding.EncodeToString(sum.Next)}}
		response, err := r.d.HTTP.Post(r.OperationsURL+"/indexes/verify?"+query.Encode(), "", nil)
		must.Succeed(r.t, err)
		var part router.Verified
		err = json.NewDecoder(response.Body).Decode(&part)
		must.Succeed(r.t, response.Body.Close())
		if err != nil || response.StatusCode != http.StatusOK {
			r.t.Fatalf("verify: %s, %v", response.Status, err)
		}
		sum = router.Verified{
			Items: sum.Items + part.Items, Entries: sum.Entries + part.Entries, Next: part.Next,
			Missing: sum.Missing + part.Missing, Stale: sum.Stale + part.Stale, LeftOver: sum.LeftOver + part.LeftOver,
			Rebuilding: sum.Rebuilding + part.Rebuilding,
		}
		if len(sum.Next) == 0 {
			return sum
		}
	}
}

// traffic writes other items, and checks that a query finds all fixed ones, until stop is called.
// Requests may fail only if lossy is set.
func (r indexRig) traffic(fixed int, every time.Duration, lossy bool) (stop func()) {
	done := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		random := rand.New(rand.NewPCG(1, 2))
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			case <-time.After(every):
			}
			ctx, pk := r.t.Context(), fmt.Sprint("changing", random.IntN(10))
			var err error
			switch i % 4 {
			case 0:
				var out *dynamodb.QueryOutput
				if out, err = r.Client.Query(ctx, queryOf("byG", "0")); err == nil && int(out.Count) != fixed/3 {
					r.t.Errorf("a query found %d of %d items", out.Count, fixed/3)
				}
			case 1:
				_, err = r.Client.DeleteItem(ctx, &dynamodb.DeleteItemInput{TableName: aws.String(orders), Key: processtest.Item{"pk": text(pk)}})
			default:
				_, err = r.Client.PutItem(ctx, &dynamodb.PutItemInput{TableName: aws.String(orders), Item: order(pk, 3+random.IntN(9), i)})
			}
			if err != nil && !lossy {
				r.t.Errorf("request %d: %v", i, err)
			}
		}
	})
	stop = sync.OnceFunc(func() {
		close(done)
		running.Wait()
	})
	return stop
}
