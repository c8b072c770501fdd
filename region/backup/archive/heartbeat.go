package archive

import (
	"context"
	"maps"
	"sync"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// heartbeat raises the resolved time of one version of a manifest. Heartbeats are overwritten: losing one, or
// reading an old one, yields an earlier time that is still true.
type heartbeat struct {
	Epoch    uint64 `json:"epoch"`
	Sequence uint64 `json:"sequence"`
	Resolved Time   `json:"resolved"`
}

func heartbeatOf(m *Manifest) heartbeat { return heartbeat{m.Epoch, m.Sequence, m.Resolved} }

// extends reports whether the heartbeat has a later time for m.
func (h heartbeat) extends(m *Manifest) bool {
	return h.Epoch == m.Epoch && h.Sequence == m.Sequence && h.Resolved > m.Resolved
}

// ownHeartbeat is the one that a directory has to itself.
type ownHeartbeat struct {
	heartbeat
	// Oldest is the oldest version of the manifest that had not been deleted. Listings start there, because in a
	// versioned bucket they would otherwise pass a delete marker for each earlier version.
	Oldest string `json:"oldest,omitempty"`
}

func (d Dir) heartbeat() string { return d.in(heartbeatArea) + "resolved" }

// readHeartbeat returns the zero value for a missing or damaged heartbeat.
func (a *Archive) readHeartbeat(ctx context.Context, dir Dir) (beat ownHeartbeat, _ error) {
	if err := a.objects.getJSON(ctx, dir.heartbeat(), nil, &beat); !Permanent(err) {
		return beat, err
	}
	return ownHeartbeat{}, nil
}

// sharedHeartbeats has the heartbeats of a region's idle PITR archives, by name.
type sharedHeartbeats map[string]heartbeat

// sharedHeartbeats is outside all directories, so earlier releases ignore it.
func (d Dir) sharedHeartbeats() string {
	return heartbeatArea + escape(d.Region) + "/" + escape(d.RegionID) + "/all"
}

// sharedReader returns the shared heartbeats of a directory's region.
type sharedReader func(context.Context, Dir) (sharedHeartbeats, error)

// readShared returns nil if the object is missing or damaged.
func (a *Archive) readShared(ctx context.Context, region Dir) (all sharedHeartbeats, _ error) {
	if err := a.objects.getJSON(ctx, region.sharedHeartbeats(), nil, &all); !Permanent(err) {
		return all, err
	}
	return nil, nil
}

// readSharedOnce returns a readShared that downloads each region's object once, and is safe for concurrent use.
func (a *Archive) readSharedOnce() sharedReader {
	var regions sync.Map
	return func(ctx context.Context, dir Dir) (sharedHeartbeats, error) {
		read, _ := regions.LoadOrStore(dir.sharedHeartbeats(), sync.OnceValues(func() (sharedHeartbeats, error) { return a.readShared(ctx, dir) }))
		return read.(func() (sharedHeartbeats, error))()
	}
}

// SharesHeartbeat reports whether readers look for m's heartbeat in the object that WriteSharedHeartbeats writes.
// Earlier releases do not, so archives with the default interval keep to their own. So does a branch, which may be a copy's.
func (m *Manifest) SharesHeartbeat() bool {
	return m.Interval() > objstore.DefaultPITRInterval && m.Move() == ""
}

// WriteSharedHeartbeats is WriteResolved for many manifests of one region, with two requests in all. It keeps the
// heartbeats of the other archives for which keep returns true.
func (a *Archive) WriteSharedHeartbeats(ctx context.Context, region Dir, manifests []*Manifest, keep func(name string) bool) error {
	stored, err := a.readShared(ctx, region)
	if err != nil {
		return err
	}
	all := sharedHeartbeats{}
	maps.Copy(all, stored)
	maps.DeleteFunc(all, func(name string, _ heartbeat) bool { return !keep(name) })
	for _, m := range manifests {
		all[m.Dir.Name] = heartbeatOf(m)
	}
	_, err = a.objects.putJSON(ctx, region.Region, region.sharedHeartbeats(), all)
	return err
}

// DeleteSharedHeartbeats removes a region's object, if it has one.
func (a *Archive) DeleteSharedHeartbeats(ctx context.Context, region Dir) error {
	return a.store.Delete(ctx, region.sharedHeartbeats())
}

// readCurrent returns the current manifest of exactly this directory or branch.
func (a *Archive) readCurrent(ctx context.Context, dir Dir, shared sharedReader) (*Manifest, error) {
	// The heartbeat is read first, so it is either for this manifest or older.
	beat, err := a.readHeartbeat(ctx, dir)
	if err != nil {
		return nil, err
	}
	m, err := a.readManifest(ctx, dir, beat.Oldest)
	if err != nil {
		return nil, err
	}
	if beat.extends(m) {
		m.Resolved = beat.Resolved
	}
	if m.SharesHeartbeat() {
		all, err := shared(ctx, dir)
		if err != nil {
			return nil, err
		}
		if beat := all[dir.Name]; beat.extends(m) {
			m.Resolved = beat.Resolved
		}
	}
	if err := a.readDamage(ctx, m); err != nil {
		return nil, err
	}
	return m, nil
}

// RefreshManifest is ReadManifest for a reader that polls and already has m. While the table is idle
// it takes a single request. The result may then miss a newer manifest, which the next call finds.
func (a *Archive) RefreshManifest(ctx context.Context, m *Manifest) (*Manifest, error) {
	// After an error, ReadManifest tries again.
	var beat heartbeat
	if m.SharesHeartbeat() {
		all, _ := a.readShared(ctx, m.Dir)
		beat = all[m.Dir.Name]
	} else {
		own, _ := a.readHeartbeat(ctx, m.Dir)
		beat = own.heartbeat
	}
	if !beat.extends(m) {
		return a.ReadManifest(ctx, m.Dir)
	}
	refreshed := *m
	refreshed.Resolved = beat.Resolved
	return &refreshed, nil
}
