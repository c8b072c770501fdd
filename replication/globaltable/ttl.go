package globaltable

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// Every replica expires items and replicates the deletions. So a TTL change is in effect only when
// all replicas have applied it and have delivered what they deleted before. Each region then
// acknowledges it in the setting "ttlAck/REGION", which takes the version of the change and is true
// if TTL is on.
const (
	ttlSetting    = "expires"
	ttlAckSetting = "ttlAck/"
)

// ttlBarrier tracks the delivery of the changes that a region made before a TTL change.
type ttlBarrier struct {
	setting hlc.Version
	// heads is a position in each partition's change log, taken after it applied the setting.
	heads map[uint64]uint64
}

// ttlTracker acknowledges TTL changes for this region, and waits for the acknowledgments of the others.
type ttlTracker struct {
	local    *localRegion
	updater  *updater
	progress senderProgress
	logger   *slog.Logger

	// barriers, by table ID, belongs to the goroutine that runs the jobs.
	barriers map[string]ttlBarrier
}

// awaitTTL implements Manager.AwaitTTL.
func (tt *ttlTracker) awaitTTL(ctx context.Context, t *catalog.Table) error {
	for g := t.Global; g != nil; {
		changed := tt.local.catalog.Changed()
		current, ok := tt.local.table(g.ID)
		if !ok {
			return storage.Errorf(storage.ResourceNotFound, "table %s is no longer replicated", t.Name)
		}
		region := pendingTTL(current.Global, g.Each[ttlSetting], tt.local.self)
		if region == "" {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait for region %s to apply the TTL setting: %w", region, context.Cause(ctx))
		}
	}
	return nil
}

// pendingTTL names a region that may still act on a setting older than want, or "" if none may.
func pendingTTL(g *catalog.Global, want catalog.Setting, self string) string {
	for _, region := range g.Others(self) {
		if ttlPendingIn(g, want, region) {
			return region
		}
	}
	return ""
}

func ttlPendingIn(g *catalog.Global, want catalog.Setting, region string) bool {
	member := g.Members[region]
	ack, acked := g.Each[ttlAckSetting+region]
	// An invited region sets CanDrain when it creates the table. A replica added later never had an older setting.
	exists := member.CanDrain || member.Status != catalog.ReplicaCreating
	expected := exists && (acked || want.Version.Newer(member.Version))
	return expected && supersedes(want, ack)
}

// supersedes reports whether want ends deletions that a region may have made since ack. Enabling
// TTL where it was off ends none.
func supersedes(want, ack catalog.Setting) bool {
	return want.Version.Newer(ack.Version) && (want.Value == nil || ack.Value != nil)
}

// acknowledgeTTL acknowledges the TTL changes that have taken effect in this region.
func (tt *ttlTracker) acknowledgeTTL(ctx context.Context, s *catalog.State) {
	name, waiting := ttlAckSetting+tt.local.self, map[string]ttlBarrier{}
	for _, t := range s.Tables {
		if t.Global == nil || t.Status == catalog.Deleting || !t.Global.Shared(tt.local.self) {
			continue
		}
		want, ack := t.Global.Each[ttlSetting], t.Global.Each[name]
		if !want.Version.Newer(ack.Version) {
			continue
		}
		barrier := tt.barriers[t.ID]
		if barrier.setting != want.Version {
			barrier = ttlBarrier{setting: want.Version, heads: map[uint64]uint64{}}
		}
		if supersedes(want, ack) && !tt.passTTLBarrier(ctx, t, barrier) {
			waiting[t.ID] = barrier
			continue
		}
		if want.Value != nil {
			want.Value = encode(true)
		}
		err := tt.updater.update(ctx, t, func(t *catalog.Table) error {
			if !want.Version.Newer(t.Global.Each[name].Version) {
				return errUnchanged
			}
			putSetting(t.Global, name, want.Value, want.Version)
			return nil
		})
		if err != nil && ctx.Err() == nil {
			tt.logger.Warn("globaltable: failed to acknowledge a TTL change, will retry", "table", t.Name, "error", err)
		}
	}
	tt.barriers = waiting
}

// passTTLBarrier reports whether all partitions have t's settings, and all other replicas have
// their changes up to then. Later writes do not hold it back.
func (tt *ttlTracker) passTTLBarrier(ctx context.Context, t *catalog.Table, b ttlBarrier) bool {
	for _, region := range t.Global.Others(tt.local.self) {
		senders, err := tt.progress(ctx, t.Global.ID, region)
		if err != nil {
			return false
		}
		delivered := map[uint64]bool{}
		for _, s := range senders {
			if !s.Registered || s.Epoch < t.Epoch {
				continue
			}
			// A scan that replaces a backlog moves the cursor past deletions that it has yet to send.
			if s.Phase == sender.Scan && t.Global.Members[region].Status == catalog.ReplicaActive {
				continue
			}
			head, ok := b.heads[s.Group]
			if now := s.Head(); !ok || now < head { // a recovered partition may have a shorter log
				head, b.heads[s.Group] = now, now
			}
			delivered[s.Group] = delivered[s.Group] || s.Acked >= head
		}
		for _, p := range t.Partitions {
			if !delivered[uint64(p.Group)] {
				return false
			}
		}
	}
	return true
}
