package archiver_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// holdConversion begins a conversion that cannot reach its handover until the network heals, because
// region ap is cut off. It returns the new partitions, once region us has voted.
func (r *rig) holdConversion() hosted.Located {
	r.Helper()
	r.node.CreateTable("first")
	r.node.MakeStrong("first", "us", "ap") // bootstrapping the cluster needs all regions
	for _, other := range []string{"eu-1", "us-1"} {
		r.d.Net.SetDelay(other, "ap-1", 100*time.Millisecond, 0)
	}
	r.must(r.beginConversion())
	r.d.Net.Cut("eu-1", "ap-1")
	r.d.Net.Cut("us-1", "ap-1")
	r.d.Await("the vote of us", func() bool {
		t := r.d.At("us").Record(orders)
		return t != nil && t.Strong.Serves("us")
	})
	shared := r.node.Clusters()[1].Node()
	r.must(shared.Catalog().Refresh(r.ctx))
	return hosted.Located{Table: shared.Catalog().State().Tables[orders], Node: shared}
}

func (r *rig) finishConversion() {
	r.Helper()
	r.d.Net.HealAll()
	for _, region := range []string{"eu", "us"} {
		r.d.At(region).AwaitActive(orders)
	}
}

// The origin's captures reach the new partitions only after the other regions have voted.
func TestReplicaTakesNoWritesBeforeTheHandover(t *testing.T) {
	run(t, threeRegions, func(eu *rig) {
		us := eu.at("us")
		eu.enable(0)
		eu.put(4, "regional")
		regional := eu.mark()
		eu.node.Split(orders)
		eu.remove("k0", "k1", "k2", "k3")
		eu.holdConversion()
		_, err := us.node.Client.PutItem(eu.ctx, &dynamodb.PutItemInput{TableName: new(orders), Item: itemOf("early", "")})
		if !errors.As(err, new(*types.ResourceNotFoundException)) {
			eu.Errorf("a write before the commit: %v", err)
		}
		eu.finishConversion()
		us.put(8, "in the parents")
		strong := eu.mark()
		eu.node.Split(orders) // the children reuse the group IDs of regional partitions
		us.put(4, "in the children")
		eu.check(regional, strong, eu.mark())
		eu.checkNoGaps()
	})
}

func TestLateRegistrationIsAGap(t *testing.T) {
	run(t, threeRegions, func(eu *rig) {
		eu.enable(0)
		eu.put(1, "regional")
		regional := eu.mark()
		eu.remove("k0")
		to := eu.holdConversion()
		cuttingOver, journal := eu.node.Record(orders), eu.node.Env().Feed.At(to)
		// The handover saves its progress, but finds no room for its consumer.
		for i := range limits.MaxJournalConsumers {
			_, err := journal.Register(eu.ctx, to.Table, feed.Registration{Name: fmt.Sprint("filler/", i)})
			eu.must(err)
		}
		eu.failUploads("manifests/") // the archiver cannot record the missing registration
		eu.finishConversion()
		eu.put(3, "in no journal")
		missed := eu.mark()
		if w := eu.window(); len(w.Gaps) != 1 || !w.Gaps[0].To.IsZero() {
			eu.Errorf("the window does not show the open gap: %+v", w)
		}
		eu.must(journal.Remove(eu.ctx, to.Table, "filler/0"))
		eu.must(eu.service().RegisterLate(eu.ctx, cuttingOver, to))
		eu.must(journal.Remove(eu.ctx, to.Table, "filler/1"))
		eu.healStore()

		eu.d.Await("the archive to pass the writes", func() bool { return eu.window().Latest.After(missed.at) })
		eu.check(regional, eu.mark())
		if eu.refused(missed.at).Gap == nil {
			eu.Errorf("the window is %+v", eu.window())
		}
	})
}

// uploadedBy returns the state of a capture in partitions that have each uploaded some segments.
func uploadedBy(partitions int, resolved archive.Time) archiver.Uploaded {
	u := archiver.Uploaded{Resolved: resolved}
	for group := range uint64(partitions) {
		sum := sha256.Sum256(fmt.Append(nil, group))
		ref := archive.Ref{ID: fmt.Sprintf("changes/2000010100/%x", sum[:10]), Sum: sum[:], Bytes: 1 << 20, Min: 1, Max: uint64(resolved)}
		head := journal.Position{Group: group, Epoch: 1, Seq: group}
		u.Partitions = append(u.Partitions, archive.Partition{Group: group, Changes: archive.Chain{Index: ref, Recent: []archive.Ref{ref, ref}}})
		u.Cursors, u.Histories = append(u.Cursors, head), append(u.Histories, feed.History{Head: head})
	}
	return u
}

func TestHandoverOfTheLargestTable(t *testing.T) {
	archiver.ShortenDays(t, time.Hour)
	run(t, oneNode, func(r *rig) {
		r.enable(0)
		parts := func() int { return strings.Count(fmt.Sprint(r.service().Records(r.ctx)), "backup-handover-parts/") }
		// The second handover repeats the first.
		for i, partitions := range []int{catalog.MaxTablePartitions, 2} {
			want := uploadedBy(partitions, archive.Time(i+1))
			got, err := r.service().SaveAndLoadHandover(r.ctx, r.node.Record(orders), want)
			r.must(err)
			if !reflect.DeepEqual(got, []archiver.Uploaded{want}) {
				r.Errorf("the handover of %d partitions changed", partitions)
			}
		}
		r.d.Await("the replaced parts to be deleted", func() bool { return parts() <= 1 })
		time.Sleep(10 * time.Second)
		if parts() != 1 {
			r.Error("the part in use was deleted")
		}
		r.must(r.service().DisablePITR(r.ctx, orders))
		r.awaitClean()
	})
}
