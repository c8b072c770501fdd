package lost

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

// quarantine damages the table's only item in the value log, and has a scrub find that.
func (s *singles) quarantine() {
	s.eu.Put(table, largeItem)
	time.Sleep(5 * time.Second) // for replication
	s.Stop("eu")
	s.Start("eu")
	damage(s.t, s.eu.Dir(), "state/*.values")
	_, err := s.eu.Node().Verify(s.t.Context(), nil, integrity.VerifyOptions{}, nil)
	must.Succeed(s.t, err)
	s.awaitBlocked()
}

func TestDeletedTableKeepsNoUnreadableStream(t *testing.T) {
	withSingles(t, nil, 0, func(s *singles) {
		must.Succeed(s.t, s.update(dynamodb.UpdateTableInput{
			StreamSpecification: &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeKeysOnly},
		}))
		s.eu.AwaitActive(table)
		s.quarantine()
		_, err := s.eu.Client.DeleteTable(s.t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String(table)})
		must.Succeed(s.t, err)
		time.Sleep(30 * time.Second)
		if v, err := s.eu.Node().Verify(s.t.Context(), nil, integrity.VerifyOptions{}, nil); err != nil || len(v.Findings)+len(v.Unchecked) > 0 {
			s.t.Errorf("the verification reports %+v, %v", v, err)
		}
	})
}

func TestDamagedReplicaIsReplaced(t *testing.T) {
	withSingles(t, []string{"us"}, 1, func(s *singles) {
		s.eu.AddReplicas(table, "us")
		uncounted := func() []string { return s.eu.Status(s.t.Context()).Replication[0].Uncounted }
		if len(uncounted()) > 0 {
			s.t.Errorf("healthy tables are not counted: %v", uncounted())
		}
		s.quarantine()
		if !slices.Equal(uncounted(), []string{table}) {
			s.t.Errorf("the tables that are not counted: %v", uncounted())
		}
		_, err := s.eu.Client.DeleteTable(s.t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String(table)})
		must.Succeed(s.t, err)
		s.Await("the drain to say what it lacks", func() bool { return strings.Contains(s.waits("eu"), "not counted") })

		s.Stop("eu")
		c := node.Config{Dir: s.eu.Dir(), Region: "eu", Dial: s.Net.Dialer("eu"), MemoryBudget: 32 << 20}
		if _, err := node.Recover(s.t.Context(), c, func(*recovery.Assessment) error { return nil }); err == nil || !strings.Contains(err.Error(), "force-delete") {
			s.t.Errorf("the salvage ends with %v", err)
		}

		s.Start("eu")
		operate(s.t, s.Deployment, "eu", "/replication/"+table+"/eu/force-delete")
		time.Sleep(2 * time.Minute)
		s.At("us").AddReplicas(table, "eu")
		if n := len(s.eu.Scan(table)); n != 2 {
			s.t.Errorf("the new replica has %d items", n)
		}
	})
}

var largeItem = processtest.Item{"pk": processtest.S("large"), "padding": processtest.S(strings.Repeat("x", 20_000))}

// quarantineAlone damages largeItem at a node that has no quorum.
func (w *world) quarantineAlone(host string, n *node.Node, pattern string) {
	must.Succeed(w.t, n.Host().Checkpoint(w.t.Context()))
	damage(w.t, w.At(host).Dir(), pattern)
	_, err := n.Verify(w.t.Context(), nil, integrity.VerifyOptions{}, nil)
	must.Succeed(w.t, err)
	w.await("a blocked repair", func() bool { return blocked(n) })
}

func TestRecoveryBackfillsADamagedReplica(t *testing.T) {
	inWorld(t, abc, func(w *world) {
		w.StartAll()
		a := w.At("a")
		a.CreateTable(table)
		a.AddReplicas(table, "eu")
		a.Split(table)
		for i := range 20 {
			must.Succeed(w.t, w.put("a", i))
		}
		a.Put(table, largeItem)
		time.Sleep(5 * time.Second)
		w.lose("b", "c")
		w.quarantineAlone("a", a.Node(), "state/*.values")
		w.Stop("a")

		c := node.Config{Dir: a.Dir(), Region: "us", Dial: w.Net.Dialer("a"), MemoryBudget: 32 << 20}
		interrupted, interrupt := context.WithCancel(w.t.Context())
		defer interrupt()
		if _, err := node.Recover(interrupted, c, func(*recovery.Assessment) error { interrupt(); return nil }); !errors.Is(err, context.Canceled) {
			w.t.Fatalf("the interrupted recovery ends with %v", err)
		}
		done, err := node.Recover(w.t.Context(), c, func(*recovery.Assessment) error { return nil })
		must.Succeed(w.t, err)
		lost := slices.DeleteFunc(done.Partitions, func(p recovery.PartitionAssessment) bool { return !p.Missing && !p.Damaged })
		if len(lost) != 1 || !lost[0].Missing || !lost[0].Damaged {
			w.t.Errorf("the recovery reports %+v", lost)
		}
		w.Start("a")
		a.AwaitActive(table)
		w.holds("a", 21)
	})
}

func TestRecoveryOfADamagedStrongTableNeedsConsent(t *testing.T) {
	inWorld(t, []string{"us"}, func(w *world) {
		w.deploy(false)
		w.At("us").Put(table, largeItem)
		time.Sleep(time.Second)
		w.lose("eu", "ap")
		w.quarantineAlone("us", w.embedded("us"), "unions/*/state/*.values")
		w.refuses("us", "damaged")
		w.recovers("us", "accept-missing")
		w.await("the move to say why it waits", func() bool {
			move := w.At("us").Record(table).Moving()
			return move != nil && strings.Contains(move.Stalled, "count mismatch")
		})
		operate(w.t, w.Deployment, "us", "/keep-copy/"+string(w.embedded("us").ID())+"/"+table)
		w.becomesRegional("us", strongItems)
	})
}
