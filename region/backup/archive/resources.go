package archive

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// resourceArea is outside all directories, so no release collects it as garbage.
const resourceArea = "resources/"

// Resources lists a region's tables and what is attached to them. It is overwritten as they change.
type Resources struct {
	// Time is when the list was last known to be current.
	Time Time `json:"time"`
	// Tables are by ID.
	Tables map[string]TableResources `json:"tables"`
	// Links are those in the region's catalog, in order of region.
	Links []Link `json:"links,omitempty"`
	// Identities is the region's identity store, if it has one. It includes the secrets of access keys.
	Identities json.RawMessage `json:"identities,omitempty"`
	// BackupPlans is the region's backup plans, if it has any.
	BackupPlans json.RawMessage `json:"backupPlans,omitempty"`
	// Unauthenticated is as in Manifest.
	Unauthenticated bool `json:"-"`
	// OtherKey says that the writer's newest operator key was not the reader's. The region must then
	// write its list again, because Retire learns from it which key the region needs.
	OtherKey bool `json:"-"`
}

// Link is what operators had set for the link to another region.
type Link struct {
	Region    string   `json:"region"`
	Addresses []string `json:"addresses,omitempty"`
	// Bandwidth is the cap in bytes a second, or 0.
	Bandwidth int64 `json:"bandwidth,omitempty"`
	// Unlinked says that nodes ignored the region in their configuration.
	Unlinked bool `json:"unlinked,omitempty"`
}

// Equal reports whether two links have the same region and settings.
func (l Link) Equal(other Link) bool {
	return l.Region == other.Region && slices.Equal(l.Addresses, other.Addresses) && l.Bandwidth == other.Bandwidth && l.Unlinked == other.Unlinked
}

// TableResources describes one table, whether or not it has a backup.
type TableResources struct {
	Name      string     `json:"name"`
	Created   Time       `json:"created"`
	PITR      bool       `json:"pitr,omitempty"`
	Resources []Resource `json:"resources,omitempty"`
	// Archive and ArchiveSince are the name and the start of its PITR archive. Earlier releases omit them.
	Archive      string `json:"archive,omitempty"`
	ArchiveSince Time   `json:"archiveSince,omitempty"`
}

// Resource is something that belongs to a table but not to its definition, such as a trigger.
type Resource struct {
	Kind string `json:"kind"`
	// Name is unique within the table and the kind.
	Name string `json:"name"`
	// Spec names destinations, but has neither their addresses nor their secrets.
	Spec json.RawMessage `json:"spec"`
}

func (d Dir) resources() string {
	return resourceArea + escape(d.Region) + "/" + escape(d.RegionID) + "/tables"
}

// parseResources returns the region whose list has a key.
func parseResources(key string) (Dir, bool) {
	p := strings.Split(key, "/")
	if len(p) != 4 {
		return Dir{}, false
	}
	d := Dir{Region: unescape(p[1]), RegionID: unescape(p[2])}
	return d, key == d.resources()
}

// RegionsWithResources returns the regions that have a list. An empty name selects all regions.
func (a *Archive) RegionsWithResources(ctx context.Context, name string) (regions []Dir, _ error) {
	for o, err := range objstore.All(ctx, a.store, Dir{Region: name}.filter(resourceArea)) {
		if err != nil {
			return nil, fmt.Errorf("list the archive: %w", err)
		}
		if d, ok := parseResources(o.Key); ok {
			regions = append(regions, d)
		}
	}
	return regions, nil
}

// OutdatedBy reports whether m belongs to a PITR archive that has replaced the listed one of its table.
func (r *Resources) OutdatedBy(m *Manifest) bool {
	return m.Dir.Branch("").Name > r.Tables[m.Dir.TableID].Archive && m.Resolved > r.Time
}

// WriteResources replaces a region's list.
func (a *Archive) WriteResources(ctx context.Context, region Dir, r *Resources) error {
	_, err := a.objects.putJSON(ctx, region.Region, region.resources(), r)
	return err
}

// ReadResources returns a region's list, or ErrNotFound.
func (a *Archive) ReadResources(ctx context.Context, region Dir) (*Resources, error) {
	name := region.resources()
	o, err := a.objects.getObject(ctx, name, nil)
	if isMissing(err, name) {
		return nil, fmt.Errorf("%s: %w", name, ErrNotFound)
	} else if err != nil {
		return nil, err
	}
	payload, err := a.objects.payloadOf(ctx, o)
	if err != nil {
		return nil, err
	}
	r := new(Resources)
	if keys := a.objects.keys.keys; len(keys) > 0 {
		r.Unauthenticated, r.OtherKey = o.keyID == "", !createdUnder(o.keyID, keys[0].ID())
	}
	if err := json.Unmarshal(payload, r); err != nil {
		return nil, damaged(name, err)
	}
	return r, nil
}

// DeleteResources removes a region's list, if it has one.
func (a *Archive) DeleteResources(ctx context.Context, region Dir) error {
	return a.store.Delete(ctx, region.resources())
}
