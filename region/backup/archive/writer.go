package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const (
	// keptManifests lets an operator fall back to an older version by deleting a damaged one.
	keptManifests = 3
	// listInterval is how long a writer relies on the versions that it remembers.
	listInterval = 10 * time.Minute
)

// ManifestWriter writes the manifests of one directory or branch, in one epoch. It remembers their versions,
// because a listing costs as much as an upload. It is not safe for concurrent use.
type ManifestWriter struct {
	archive *Archive
	// versions are those that have not been deleted, oldest first.
	versions []string
	listed   time.Time
}

// NewManifestWriter returns a writer that knows no versions yet.
func (a *Archive) NewManifestWriter() *ManifestWriter { return &ManifestWriter{archive: a} }

// WriteManifest increments m.Sequence and stores m. It returns ErrSuperseded if readers see
// another writer's manifest instead.
func (a *Archive) WriteManifest(ctx context.Context, m *Manifest) error {
	return a.NewManifestWriter().WriteManifest(ctx, m)
}

// WriteManifest is like that of Archive. In a PITR archive it notices a successor by the heartbeat that follows that
// writer's first manifest. It takes up to listInterval to notice one that writes none, as earlier releases do.
func (w *ManifestWriter) WriteManifest(ctx context.Context, m *Manifest) error {
	a := w.archive
	version, err := a.putManifest(ctx, m)
	if err != nil {
		return err
	}
	w.versions = append(w.versions, version)
	var beat ownHeartbeat
	if m.Dir.continuous() {
		if beat, err = a.readHeartbeat(ctx, m.Dir); err != nil {
			return err
		}
		if beat.Epoch == m.Epoch && time.Since(w.listed) < listInterval {
			w.deleteOld(ctx, m.Dir)
			return nil
		}
	}
	stored, err := a.versionsFrom(ctx, m.Dir, beat.Oldest)
	if err != nil {
		return err
	}
	w.versions = slices.Compact(slices.Sorted(slices.Values(append(stored, w.versions...))))
	if w.deleteOld(ctx, m.Dir); w.versions[len(w.versions)-1] != version {
		return ErrSuperseded
	}
	if !m.Dir.continuous() {
		return nil
	}
	if err = w.WriteResolved(ctx, m); err == nil {
		w.listed = time.Now()
	}
	return err
}

// WriteResolved is like that of Archive.
func (w *ManifestWriter) WriteResolved(ctx context.Context, m *Manifest) error {
	w.listed = time.Time{} // this may overwrite a successor's heartbeat
	beat := ownHeartbeat{heartbeat: heartbeatOf(m)}
	if len(w.versions) > 0 {
		beat.Oldest = w.versions[0]
	}
	_, err := w.archive.objects.putJSON(ctx, m.Dir.Region, m.Dir.heartbeat(), beat)
	return err
}

// deleteOld leaves what it fails to delete to the next write.
func (w *ManifestWriter) deleteOld(ctx context.Context, dir Dir) {
	for len(w.versions) > keptManifests && w.archive.deleteVersion(ctx, dir, w.versions[0]) == nil {
		w.versions = w.versions[1:]
	}
}

// putManifest stores the next version of m, followed by its commit marker.
func (a *Archive) putManifest(ctx context.Context, m *Manifest) (version string, _ error) {
	if err := m.validate(); err != nil {
		return "", invalid("manifest of %s: %v", m.Dir, err)
	}
	m.Account = cmp.Or(m.Account, a.account)
	m.Sequence++
	version = fmt.Sprintf("%016x-%016x-%s", m.Epoch, m.Sequence, uniqueName())
	if _, err := a.objects.putJSON(ctx, m.Dir.Region, m.Dir.in(manifestArea)+version, m); err != nil {
		return "", err
	}
	if err := objstore.PutBytes(ctx, a.store, m.Dir.in(commitArea)+version, nil); err != nil {
		return "", fmt.Errorf("commit manifest of %s: %w", m.Dir, err)
	}
	return version, nil
}
