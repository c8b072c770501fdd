package replication

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/limits"
)

const (
	// maxLinks bounds the link records in the catalog, and maxAddresses the addresses of one.
	maxLinks     = 64
	maxAddresses = 128
	// minBandwidth and maxBandwidth bound a cap, in bytes a second.
	minBandwidth = 10_000
	maxBandwidth = 1_000_000_000_000
	// namesShown is how many tables a refusal names.
	namesShown = 10
)

var (
	regionName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*$`)
	// hostName requires a letter in the last label, which tells a name from a mistyped IP address.
	hostName = regexp.MustCompile(`^([\w-]{1,63}\.)*[\w-]*[A-Za-z][\w-]*\.?$`)
)

// LinkChange creates or changes a link. What it omits stays as it is.
type LinkChange struct {
	// Addresses are the peer addresses of the region's nodes, as host:port.
	Addresses []string
	// UseRemotes drops the stored addresses, so that each node uses its Config.Remotes.
	UseRemotes bool
	// Bandwidth is the cap in bytes a second, or 0 for none.
	Bandwidth *int64
	// Accept is the ID of the cluster at the link's addresses that is to be the region. It excludes other changes.
	Accept string
}

// LinkRegion stores a link in the catalog, from which all nodes take it.
func (r *Replicator) LinkRegion(ctx context.Context, region string, change LinkChange) error {
	if err := cmp.Or(r.checkRegionName(region), change.validate()); err != nil {
		return err
	}
	if r.config.Peers.Private() {
		return storage.Validationf("%v", certs.ErrPrivate)
	}
	if change.Accept != "" {
		return r.accept(ctx, region, change.Accept)
	}
	return r.updateLinks(ctx, func(t *catalog.Txn) error {
		next := catalog.Link{Region: region}
		if known := t.State().Links[region]; known != nil {
			next.Addresses, next.Bandwidth = known.Addresses, known.Bandwidth
		} else if len(t.State().Links) >= maxLinks {
			return storage.Validationf("the catalog already has %d links, which is the limit: unlink a region first", maxLinks)
		}
		if len(change.Addresses) > 0 || change.UseRemotes {
			next.Addresses = change.Addresses
		}
		if change.Bandwidth != nil {
			next.Bandwidth = *change.Bandwidth
		}
		switch {
		case len(next.Addresses) == 0 && r.config.Remotes[region] == nil:
			return storage.Validationf("region %s is not in this node's --remotes: specify the peer addresses of its nodes", region)
		case len(next.Addresses) == 0 && next.Bandwidth == 0:
			t.DeleteLink(region)
		default:
			t.PutLink(&next)
		}
		return nil
	})
}

// UnlinkOptions says how to remove a link.
type UnlinkOptions struct {
	// Force unlinks a region that shares tables with this one.
	Force bool
	// InRemotes says that another node may have the region in its Config.Remotes. The catalog then
	// keeps a record that overrides it.
	InRemotes bool
}

// UnlinkRegion removes a link, with its addresses and its cap, from all nodes.
func (r *Replicator) UnlinkRegion(ctx context.Context, region string, o UnlinkOptions) error {
	if err := r.checkRegionName(region); err != nil {
		return err
	}
	configured := o.InRemotes || r.config.Remotes[region] != nil
	return r.updateLinks(ctx, func(t *catalog.Txn) error {
		known := t.State().Links[region]
		if linked := known == nil || !known.Unlinked; linked && !o.Force {
			if err := checkUnused(t.State(), region); err != nil {
				return err
			}
		}
		if configured {
			t.PutLink(&catalog.Link{Region: region, Unlinked: true})
		} else {
			t.DeleteLink(region)
		}
		return nil
	})
}

func (r *Replicator) updateLinks(ctx context.Context, change func(*catalog.Txn) error) error {
	if r.config.Catalog == nil || r.config.Catalog.State().Revision == 0 {
		return storage.Errorf(storage.Unavailable, "this node has not joined its region yet")
	}
	return r.config.Catalog.Update(ctx, change)
}

// checkUnused refuses to unlink a region that shares tables with this one.
func checkUnused(s *catalog.State, region string) error {
	var global, strong, clusters, uses []string
	for name, u := range s.Unions {
		if u.Recovery == nil && slices.Contains(u.Regions, region) {
			clusters = append(clusters, name)
		}
	}
	for _, name := range s.TableNames() {
		switch t := s.Tables[name]; {
		case t.Global != nil && t.Global.Members[region].Present:
			global = append(global, name)
		case t.Strong != nil && slices.Contains(clusters, t.Strong.Cluster):
			strong = append(strong, name)
		}
	}
	if len(global) > 0 {
		uses = append(uses, "has replicas of "+someNames(global))
	}
	if len(strong) > 0 {
		uses = append(uses, "stores the strong tables "+someNames(strong))
	} else if len(clusters) > 0 { // this region is a witness, or the cluster has not retired yet
		slices.Sort(clusters)
		uses = append(uses, "is in the strong tables' cluster "+someNames(clusters)+", which ends shortly after its last table")
	}
	if len(uses) == 0 {
		return nil
	}
	return storage.Validationf("region %s still %s. Delete its replicas first, or pass --force if the region is lost", region, strings.Join(uses, ", and "))
}

func someNames(names []string) string {
	if len(names) > namesShown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namesShown], ", "), len(names)-namesShown)
	}
	return strings.Join(names, ", ")
}

// checkRegionName accepts any name in Config.Remotes, which has no rules.
func (r *Replicator) checkRegionName(region string) error {
	switch {
	case region == r.config.Self.Region:
		return storage.Validationf("%s is the region of this node: specify a remote region", region)
	case r.config.Remotes[region] == nil && (len(region) > limits.MaxRegionNameLength || !regionName.MatchString(region)):
		return storage.Validationf("invalid region name %.80q: use at most %d letters, digits, hyphens, underscores and dots, beginning with a letter or digit",
			region, limits.MaxRegionNameLength)
	}
	return nil
}

func (c *LinkChange) validate() error {
	switch b := c.Bandwidth; {
	case c.Accept != "" && (c.UseRemotes || len(c.Addresses) > 0 || b != nil):
		return storage.Validationf("--accept cannot be combined with other changes: make those first")
	case c.UseRemotes && len(c.Addresses) > 0:
		return storage.Validationf("specify either addresses or --use-remotes")
	case len(c.Addresses) > maxAddresses:
		return storage.Validationf("a link has at most %d addresses, got %d", maxAddresses, len(c.Addresses))
	case b != nil && *b != 0 && (*b < minBandwidth || *b > maxBandwidth):
		return storage.Validationf("the bandwidth must be between 10 KB and 1 TB a second, got %d bytes", *b)
	}
	for i, address := range c.Addresses {
		if problem := addressProblem(address); problem != "" {
			return storage.Validationf("invalid address %.80q: %s", address, problem)
		}
		if slices.Contains(c.Addresses[:i], address) {
			return storage.Validationf("address %s is listed twice", address)
		}
	}
	return nil
}

// addressProblem says why no node can be reached at an address, or returns "".
func addressProblem(address string) string {
	const maxHostLength = 253
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || strings.Contains(address, "/") {
		return "expected host:port, such as 10.2.0.11:7000"
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || len(port) > len("65535") {
		return "the port must be a number from 1 to 65535"
	}
	switch ip, err := netip.ParseAddr(host); {
	case len(host) > maxHostLength || err != nil && !hostName.MatchString(host):
		return "the host is neither an IP address nor a DNS name"
	case ip.IsUnspecified() || ip.IsMulticast():
		return "the host must be the address of one machine"
	}
	return ""
}
