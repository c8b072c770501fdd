package admin

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
)

// linksPath begins the routes that manage links. Their arguments are in the query, so that the
// audit log has them:
//
//	GET  /regions
//	POST /regions/{region}/link?addresses=HOST:PORT,...&use-remotes&bandwidth=BYTES
//	POST /regions/{region}/link?accept=REGION-ID
//	POST /regions/{region}/unlink?force
const linksPath = "/regions"

// Links lets operators manage the links to other regions.
type Links interface {
	ListLinks(ctx context.Context) ([]LinkStatus, error)
	LinkRegion(ctx context.Context, region string, change replication.LinkChange) error
	UnlinkRegion(ctx context.Context, region string, force bool) error
}

// The values of LinkStatus.Source.
const (
	SourceCatalog = "catalog"
	SourceRemotes = "remotes"
)

// The values of LinkStatus.State. A link is partial if only some nodes are connected.
const (
	LinkUp       = "up"
	LinkPartial  = "partial"
	LinkDown     = "down"
	LinkUnlinked = "unlinked"
)

// LinkStatus is the link to another region, as all nodes of this region report it.
type LinkStatus struct {
	Region string `json:"region"`
	// Source says where Addresses come from, or where the region was unlinked.
	Source    string   `json:"source"`
	Addresses []string `json:"addresses"`
	// InRemotes is whether any node has the region in --remotes.
	InRemotes bool `json:"inRemotes"`
	// Bandwidth is the cap, or 0 for none.
	Bandwidth int64  `json:"bandwidthBytesPerSecond"`
	State     string `json:"state"`
	// Nodes is empty for an unlinked region.
	Nodes []NodeLink `json:"nodes"`
	// Claimants is the processes that connect in the region's name, and are refused.
	Claimants []link.Claimant `json:"claimants,omitempty"`
}

// NodeLink is one node's connection to another region.
type NodeLink struct {
	Node      cluster.NodeID `json:"node"`
	Connected bool           `json:"connected"`
	// Reason is why the node is not connected.
	Reason string `json:"reason,omitempty"`
}

func listLinks(links Links) http.HandlerFunc {
	return opsguard.JSON(changeTimeout, http.StatusBadRequest, func(ctx context.Context, _ *http.Request) (any, error) {
		return links.ListLinks(ctx)
	})
}

func linkRegion(links Links) http.Handler {
	return operated(func(ctx context.Context, r *http.Request) error {
		query, err := strictQuery(r, "use-remotes", "addresses", "bandwidth", "accept")
		if err != nil {
			return err
		}
		change := replication.LinkChange{UseRemotes: query.Has("use-remotes"), Accept: query.Get("accept")}
		if query.Has("accept") && change.Accept == "" {
			return storage.Validationf("accept needs the region ID of a cluster: see roundtable status")
		}
		if query.Has("addresses") {
			change.Addresses = strings.Split(query.Get("addresses"), ",")
		}
		if query.Has("bandwidth") {
			bytes, err := strconv.ParseInt(query.Get("bandwidth"), 10, 64)
			if err != nil {
				return storage.Validationf("bandwidth must be a number of bytes a second, or 0 for no cap")
			}
			change.Bandwidth = &bytes
		}
		return links.LinkRegion(ctx, r.PathValue("region"), change)
	})
}

func unlinkRegion(links Links) http.Handler {
	return operated(func(ctx context.Context, r *http.Request) error {
		query, err := strictQuery(r, "force")
		if err != nil {
			return err
		}
		return links.UnlinkRegion(ctx, r.PathValue("region"), query.Has("force"))
	})
}

// strictQuery refuses unknown and repeated parameters. flag is the one that takes no value.
func strictQuery(r *http.Request, flag string, others ...string) (url.Values, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, storage.Validationf("invalid query: %v", err)
	}
	for name, values := range query {
		switch {
		case name != flag && !slices.Contains(others, name) && !strings.HasPrefix(name, "X-Amz-"):
			return nil, storage.Validationf("unknown parameter %.80q", name)
		case len(values) > 1:
			return nil, storage.Validationf("parameter %.80q is given more than once", name)
		case name == flag && values[0] != "":
			return nil, storage.Validationf("parameter %q takes no value", name)
		}
	}
	return query, nil
}
