package archive

import "context"

// Pins returns the names of a directory's pins, and removes expired ones.
func (a *Archive) Pins(ctx context.Context, dir Dir) (names []string, err error) {
	pins, err := a.livePins(ctx, dir)
	for _, p := range pins {
		names = append(names, p.name)
	}
	return names, err
}

// WriteResolved stores m.Resolved with a single request. Nothing else in m may have changed since
// WriteManifest.
func (a *Archive) WriteResolved(ctx context.Context, m *Manifest) error {
	return a.NewManifestWriter().WriteResolved(ctx, m)
}
