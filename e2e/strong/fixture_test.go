// Package strong tests transactions, TTL and conversions of strong tables, in whole deployments on virtual time.
package strong

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/replication/strong"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

const roundTrip = 40 * time.Millisecond

var regions = []string{"ap", "eu", "us"}

// world is three regions. Its tables begin in ap.
type world struct {
	*processtest.Deployment
	t *testing.T
	// lagging has the groups whose peer in ap gets no messages, and ahead the error of each region's clock.
	lagging, ahead sync.Map
}

func inWorld(t *testing.T, o processtest.Options, test func(*world)) {
	t.Parallel()
	w, configure := new(world), o.Configure
	if o.Regions == nil {
		o.Regions = map[string]int{"ap": 1, "eu": 1, "us": 1}
	}
	o.Configure = func(c *process.Config) {
		region := c.Node.Region
		c.Node.Now = func() time.Time {
			off, _ := w.ahead.LoadOrStore(region, time.Duration(0))
			return time.Now().Add(off.(time.Duration))
		}
		c.Tuning.Strong = func(o *strong.Options) { o.Configure = func(c *node.Config) { c.Tap = w.tap } }
		if configure != nil {
			configure(c)
		}
	}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		w.Deployment, w.t = d, t
		for i, region := range regions {
			for _, a := range d.NodesOf(region) {
				for _, b := range d.NodesOf(regions[(i+1)%len(regions)]) {
					d.Net.SetDelay(a, b, roundTrip/2, 0)
					d.Net.SetDelay(b, a, roundTrip/2, 0)
				}
			}
		}
		test(w)
	})
}

func (w *world) tap(m transport.Message) transport.Verdict {
	_, lags := w.lagging.Load(m.Group)
	return transport.Verdict{Drop: lags && strings.HasSuffix(string(m.To), "@ap") != strings.HasSuffix(string(m.From), "@ap")}
}

func (w *world) must(err error) {
	w.t.Helper()
	must.Succeed(w.t, err)
}

func (w *world) fails(err error, texts ...string) {
	w.t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			w.t.Fatalf("got %v, want an error with %q", err, text)
		}
	}
}

var extensions = []types.Tag{{Key: aws.String(catalog.StrongExtensionsTag), Value: aws.String(catalog.ExtensionsEnabled)}}

func tagged(in *dynamodb.CreateTableInput) { in.Tags = append(in.Tags, extensions...) }

func (w *world) createStrong(table string, changes ...func(*dynamodb.CreateTableInput)) {
	w.At("ap").CreateTable(table, changes...)
	w.At("ap").MakeStrong(table, "eu", "us")
}

// startMove deletes the replicas outside ap.
func (w *world) startMove(table string) {
	must.Get(w.At("ap").Client.UpdateTable(w.t.Context(), &dynamodb.UpdateTableInput{TableName: &table, ReplicaUpdates: []types.ReplicationGroupUpdate{
		{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String("eu")}},
		{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String("us")}},
	}}))
}

func (w *world) awaitRegional(table string) {
	w.t.Helper()
	w.Await(table+" to be regional", func() bool { return w.At("ap").Record(table).Strong == nil })
}

func (w *world) describe(region, table string) *types.TableDescription {
	return must.Get(w.At(region).Client.DescribeTable(w.t.Context(), &dynamodb.DescribeTableInput{TableName: &table})).Table
}

func (w *world) tag(region, table string) error {
	_, err := w.At(region).Client.TagResource(w.t.Context(), &dynamodb.TagResourceInput{ResourceArn: w.describe(region, table).TableArn, Tags: extensions})
	return err
}

func (w *world) untag(region, table string) error {
	_, err := w.At(region).Client.UntagResource(w.t.Context(), &dynamodb.UntagResourceInput{
		ResourceArn: w.describe(region, table).TableArn, TagKeys: []string{catalog.StrongExtensionsTag},
	})
	return err
}

func (w *world) setTTL(region, table string, on bool) error {
	_, err := w.At(region).Client.UpdateTimeToLive(w.t.Context(), &dynamodb.UpdateTimeToLiveInput{
		TableName: &table, TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: aws.String("expires"), Enabled: &on},
	})
	return err
}

func number(n int64) types.AttributeValue { return &types.AttributeValueMemberN{Value: fmt.Sprint(n)} }

// counter is an item with a number. Its place and group are those in the multi-region cluster.
type counter struct {
	table, name string
	place       command.ItemRef
	group       cluster.GroupID
}

func (c counter) key() processtest.Item { return processtest.Item{"pk": processtest.S(c.name)} }

// counters returns one in each partition of a table. The first is the primary of a transaction on all of them.
func (w *world) counters(table, prefix string) (all []counter) {
	t := w.At("ap").Stored(table)
	for i := 0; len(all) < len(t.Partitions); i++ {
		name := fmt.Sprint(prefix, i)
		key := must.Get(t.EncodeKey(item.NewItem(item.Attribute{Name: "pk", Value: item.String(name)})))
		if p := t.Find(key); p == t.Partitions[len(all)] {
			all = append(all, counter{table, name, command.ItemRef{Table: t.ID, Key: key}, p.Group})
		}
	}
	return all
}

