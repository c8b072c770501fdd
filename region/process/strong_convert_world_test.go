package process_test

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// virtualRegion is a region of one node, on virtual time and a simulated network.
type virtualRegion struct {
	t       *testing.T
	name    string
	d       *processtest.Deployment
	skipped *atomic.Int64 // added to the clocks of all regions
	p       *process.Process
	client  *dynamodb.Client

	credentials string // file; empty accepts any credentials
}

var virtualNames = []string{"ap", "eu", "us"}

// withVirtualRegions runs a test on three regions, 40 ms apart.
func withVirtualRegions(t *testing.T, test func(t *testing.T, ap, eu, us *virtualRegion)) {
	synctest.Test(t, func(t *testing.T) {
		all, skipped := map[string]*virtualRegion{}, new(atomic.Int64)
		d := processtest.New(t, processtest.Options{
			Names: oneNodeEach(virtualNames), Durable: true, Configure: func(c *process.Config) { all[c.Node.Region].configure(c) },
		})
		for _, name := range virtualNames {
			all[name] = &virtualRegion{t: t, name: name, d: d, skipped: skipped, client: d.At(name).Client}
			defer all[name].stop()
			all[name].start()
		}
		time.Sleep(5 * time.Second)
		test(t, all["ap"], all["eu"], all["us"])
	})
}

func (r *virtualRegion) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatalf("region %s: %v", r.name, err)
	}
}

func (r *virtualRegion) start() {
	for _, other := range virtualNames {
		if other != r.name {
			r.d.Net.SetDelay(r.d.At(r.name).Name, r.d.At(other).Name, 20*time.Millisecond, 0)
		}
	}
	r.d.Start(r.name)
	r.p = r.d.At(r.name).Process
}

func (r *virtualRegion) configure(c *process.Config) {
	c.Credentials, c.ObjectStore, c.Node.MemoryBudget = r.credentials, objstore.Config{}, 32<<20
	c.Node.Now = func() time.Time { return time.Now().Add(time.Duration(r.skipped.Load())) }
	c.Node.Fatal = func(err error) {
		if !errors.Is(err, net.ErrClosed) { // stop closes the listener first
			r.t.Errorf("region %s failed: %v", r.name, err)
		}
	}
}

// stop ends the process without draining it.
func (r *virtualRegion) stop() {
	if r.p != nil {
		r.d.Net.Crash(r.d.At(r.name).Name)
		r.d.Stop(r.name)
		r.p = nil
	}
}

func (r *virtualRegion) await(what string, ok func() bool) {
	r.t.Helper()
	for start := time.Now(); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Since(start) > 3*time.Minute {
			r.t.Fatalf("region %s: timed out waiting for %s", r.name, what)
		}
	}
}

func (r *virtualRegion) record(table string) *catalog.Table {
	return r.p.Node().Catalog().State().Tables[table]
}

// shared is a table's record in the multi-region cluster, or nil.
func (r *virtualRegion) shared(table string) *catalog.Table {
	for _, c := range r.p.Clusters()[1:] {
		n := c.Node()
		if n == nil {
			continue
		}
		if t := n.Catalog().State().Tables[table]; t != nil {
			return t
		}
	}
	return nil
}

func (r *virtualRegion) awaitActive(table string) {
	r.t.Helper()
	r.await(table+" to be ACTIVE", func() bool { t := r.record(table); return t != nil && t.Status == catalog.Active })
}

func (r *virtualRegion) create(table string) {
	r.t.Helper()
	createTable(r.t, r.client, table)
	r.awaitActive(table)
}

// convert starts a conversion. The regions that are not replicas are witnesses.
func (r *virtualRegion) convert(table string, replicas ...string) error {
	in := &dynamodb.UpdateTableInput{TableName: &table, MultiRegionConsistency: types.MultiRegionConsistencyStrong}
	for _, name := range virtualNames {
		if slices.Contains(replicas, name) {
			in.ReplicaUpdates = append(in.ReplicaUpdates, types.ReplicationGroupUpdate{Create: &types.CreateReplicationGroupMemberAction{RegionName: &name}})
		} else if name != r.name {
			in.GlobalTableWitnessUpdates = []types.GlobalTableWitnessGroupUpdate{{Create: &types.CreateGlobalTableWitnessGroupMemberAction{RegionName: &name}}}
		}
	}
	_, err := r.client.UpdateTable(r.t.Context(), in)
	return err
}

// begin creates a table and starts its conversion.
func (r *virtualRegion) begin(table string, replicas ...string) {
	r.t.Helper()
	r.create(table)
	r.must(r.convert(table, replicas...))
}

func (r *virtualRegion) put(table string, key any) error {
	_, err := r.client.PutItem(r.t.Context(), &dynamodb.PutItemInput{TableName: &table, Item: map[string]types.AttributeValue{"pk": str(fmt.Sprint(key))}})
	return err
}

func (r *virtualRegion) wantItems(table string, want int32) {
	r.t.Helper()
	out, err := r.client.Scan(r.t.Context(), &dynamodb.ScanInput{TableName: &table, ConsistentRead: aws.Bool(true)})
	if r.must(err); out.Count != want {
		r.t.Errorf("region %s: table %s has %d items, want %d", r.name, table, out.Count, want)
	}
}

// wantStrong checks that all regions serve a table as soon as this one shows it as ACTIVE.
func (r *virtualRegion) wantStrong(table string, others ...*virtualRegion) {
	r.t.Helper()
	if r.awaitActive(table); r.record(table).Strong == nil {
		r.t.Fatalf("table %s was rolled back: %s", table, r.record(table).ConversionError)
	}
	for _, other := range others {
		other.must(other.put(table, other.name))
	}
	r.wantItems(table, int32(len(others)))
}

// wantRolledBack checks that a table becomes regional, and then writes ten items to it.
func (r *virtualRegion) wantRolledBack(table, reason string) {
	r.t.Helper()
	r.await("the rollback of "+table, func() bool { return r.record(table).Strong == nil })
	r.awaitActive(table)
	for i := range 10 {
		r.must(r.put(table, i))
	}
	for _, status := range r.p.Status(r.t.Context()).Tables {
		if status.Name == table && !strings.Contains(status.ConversionError, reason) {
			r.t.Errorf("table %s was rolled back because %q, want %q", table, status.ConversionError, reason)
		}
	}
}

func (r *virtualRegion) wantNoTrace(table string) {
	r.t.Helper()
	r.await("the removal of "+table, func() bool { return r.record(table) == nil && r.shared(table) == nil })
}
