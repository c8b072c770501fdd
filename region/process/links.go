package process

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
)

// linkRefreshTimeout bounds the wait for the newest catalog. Links are listed without a quorum too.
const linkRefreshTimeout = 2 * time.Second

// linkReport is what a node reports about its links, besides which of them are up.
type linkReport struct {
	// Remotes is the node's configuration.
	Remotes map[string][]string `json:"remotes,omitempty"`
	// Errors says why links are down, by region.
	Errors map[string]string `json:"errors,omitempty"`
	// Claimants is by region too.
	Claimants map[string][]link.Claimant `json:"claimants,omitempty"`
}

func (p *Process) linkReport() linkReport {
	r := linkReport{Remotes: p.config.Remotes, Errors: map[string]string{}, Claimants: map[string][]link.Claimant{}}
	for region, l := range p.replicator.Links() {
		if err := l.Err(); err != nil {
			r.Errors[region] = err.Error()
		}
		if claimants := l.Claimants(); len(claimants) > 0 {
			r.Claimants[region] = claimants
		}
	}
	return r
}

// claimantsOf lists the processes that any node refuses as those of a region.
func claimantsOf(region string, reports map[cluster.NodeID]report) (all []link.Claimant) {
	for _, r := range reports {
		all = append(all, r.LinkDetails.Claimants[region]...)
	}
	return link.DistinctClaimants(all)
}

// linkSnapshot is what the catalog and the nodes of the region say about links.
type linkSnapshot struct {
	state *catalog.State
	// reports lacks the nodes that do not respond.
	reports map[cluster.NodeID]report
}

func (o operator) collectLinks(ctx context.Context) (linkSnapshot, error) {
	refreshing, cancel := context.WithTimeout(ctx, linkRefreshTimeout)
	defer cancel()
	if o.process.node.Catalog().State().Revision == 0 {
		return linkSnapshot{}, storage.Errorf(storage.Unavailable, "this node has not joined its region yet")
	}
	_ = o.process.node.Catalog().Refresh(refreshing)
	return linkSnapshot{o.process.node.Catalog().State(), reportsOf[report](o.process.node.StatusCollector.RegionWithUsage(ctx))}, nil
}

// ListLinks implements admin.Links.
func (o operator) ListLinks(ctx context.Context) ([]admin.LinkStatus, error) {
	snapshot, err := o.collectLinks(ctx)
	if err != nil {
		return nil, err
	}
	list := []admin.LinkStatus{}
	for _, region := range snapshot.regions() {
		list = append(list, snapshot.status(region))
	}
	return list, nil
}

// LinkRegion implements admin.Links.
func (o operator) LinkRegion(ctx context.Context, region string, change replication.LinkChange) error {
	return o.process.replicator.LinkRegion(ctx, region, change)
}

// UnlinkRegion implements admin.Links. A node that does not respond may have the region in --remotes.
func (o operator) UnlinkRegion(ctx context.Context, region string, force bool) error {
	snapshot, err := o.collectLinks(ctx)
	if err != nil {
		return err
	}
	if region != o.process.node.Region() && !slices.Contains(snapshot.regions(), region) {
		return storage.Validationf("region %.80q is not linked: see roundtable region list", region)
	}
	inRemotes := snapshot.status(region).InRemotes || len(snapshot.reports) < len(snapshot.state.Nodes)
	return o.process.replicator.UnlinkRegion(ctx, region, replication.UnlinkOptions{Force: force, InRemotes: inRemotes})
}

// regions returns those that the catalog or any node names, in order.
func (s linkSnapshot) regions() []string {
	regions := slices.Collect(maps.Keys(s.state.Links))
	for _, r := range s.reports {
		regions = slices.AppendSeq(regions, maps.Keys(r.LinkDetails.Remotes))
		regions = slices.AppendSeq(regions, maps.Keys(r.Links))
	}
	slices.Sort(regions)
	return slices.Compact(regions)
}

func (s linkSnapshot) status(region string) admin.LinkStatus {
	status := admin.LinkStatus{Region: region, Source: admin.SourceRemotes, Addresses: []string{}, Nodes: []admin.NodeLink{}}
	for _, r := range s.reports {
		status.Addresses = append(status.Addresses, r.LinkDetails.Remotes[region]...)
	}
	slices.Sort(status.Addresses)
	status.Addresses, status.InRemotes = slices.Compact(status.Addresses), len(status.Addresses) > 0
	if stored := s.state.Links[region]; stored != nil {
		status.Bandwidth = stored.Bandwidth
		if stored.Unlinked {
			status.Source, status.Addresses, status.State = admin.SourceCatalog, []string{}, admin.LinkUnlinked
			return status
		}
		if len(stored.Addresses) > 0 {
			status.Source, status.Addresses = admin.SourceCatalog, stored.Addresses
		}
	}
	status.Claimants = claimantsOf(region, s.reports)
	connected := 0
	for _, id := range s.state.NodeIDs() {
		reason := s.whyDown(id, region, status.Source)
		status.Nodes = append(status.Nodes, admin.NodeLink{Node: id, Connected: reason == "", Reason: reason})
		if reason == "" {
			connected++
		}
	}
	switch connected {
	case 0:
		status.State = admin.LinkDown
	case len(status.Nodes):
		status.State = admin.LinkUp
	default:
		status.State = admin.LinkPartial
	}
	return status
}

// whyDown says why a node is not connected to a region, or returns "".
func (s linkSnapshot) whyDown(id cluster.NodeID, region, source string) string {
	r, answered := s.reports[id]
	switch up, linked := r.Links[region]; {
	case up:
		return ""
	case !answered:
		return "the node does not answer"
	case !linked && source == admin.SourceRemotes && r.LinkDetails.Remotes[region] == nil:
		return "the region is not in the node's --remotes"
	case !linked:
		return "the node has not received the link from the catalog yet"
	case r.LinkDetails.Errors[region] != "":
		return r.LinkDetails.Errors[region]
	}
	return "not connected"
}
