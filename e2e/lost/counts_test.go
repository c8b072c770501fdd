package lost

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/replication/antientropy"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// singles is regions of one node each on virtual time. The table starts in eu, with one partition.
type singles struct {
	*processtest.Deployment
	t  *testing.T
	eu *processtest.Node
}

func withSingles(t *testing.T, others []string, items int, test func(*singles)) {
	o := processtest.Options{
		Names: map[string][]string{"eu": {"eu"}}, Partitions: 1, Durable: true,
		Configure: func(c *process.Config) { c.Tuning.Indexes.MinPartitions = 1 },
	}
	for _, region := range others {
		o.Names[region] = []string{region}
	}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		s := &singles{d, t, d.At("eu")}
		s.eu.CreateTable(table)
		for i := range items {
			s.put(i, "red")
		}
		test(s)
	})
}

func (s *singles) put(key any, color string) {
	s.eu.Put(table, processtest.Item{"pk": processtest.S(fmt.Sprint(key)), "color": processtest.S(color)})
}

func (s *singles) update(in dynamodb.UpdateTableInput) error {
	in.TableName = aws.String(table)
	_, err := s.eu.Client.UpdateTable(s.t.Context(), &in)
	return err
}

func addReplicas(regions ...string) (in dynamodb.UpdateTableInput) {
	for _, region := range regions {
		in.ReplicaUpdates = append(in.ReplicaUpdates, types.ReplicationGroupUpdate{Create: &types.CreateReplicationGroupMemberAction{RegionName: &region}})
	}
	return in
}

func (s *singles) describe() *types.TableDescription {
	out, err := s.eu.Client.DescribeTable(s.t.Context(), &dynamodb.DescribeTableInput{TableName: aws.String(table)})
	must.Succeed(s.t, err)
	return out.Table
}

func (s *singles) addIndex() {
	must.Succeed(s.t, s.update(dynamodb.UpdateTableInput{
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("color"), AttributeType: types.ScalarAttributeTypeS}},
		GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{{Create: &types.CreateGlobalSecondaryIndexAction{
			IndexName:  aws.String("colors"),
			KeySchema:  []types.KeySchemaElement{{AttributeName: aws.String("color"), KeyType: types.KeyTypeHash}},
			Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
		}}},
	}))
}

func (s *singles) indexActive() bool {
	return s.describe().GlobalSecondaryIndexes[0].IndexStatus == types.IndexStatusActive
}

// loseItem removes an item from the store of eu without a trace, as a failed compaction of 68a1ba69 did.
func (s *singles) loseItem() { s.loseItems("eu", 1) }

// loseItems removes the first n items of a region.
func (s *singles) loseItems(region string, n int) {
	at := s.At(region)
	g, _ := at.Node().Peer(at.Record(table).Partitions[0].Group)
	items := layout.ItemKey(g.Machine().Keyspace(), nil)
	must.Succeed(s.t, at.Node().Host().Checkpoint(s.t.Context()))
	s.Stop(region)
	e, err := engine.Open(engine.Options{Dir: filepath.Join(at.Dir(), "state"), MemoryBudget: 32 << 20})
	must.Succeed(s.t, err)
	var b engine.Batch
	view := e.View()
	it := view.Iterate(items, layout.PrefixEnd(items), false)
	for range n {
		if !it.Next() {
			s.t.Fatal("the peer has too few items")
		}
		b.Delete(it.Key())
	}
	it.Close()
	view.Close()
	must.Succeed(s.t, e.Commit(&b))
	must.Succeed(s.t, e.Checkpoint())
	must.Succeed(s.t, e.Close())
	s.Start(region)
	time.Sleep(5 * time.Second) // for the links
}

func blocked(n *node.Node) bool {
	return slices.ContainsFunc(n.Checker.Status().Findings, func(f finding.Finding) bool { return f.State == finding.Blocked })
}

func (s *singles) awaitBlocked() {
	s.Await("a blocked repair", func() bool { return blocked(s.eu.Node()) })
}

// waitsForOperator checks that a copy completes only after "verify --keep".
func (s *singles) waitsForOperator(complete func() bool) {
	s.t.Helper()
	s.awaitBlocked()
	for range 3 {
		if time.Sleep(10 * time.Second); complete() {
			s.t.Fatal("a peer that lacks an item was copied")
		}
	}
	operate(s.t, s.Deployment, "eu", "/keep-copy/eu/"+table)
	s.Await("the copy", complete)
}

// operate calls an operator route, and reads its whole response.
func operate(t *testing.T, d *processtest.Deployment, host, path string) {
	t.Helper()
	req, err := http.NewRequest(http.MethodPost, d.At(host).OperationsURL+path, nil)
	must.Succeed(t, err)
	req.Host = "localhost" // an operator on the node's machine
	reply, err := d.HTTP.Do(req)
	must.Succeed(t, err)
	defer reply.Body.Close()
	if body, err := io.ReadAll(reply.Body); err != nil || reply.StatusCode >= 300 {
		t.Fatalf("%s: %s, %v", reply.Status, body, err)
	}
}

