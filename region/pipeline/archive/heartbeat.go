package archive

import "context"

// heartbeat raises the resolved time of one version of a manifest. It is a directory's only
// overwritten metadata: losing it, or reading an old one, yields an earlier time that is still true.
type heartbeat struct {
	Epoch    uint64 `json:"epoch"`
	Sequence uint64 `json:"sequence"`
	Resolved Time   `json:"resolved"`
}

func (d Dir) heartbeat() string { return d.in(heartbeatArea) + "resolved" }

// WriteResolved stores m.Resolved with a single request. Nothing else in m may have changed since
// WriteManifest.
func (a *Archive) WriteResolved(ctx context.Context, m *Manifest) error {
	_, err := a.putJSON(ctx, m.Dir.Region, m.Dir.heartbeat(), heartbeat{m.Epoch, m.Sequence, m.Resolved})
	return err
}

// readCurrent returns the current manifest of exactly this directory or branch.
func (a *Archive) readCurrent(ctx context.Context, dir Dir) (*Manifest, error) {
	// The heartbeat is read first, so it is either for this manifest or older.
	var beat heartbeat
	if err := a.getJSON(ctx, dir.heartbeat(), nil, &beat); Permanent(err) {
		beat = heartbeat{}
	} else if err != nil {
		return nil, err
	}
	m, err := a.readManifest(ctx, dir)
	if err != nil {
		return nil, err
	}
	if m.Epoch == beat.Epoch && m.Sequence == beat.Sequence {
		m.Resolved = max(m.Resolved, beat.Resolved)
	}
	if err := a.readDamage(ctx, m); err != nil {
		return nil, err
	}
	return m, nil
}

// RefreshManifest is ReadManifest for a reader that polls and already has m. While the table is idle
// it takes a single request. The result may then miss a newer manifest, which the next call finds.
func (a *Archive) RefreshManifest(ctx context.Context, m *Manifest) (*Manifest, error) {
	var beat heartbeat
	err := a.getJSON(ctx, m.Dir.heartbeat(), nil, &beat)
	if err != nil || beat.Epoch != m.Epoch || beat.Sequence != m.Sequence || beat.Resolved <= m.Resolved {
		return a.ReadManifest(ctx, m.Dir)
	}
	refreshed := *m
	refreshed.Resolved = beat.Resolved
	return &refreshed, nil
}