// increment adds 1 to each counter in a transaction.
func (w *world) increment(region, token string, counters ...counter) error {
	in := &dynamodb.TransactWriteItemsInput{ClientRequestToken: &token}
	for _, c := range counters {
		in.TransactItems = append(in.TransactItems, types.TransactWriteItem{Update: &types.Update{
			TableName: &c.table, Key: c.key(), UpdateExpression: aws.String("ADD n :one"), ExpressionAttributeValues: processtest.Item{":one": number(1)},
		}})
	}
	_, err := w.At(region).Client.TransactWriteItems(w.t.Context(), in)
	return err
}

func valueOf(it processtest.Item) int {
	if n, ok := it["n"].(*types.AttributeValueMemberN); ok {
		return must.Get(strconv.Atoi(n.Value))
	}
	return 0
}

// snapshot reads counters in a transaction.
func (w *world) snapshot(region string, counters ...counter) (values []int, err error) {
	in := new(dynamodb.TransactGetItemsInput)
	for _, c := range counters {
		in.TransactItems = append(in.TransactItems, types.TransactGetItem{Get: &types.Get{TableName: &c.table, Key: c.key()}})
	}
	out, err := w.At(region).Client.TransactGetItems(w.t.Context(), in)
	if err != nil {
		return nil, err
	}
	for _, r := range out.Responses {
		values = append(values, valueOf(r.Item))
	}
	return values, nil
}

func (w *world) get(region string, c counter) processtest.Item {
	w.t.Helper()
	out, err := w.At(region).Client.GetItem(w.t.Context(), &dynamodb.GetItemInput{TableName: &c.table, Key: c.key(), ConsistentRead: aws.Bool(true)})
	w.must(err)
	return out.Item
}

func (w *world) wantValue(region string, want int, counters ...counter) {
	w.t.Helper()
	for _, c := range counters {
		if got := valueOf(w.get(region, c)); got != want {
			w.t.Errorf("%.40s of %s is %d in %s, want %d", c.name, c.table, got, region, want)
		}
	}
}

// manual is a two-phase commit whose coordinator, in eu, may stop after any step. It sets its counters to 1.
type manual struct {
	w        *world
	txn      command.Txn
	counters []counter
}

func (w *world) lock(counters ...counter) *manual {
	m := &manual{w: w, counters: counters, txn: command.Txn{ID: command.NewTxnID(time.Now().UnixMilli(), [8]byte{1}), Primary: counters[0].place}}
	for _, c := range counters[1:] {
		m.txn.Others = append(m.txn.Others, c.place)
	}
	for i, c := range counters {
		txn := m.txn
		if i > 0 {
			txn.Others = []command.ItemRef{txn.Primary}
		}
		it := item.NewItem(item.Attribute{Name: "pk", Value: item.String(c.name)}, item.Attribute{Name: "n", Value: item.Num(item.NumberFromInt(1))})
		m.step(c, command.Command{Kind: command.Put, Item: item.Encode(it), Txn: &txn})
	}
	return m
}

func (m *manual) step(c counter, cmd command.Command) {
	cmd.Key = c.place.Key
	res := must.Get(m.w.At("eu").Clusters()[1].Node().GroupClient(c.group).Execute(m.w.t.Context(), &cmd))
	if res.Err != nil || cmd.Kind == command.Commit && command.Decision(res.Seq) != command.Committed {
		m.w.t.Fatalf("command %v on %s: %+v", cmd.Kind, c.name, res)
	}
	m.txn.Millis = max(m.txn.Millis, res.Millis)
}

func (m *manual) commit() *manual {
	m.step(m.counters[0], command.Command{Kind: command.Commit, Txn: &m.txn})
	return m
}

func (m *manual) finish() {
	m.txn.Decision = command.Committed
	for _, c := range m.counters[1:] {
		m.step(c, command.Command{Kind: command.Finish, Txn: &m.txn})
	}
	m.txn.Force = true
	m.step(m.counters[0], command.Command{Kind: command.Finish, Txn: &m.txn})
}

// leadFrom makes a region of one node lead the partitions of counters.
func (w *world) leadFrom(region string, counters ...counter) {
	w.t.Helper()
	for _, c := range counters {
		to, _ := w.At(region).Clusters()[1].Node().Host().Group(c.group)
		w.Await(region+" to lead", func() bool {
			for _, other := range regions {
				for _, name := range w.NodesOf(other) {
					if g, ok := w.At(name).Clusters()[1].Node().Host().Group(c.group); ok && g != to && g.IsLeader() {
						_ = g.TransferLeadership(w.t.Context(), to.Peer())
					}
				}
			}
			return to.IsLeader()
		})
	}
}
