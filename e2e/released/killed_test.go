package released

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	streamtypes "github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/command"
)

// killedContents is what an archive of three killed regions holds. testdata/README.md describes the fields.
type killedContents struct {
	contents
	Events     map[string]map[string][][2]any
	Answers    map[string][]recordedCall
	Transfers  []json.RawMessage
	Partitions map[string]int
	Backup     recordedBackup
	Earlier    struct {
		Time  string
		Items []map[string]any
	}
	Made int64
}

// killed is the deployment of such an archive.
type killed struct {
	*upgrade
	want killedContents
	// ahead is how far the nodes' clocks are ahead.
	ahead time.Duration
}

// loadKilled prepares the regions of an archive, of which the first has that many nodes.
func loadKilled(t *testing.T, archive string, nodes int) (k *killed, dir string) {
	k = new(killed)
	dir = load(t, archive, &k.want)
	k.upgrade = newUpgrade(t, harness.New(t, local.Options{
		Regions: 3, Nodes: 1, NodesIn: map[string]int{"us-east-1": nodes}, FaultInjection: true,
		Dir: func(region, node string) string { return filepath.Join(dir, perNode(region, node)) },
	}))
	return k, dir
}

// useStoreAndKey gives the first region its object store, and the second its key. It returns the store's flag.
func (k *killed) useStoreAndKey(dir string) (store []string) {
	store = []string{"--object-store", "file://" + filepath.Join(dir, "objects")}
	for _, n := range k.Regions[0].Nodes {
		n.Args = append(n.Args, store...)
	}
	encrypted := k.Regions[1].Nodes[0]
	encrypted.Args = append(encrypted.Args, "--encryption-key-file", filepath.Join(dir, "test-key"))
	return store
}

// startAfter starts all nodes with their clocks at some time after the kill.
func (k *killed) startAfter(elapsed time.Duration) {
	k.ahead = time.Until(time.Unix(k.want.Made, 0).Add(elapsed))
	for _, n := range k.Nodes() {
		must.Succeed(k.t, n.Try(k.ahead, 0))
	}
	must.Succeed(k.t, local.Restart(k.ctx, k.Nodes()...))
}

// awaitTables waits until every node of some regions has the recorded items of some tables, also in their indexes.
func (k *killed) awaitTables(regions []*local.Region, tables ...string) {
	k.t.Helper()
	want := k.want.contents
	want.Items = map[string][]map[string]any{}
	for _, table := range tables {
		want.Items[table] = k.want.Items[table]
	}
	for _, r := range regions {
		for _, n := range r.Nodes {
			eventually(k.ctx, k.t, fmt.Sprint(tables, " at ", n.Name()), func() error { return want.checkItems(k.ctx, sdk.NodeClient(n)) })
		}
	}
}

// Regions that were killed at cluster versions 9 to 11 open with every acknowledged write, token, stream record and
// setting. They reach the newest version, and their tables follow its rules.
func TestKilledRegionsOpen(t *testing.T) {
	t.Parallel()
	for _, archive := range []struct {
		name          string
		vectors, held bool
	}{
		{name: "0d9142b9-killed"},
		{name: "68a1ba69-killed", vectors: true},
		{name: "bcb3fea6-killed", vectors: true},
		{name: "33768b70-held", vectors: true, held: true},
	} {
		t.Run(archive.name, func(t *testing.T) {
			t.Parallel()
			k, dir := loadKilled(t, archive.name, 3)
			w, us := &k.want, k.Regions[0]
			must.Succeed(t, compare("the sizes of the record", []int{95, 4, 8, 3, 2},
				[]int{len(w.Items["documents"]), len(w.Items["posts"]), len(w.Items["ledger"]), len(w.Answers), len(w.Partitions)}))
			store := k.useStoreAndKey(dir)

			k.startAfter(5 * time.Second) // tokens, iterators and stream records expire
			if archive.held {
				k.awaitItems()
				for _, r := range k.Regions {
					k.expectUpgrade(r, "status", command.MinVersion, true) // the hold moves with the migration
					k.expectUpgrade(r, "finalize", command.NewestVersion, false)
				}
			}
			k.awaitVersion(command.NewestVersion)
			k.awaitStrongVersion()
			k.repeatTransfers()
			k.awaitAnswers()
			k.awaitItems()
			k.awaitEvents(us, "orders")
			eventually(k.ctx, t, "the recorded conflict", func() error { return listsConflict(k.ctx, k.current, us.Nodes[0], "orders") })
			restore(k.ctx, t, sdk.Client(us), w.Backup.ARN, "restored")
			awaitTable(k.ctx, t, sdk.Client(us), "restored", w.Backup.Items, nil)
			if archive.vectors {
				k.checkOwners()
			}
			writeTo(k.ctx, t, k.Regions[:2], "orders")
			writeTo(k.ctx, t, k.Regions, "stock")
			mergedPosts{k.Deployment, t, k.ctx, firstKey}.followCurrentRules()
			for _, r := range k.Regions {
				peersAgree(k.ctx, t, r)
			}
			k.keptFiles()

			must.Succeed(t, local.Kill(k.Nodes()...))
			empty := harness.Start(t, local.Options{Nodes: 1, Args: store}).Regions[0]
			restoreTime(k.ctx, t, empty, "ledger", w.Earlier.Time, w.Earlier.Items)
		})
	}
}