func (s *singles) waits(region string) string {
	return strings.Join(s.eu.Status(s.t.Context()).Tables[0].Waits[region], "; ")
}

func TestReplicaIsNotFilledByAnIncompletePeer(t *testing.T) {
	withSingles(t, []string{"us"}, 30, func(s *singles) {
		s.loseItem()
		must.Succeed(s.t, s.update(addReplicas("us")))
		s.Await("the reason", func() bool { return strings.Contains(s.waits("us"), "cannot be copied") })
		s.waitsForOperator(func() bool {
			return slices.ContainsFunc(s.describe().Replicas, func(r types.ReplicaDescription) bool {
				return *r.RegionName == "us" && r.ReplicaStatus == types.ReplicaStatusActive
			})
		})
		s.At("us").AwaitActive(table)
		if n := len(s.At("us").Scan(table)); n != 29 {
			s.t.Errorf("the replica has %d items", n)
		}
	})
}

func TestAntiEntropyDoesNotCopyFromAnIncompletePeer(t *testing.T) {
	withSingles(t, []string{"us"}, 30, func(s *singles) {
		s.eu.AddReplicas(table, "us")
		time.Sleep(15 * time.Second) // a comparison skips recent writes
		s.loseItem()
		s.loseItems("us", 2)
		compare := func() string {
			var v antientropy.Verified
			for err := error(nil); !v.Done; must.Succeed(s.t, err) {
				v, err = s.eu.Replicator().Repairer().Verify(s.t.Context(), table, v.Run)
			}
			return v.Results[0].Failure
		}
		if trouble := compare(); !strings.Contains(trouble, "cannot be copied") || len(s.At("us").Scan(table)) != 28 {
			s.t.Fatalf("the comparison ends with %q", trouble)
		}
		s.awaitBlocked()
		operate(s.t, s.Deployment, "eu", "/keep-copy/eu/"+table)
		if trouble := compare(); len(s.At("us").Scan(table)) < 29 {
			s.t.Errorf("the accepted copy repairs nothing: %q", trouble)
		}
	})
}

func TestIndexIsNotFilledByAnIncompletePeer(t *testing.T) {
	withSingles(t, nil, 30, func(s *singles) {
		s.loseItem()
		s.addIndex()
		s.waitsForOperator(s.indexActive)
	})
}

func TestPartitionedIndexIsNotFilledByAnIncompletePeer(t *testing.T) {
	withSingles(t, nil, 30, func(s *singles) {
		s.addIndex()
		s.Await("the index", s.indexActive)
		s.loseItem()
		_, err := s.eu.Client.TagResource(s.t.Context(), &dynamodb.TagResourceInput{
			ResourceArn: s.describe().TableArn, Tags: []types.Tag{{Key: aws.String("roundtable:partitioned-indexes"), Value: aws.String("on")}},
		})
		must.Succeed(s.t, err)
		s.waitsForOperator(func() bool {
			hidden := s.eu.Record(table).IndexTables
			return len(hidden) == 1 && hidden[0].IndexOf.Phase.ServesReads()
		})
	})
}

func TestPITRDoesNotArchiveAnIncompletePeer(t *testing.T) {
	withSingles(t, nil, 30, func(s *singles) {
		s.loseItem()
		_, err := s.eu.Client.UpdateContinuousBackups(s.t.Context(), &dynamodb.UpdateContinuousBackupsInput{
			TableName: aws.String(table), PointInTimeRecoverySpecification: &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: aws.Bool(true)},
		})
		must.Succeed(s.t, err)
		s.waitsForOperator(func() bool {
			if restored := s.eu.Record("restored"); restored != nil {
				return restored.Status == catalog.Active
			}
			// A restore may be refused, or wait for the first snapshot.
			_, _ = s.eu.Client.RestoreTableToPointInTime(s.t.Context(), &dynamodb.RestoreTableToPointInTimeInput{
				SourceTableName: aws.String(table), TargetTableName: aws.String("restored"), UseLatestRestorableTime: aws.Bool(true),
			})
			return false
		})
	})
}

func TestTableThatHasLostItsItemsIsNotEmpty(t *testing.T) {
	withSingles(t, []string{"us", "ap"}, 1, func(s *singles) {
		s.loseItem()
		in := addReplicas("us", "ap")
		in.MultiRegionConsistency = types.MultiRegionConsistencyStrong
		if err := s.update(in); err == nil || !strings.Contains(err.Error(), "count mismatch") {
			s.t.Errorf("the conversion to STRONG begins with %v", err)
		}
	})
}

func TestRecoveryReportsAnIncompletePeer(t *testing.T) {
	withSingles(t, nil, 30, func(s *singles) {
		s.loseItem()
		s.Stop("eu")
		c := node.Config{Dir: s.eu.Dir(), Region: "eu", Dial: s.Net.Dialer("eu"), MemoryBudget: 32 << 20}
		done, err := node.Recover(s.t.Context(), c, func(*recovery.Assessment) error { return nil })
		must.Succeed(s.t, err)
		if p := done.Partitions[0]; !p.Damaged || p.Missing {
			s.t.Errorf("the recovery reports %+v", p)
		}
	})
}
