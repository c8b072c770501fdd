package strong

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/internal/protection"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// A region gives each change of its replica's protection a version in its own record, and then copies it to
// the cluster's. The cluster therefore has a newer version only if the region has lost it.

// syncProtection publishes the protection of this region's replica, and restores what the region has lost.
// It returns the region's record.
func (r *replicas) syncProtection(ctx context.Context, t, shared *catalog.Table, l *embedded.Node) (*catalog.Table, error) {
	if min(r.state().Region.Level, l.Catalog().State().Region.Level) < command.VersionReplicaProtection {
		return t, nil
	}
	if changed, _ := reconcileProtection(t.Clone(), shared, r.region, time.Now()); changed {
		// The embedded node may have been rolled back together with the region.
		if err := l.Catalog().Refresh(ctx); err != nil {
			return t, err
		}
		latest, ok := l.Catalog().State().TableByID(shared.ID)
		if !ok {
			return t, nil
		}
		var restored []string
		updated := t
		err := r.updateLocal(ctx, t, func(now *catalog.Table) {
			_, restored = reconcileProtection(now, latest, r.region, time.Now())
			updated = now
		})
		if err != nil {
			return t, err
		}
		if t = updated; len(restored) > 0 {
			r.logger.Warn("restored settings that this region's replica had lost", "table", t.Name, "settings", restored)
		}
	}
	if !mergeProtection(shared.Clone(), t) {
		return t, nil
	}
	_, err := l.UpdateTable(ctx, shared.Name, func(now *catalog.Table) error {
		if now.ID != shared.ID {
			return errSuperseded
		}
		mergeProtection(now, t)
		return nil
	})
	if err != nil {
		return t, fmt.Errorf("publish the replica's protection: %w", err)
	}
	return t, nil
}

// ConfirmProtection returns nil if no multi-region cluster has newer protection for one of this region's replicas
// than this node's catalog.
func (s *Store) ConfirmProtection(ctx context.Context) error {
	refreshed := map[string]*embedded.Node{}
	for _, name := range slices.Sorted(maps.Keys(s.state().Tables)) {
		t := s.state().Tables[name]
		if t == nil || t.Local() || t.Status == catalog.Deleting {
			continue
		}
		if refreshed[t.Strong.Cluster] == nil {
			l, _, err := latestRecord(ctx, s.nodes, t)
			if err != nil {
				return err
			}
			refreshed[t.Strong.Cluster] = l
		}
		shared, ok := refreshed[t.Strong.Cluster].Catalog().State().TableByID(t.Strong.ID)
		if !ok {
			continue
		}
		if _, lost := reconcileProtection(t.Clone(), shared, s.region, time.Now()); len(lost) > 0 {
			return errors.New("the policies of a strong table are being restored")
		}
	}
	return nil
}

// reconcileProtection gives versions to the changes in a region's record t, and restores the other settings
// if the cluster's record has newer ones.
func reconcileProtection(t, shared *catalog.Table, region string, now time.Time) (changed bool, restored []string) {
	settings := map[string]catalog.Setting{}
	for _, name := range protection.Names(region) {
		own, recorded := t.Protection[name]
		published, value := shared.Protection[name], protection.Value(t, name)
		unchanged := bytes.Equal(value, own.Value)
		switch {
		case published.Version.Newer(own.Version) && (unchanged || !recorded) && protection.Restore(t, name, published.Value) == nil:
			own, changed, restored = published, true, append(restored, name)
		case !recorded || !unchanged:
			at := max(hlc.FromMillis(now.UnixMilli()), own.Version.Time.Next(), published.Version.Time.Next())
			own, changed = catalog.Setting{Version: hlc.Version{Time: at, Region: region}, Value: value}, true
		}
		settings[name] = own
	}
	t.Protection = settings
	return changed, restored
}

// mergeProtection copies the newer settings of a region's record to the cluster's, and reports whether there were any.
func mergeProtection(shared, t *catalog.Table) (changed bool) {
	merged := map[string]catalog.Setting{}
	maps.Copy(merged, shared.Protection)
	for name, s := range t.Protection {
		if s.Version.Newer(merged[name].Version) {
			merged[name], changed = s, true
		}
	}
	shared.Protection = merged
	return changed
}

// restoreProtection gives a replica that is about to be created the protection that it had before its region was lost.
func restoreProtection(replica, shared *catalog.Table, region string) error {
	replica.DeletionProtection = slices.Contains(shared.Strong.Protected, region) // all that is published at cluster version 12
	for _, name := range protection.Names(region) {
		if s, ok := shared.Protection[name]; ok {
			if err := protection.Restore(replica, name, s.Value); err != nil {
				return err
			}
			if replica.Protection == nil {
				replica.Protection = map[string]catalog.Setting{}
			}
			replica.Protection[name] = s
		}
	}
	return nil
}
