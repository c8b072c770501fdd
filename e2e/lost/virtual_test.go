package lost

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/replication/strong"
)

// world is three regions on virtual time. Hosts eu and ap are regions of one node, and the hosts
// in us form the third.
type world struct {
	*processtest.Deployment
	t      *testing.T
	us     []string
	faults node.Faults
	// keepEmbedded makes lose spare the directories of embedded nodes.
	keepEmbedded bool
}

func inWorld(t *testing.T, us []string, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, us: us}
		w.Deployment = processtest.New(t, processtest.Options{
			Names: map[string][]string{"eu": {"eu"}, "ap": {"ap"}, "us": us}, Gossip: []string{"us"}, Partitions: 3, Durable: true,
			Configure: func(c *process.Config) { c.Node.Faults, c.ObjectStore = w.faults, objstore.Config{} },
		})
		test(w)
	})
}

func (w *world) lose(hosts ...string) {
	w.Stop(hosts...)
	for _, host := range hosts {
		entries, err := os.ReadDir(w.At(host).Dir())
		must.Succeed(w.t, err)
		for _, e := range entries {
			if !w.keepEmbedded || e.Name() != datadir.EmbeddedDir {
				must.Succeed(w.t, os.RemoveAll(filepath.Join(w.At(host).Dir(), e.Name())))
			}
		}
	}
}

func (w *world) await(what string, ok func() bool) {
	w.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(250 * time.Millisecond) {
		if time.Now().After(end) {
			w.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (w *world) embedded(host string) *node.Node { return w.At(host).Clusters()[1].Node() }

const strongItems = 30

// deploy starts all regions and fills a strong table, of which us is a replica or the witness.
func (w *world) deploy(witness bool) {
	w.StartAll()
	time.Sleep(5 * time.Second)
	must.Succeed(w.t, sdk.CreateTable(w.t.Context(), w.At("eu").Client, table))
	in := &dynamodb.UpdateTableInput{TableName: aws.String(table), MultiRegionConsistency: types.MultiRegionConsistencyStrong}
	for _, region := range []string{"ap", "us"} {
		if region == "us" && witness {
			in.GlobalTableWitnessUpdates = []types.GlobalTableWitnessGroupUpdate{{Create: &types.CreateGlobalTableWitnessGroupMemberAction{RegionName: &region}}}
		} else {
			in.ReplicaUpdates = append(in.ReplicaUpdates, types.ReplicationGroupUpdate{Create: &types.CreateReplicationGroupMemberAction{RegionName: &region}})
		}
	}
	_, err := w.At("eu").Client.UpdateTable(w.t.Context(), in)
	must.Succeed(w.t, err)
	w.await("the strong table", func() bool { t := w.At("eu").Record(table); return t.Strong != nil && t.Status == catalog.Active })
	time.Sleep(15 * time.Second) // for the peers to spread
	for i := range strongItems {
		must.Succeed(w.t, w.put("eu", i))
	}
	time.Sleep(time.Second)
}

func (w *world) put(host string, key any) error {
	_, err := w.At(host).Client.PutItem(w.t.Context(), &dynamodb.PutItemInput{
		TableName: aws.String(table), Item: map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: fmt.Sprint(key)}},
	})
	return err
}

func (w *world) holds(host string, items int) {
	w.t.Helper()
	if held, err := sdk.Scan(w.t.Context(), w.At(host).Client, table); err != nil || len(held) != items {
		w.t.Fatalf("node %s finds %d items, want %d: %v", host, len(held), items, err)
	}
}

// becomesRegional waits for the end of a recovery, and checks that every key range takes writes.
func (w *world) becomesRegional(host string, items int) {
	w.t.Helper()
	w.await("a regional table", func() bool {
		t := w.At(host).Record(table)
		return t != nil && t.Strong == nil && t.Status == catalog.Active
	})
	w.holds(host, items)
	for i := range strongItems {
		must.Succeed(w.t, w.put(host, i))
	}
}

// recoverStrong calls the route behind "recover --lost-regions eu,ap".
func (w *world) recoverStrong(host, what string) (*strong.RecoveryReport, error) {
	req, err := http.NewRequest(http.MethodPost, w.At(host).OperationsURL+"/recover/eu,ap/"+what, nil)
	must.Succeed(w.t, err)
	req.Host = "localhost" // an operator on the node's machine
	reply, err := w.HTTP.Do(req)
	must.Succeed(w.t, err)
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if must.Succeed(w.t, err); reply.StatusCode != http.StatusOK {
		return nil, errors.New(string(body))
	}
	report := new(strong.RecoveryReport)
	return report, json.Unmarshal(body, report)
}

func (w *world) recovers(host, what string) *strong.RecoveryReport {
	w.t.Helper()
	report, err := w.recoverStrong(host, what)
	must.Succeed(w.t, err)
	return report
}

func (w *world) refuses(host, reason string) {
	w.t.Helper()
	if _, err := w.recoverStrong(host, "confirm"); err == nil || !strings.Contains(err.Error(), reason) {
		w.t.Fatalf("recovery ends with %v, want %q", err, reason)
	}
}

// recoverRegion loses all other disks of us, and recovers the region from that of host.
func (w *world) recoverRegion(host string) (lost []string) {
	lost = slices.DeleteFunc(slices.Clone(w.us), func(other string) bool { return other == host })
	w.lose(lost...)
	w.Stop(host)
	c := node.Config{Dir: w.At(host).Dir(), Region: "us", Dial: w.Net.Dialer(host), MemoryBudget: 32 << 20}
	_, err := node.Recover(w.t.Context(), c, func(r *recovery.Assessment) error {
		stored, err := strong.Inspect(c, r.Catalog)
		if len(stored) != 1 || stored[0].Err != nil || stored[0].Misplaced || len(stored[0].Tables) != 1 || stored[0].Tables[0].Name != table {
			w.t.Errorf("the disk's strong tables are reported as %+v", stored)
		}
		return err
	})
	must.Succeed(w.t, err)
	w.Start(host)
	return lost
}