// awaitItems checks every table in every region that has it.
func (k *killed) awaitItems() {
	for table := range k.want.Items {
		replicas := map[string]int{"orders": 1, "posts": 1, "stock": 2}[table]
		k.awaitTables(k.Regions[:1+replicas], table)
	}
}

// repeatTransfers repeats each recorded transaction, which must have no effect, and reuses its token with other amounts.
func (k *killed) repeatTransfers() {
	for _, transfer := range k.want.Transfers {
		eventually(k.ctx, k.t, "the retry of a transfer", func() error { return k.call("TransactWriteItems", string(transfer)) })
		other := strings.ReplaceAll(string(transfer), `"N": "-`, `"N": "-1`)
		eventually(k.ctx, k.t, "the reuse of a token", func() error {
			err := k.call("TransactWriteItems", other)
			if err == nil {
				k.t.Fatalf("a token was accepted again for %s", other)
			}
			if !strings.Contains(err.Error(), "IdempotentParameterMismatchException") {
				return err
			}
			return nil
		})
	}
}

// awaitAnswers checks the settings, the saved stream iterators and the number of partitions.
func (k *killed) awaitAnswers() {
	for _, r := range k.Regions {
		for _, call := range k.want.Answers[r.Name] {
			eventually(k.ctx, k.t, "the answer to "+text(call[1])+" in "+r.Name, func() error {
				return caller{k.ctx, r.Nodes[0], adminKey, k.ahead}.check(call)
			})
		}
	}
	for table, want := range k.want.Partitions {
		list, err := harness.Partitions(k.ctx, k.Nodes()[0], table)
		must.Succeed(k.t, err)
		must.Succeed(k.t, compare("the partitions of "+table, want, len(list.Partitions)))
	}
}

// awaitEvents waits until a table's stream has the recorded events of each key, in order.
func (k *killed) awaitEvents(r *local.Region, table string) {
	k.t.Helper()
	eventually(k.ctx, k.t, "the stream of "+table+" in "+r.Name, func() error {
		got, err := streamEvents(k.ctx, r, table)
		if err != nil {
			return err
		}
		delete(got, "contested/0") // its events depend on the order in which the regions' writes arrived
		return compare("events", k.want.Events[table], got)
	})
}

// streamEvents returns, by "pk/sk", pairs of an event name and the new image, or the old one of a removal.
func streamEvents(ctx context.Context, r *local.Region, table string) (map[string][][2]any, error) {
	described, err := sdk.Client(r).DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: &table})
	if err != nil {
		return nil, err
	}
	records, err := readStream(ctx, streamsClient(r, r.Nodes[0]), described.Table.LatestStreamArn)
	events := map[string][][2]any{}
	for _, record := range records {
		image := record.Dynamodb.NewImage
		if record.EventName == streamtypes.OperationTypeRemove {
			image = record.Dynamodb.OldImage
		}
		key := image["pk"].(*streamtypes.AttributeValueMemberS).Value + "/" + image["sk"].(*streamtypes.AttributeValueMemberN).Value
		events[key] = append(events[key], [2]any{string(record.EventName), plainImage(image)})
	}
	return events, err
}

// plainImage is plainMap for the types that the recorded streams have.
func plainImage(image map[string]streamtypes.AttributeValue) map[string]any {
	plain := map[string]any{}
	for name, v := range image {
		plain[name] = plainImageValue(v)
	}
	return plain
}

func plainImageValue(v streamtypes.AttributeValue) map[string]any {
	switch v := v.(type) {
	case *streamtypes.AttributeValueMemberS:
		return map[string]any{"S": v.Value}
	case *streamtypes.AttributeValueMemberN:
		return map[string]any{"N": v.Value}
	case *streamtypes.AttributeValueMemberBOOL:
		return map[string]any{"BOOL": v.Value}
	case *streamtypes.AttributeValueMemberM:
		return map[string]any{"M": plainImage(v.Value)}
	case *streamtypes.AttributeValueMemberL:
		list := make([]any, len(v.Value))
		for i, e := range v.Value {
			list[i] = plainImageValue(e)
		}
		return map[string]any{"L": list}
	}
	return nil
}
