package identity

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The attributes of a managed policy.
const (
	// version is followed by a version's ID.
	version = "version/"
	// defaultVersion has an ID, a space and a copy of that version's document. The policy therefore has a
	// document even if another region deletes the version concurrently.
	defaultVersion = "default"
)

// Version is a version of a managed policy.
type Version struct {
	// ID is "v" and a number.
	ID       string
	Document string
	Created  time.Time
	Default  bool
}

func versionNumber(id string) int {
	n, _ := strconv.Atoi(strings.TrimPrefix(id, "v"))
	return n
}

// DefaultVersion returns the version of a managed policy that is in effect.
func (e *Entity) DefaultVersion() Version {
	id, document, _ := strings.Cut(e.Get(defaultVersion), " ")
	return Version{ID: id, Document: document, Created: e.changed(version + id), Default: true}
}

// Versions returns the versions of a managed policy, newest first.
func (e *Entity) Versions() []Version {
	all := map[string]Version{}
	for id, document := range e.All(version) {
		all[id] = Version{ID: id, Document: document, Created: e.changed(version + id)}
	}
	current := e.DefaultVersion()
	all[current.ID] = current
	return slices.SortedFunc(maps.Values(all), func(a, b Version) int { return versionNumber(b.ID) - versionNumber(a.ID) })
}

// lastVersion returns the highest number that a version has had.
func (e *Entity) lastVersion() (last int) {
	for name := range e.state.Attributes {
		if id, ok := strings.CutPrefix(name, version); ok {
			last = max(last, versionNumber(id))
		}
	}
	return last
}

// AddVersion adds a version, whose number no earlier one has had.
func (d *Draft) AddVersion(document string) Version {
	v := Version{ID: "v" + strconv.Itoa(d.entity.lastVersion()+1), Document: document, Created: d.now}
	d.Set(version+v.ID, document)
	return v
}

// SetDefault puts a version into effect.
func (d *Draft) SetDefault(v Version) { d.Overwrite(defaultVersion, v.ID+" "+v.Document) }

// RemoveVersion deletes a version other than the default.
func (d *Draft) RemoveVersion(id string) { d.Remove(version + id) }
