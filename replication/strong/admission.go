package strong

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// admission checks a client's request for a conversion, and records it for the converter.
type admission struct {
	site
	nodes      *embedded.Supervisor
	membership *membership
	fences     fences
	archives   archives
	// These ask other regions. See Options.
	vacant         func(ctx context.Context, table, region string) error
	requireVersion func(ctx context.Context, region string, clusterVersion command.ClusterVersion, feature string) error
}

// Strengthen starts converting an empty table to multi-region strong consistency, with two
// other replicas or with one and a witness.
func (m *Manager) Strengthen(ctx context.Context, table string, others []string, witness string) error {
	return m.StrengthenWith(ctx, table, others, witness, nil)
}

// StrengthenWith is Strengthen with capacity overrides for the new replicas, by region.
func (m *Manager) StrengthenWith(ctx context.Context, table string, others []string, witness string, overrides map[string]schema.Overrides) error {
	return m.admission.begin(ctx, table, others, witness, overrides)
}

func (a *admission) begin(ctx context.Context, table string, others []string, witness string, overrides map[string]schema.Overrides) error {
	t, err := a.regional.Lookup(table)
	if err != nil {
		return err
	}
	if err := a.membership.remotes.requireUpgraded(append(slices.Clone(others), witness)); err != nil {
		return err
	}
	for _, region := range others {
		if err := a.vacant(ctx, table, region); err != nil {
			return err
		}
	}
	strong := &catalog.Strong{ID: a.newStrongID(), Regions: append([]string{a.region}, others...), Witness: witness}
	slices.Sort(strong.Regions)
	if strong.SetExtensions(hasExtensionsTag(t)); t.Expires != "" && !strong.Extensions {
		return inUseError() // the table has changed since the request was validated
	}
	regions := regionsOf(strong)
	if !a.membership.validRegions(regions) {
		return storage.Validationf("Multi-region strong consistency requires three regions: %s and two of its remotes. Got %v.", a.region, regions)
	}
	for _, region := range regions {
		if err := a.checkVersion(ctx, t, region); err != nil {
			return err
		}
	}
	if err := a.fences.requireEmpty(ctx, t); err != nil {
		return err
	}
	// This fails if the cluster has yet to start and a region is unreachable.
	if strong.Cluster, err = a.membership.clusterFor(ctx, regions); err != nil {
		return err
	}
	if err := a.admit(ctx, table, strong); err != nil {
		return err
	}
	if err := a.archives.catchUp(ctx, t); err != nil {
		return storage.Errorf(storage.ResourceInUse, "Table %s cannot be converted until its backups and destinations have caught up: %v", table, err)
	}
	_, err = a.regional.UpdateTable(ctx, table, func(now *catalog.Table) error {
		if now.ID != t.ID || now.Epoch != t.Epoch || hasExtensionsTag(now) != strong.Extensions ||
			now.Status != catalog.Active || now.Strong != nil || now.Global != nil && now.Global.Shared(a.region) {
			return inUseError()
		}
		now.Global, now.Strong, now.Status, now.ConversionError = nil, initialCapacity(now, strong, overrides), catalog.Updating, ""
		return nil
	})
	return err
}

// checkVersion refuses a region that is too old for a table. A multi-region cluster's version is the
// lowest of its regions, including the witness.
func (a *admission) checkVersion(ctx context.Context, t *catalog.Table, region string) error {
	if region == a.region || a.requireVersion == nil || !a.hasStreams(t) || !a.hasSequenceTimes() {
		return nil
	}
	return a.requireVersion(ctx, region, command.VersionSequenceTimes, streamsFeature)
}

// newStrongID returns the table's ID in the multi-region cluster. It includes the start and the
// origin of the conversion, which originOf reads.
func (a *admission) newStrongID() string {
	return fmt.Sprintf("%s.%d.%s", uuid.NewString(), a.regional.Now().UnixMilli(), a.region)
}

// admitTimeout bounds each wait of a request for the multi-region cluster.
const admitTimeout = 5 * time.Second

// admit refuses a conversion that a running cluster is known to be unable to complete. It gives a
// table that is leaving the cluster a moment to release the name.
func (a *admission) admit(ctx context.Context, name string, strong *catalog.Strong) error {
	l := a.nodes.Running(strong.Cluster)
	if !l.Joined() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()
	if err := l.Catalog().Refresh(ctx); err != nil && a.nodes.Running(strong.Cluster) == l {
		return storage.Errorf(storage.Unavailable, "the multi-region cluster of %v is unavailable: %w", regionsOf(strong), err)
	}
	_, _ = l.Catalog().Await(ctx, func(s *catalog.State) bool { return s.Tables[name] == nil })
	if holder := l.Catalog().State().Tables[name]; holder != nil && a.nodes.Running(strong.Cluster) == l {
		return nameHeld(holder)
	}
	return nil
}
