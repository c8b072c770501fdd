package globaltable

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// peers has the links to the other regions, and what the metadata exchange has learned about those
// regions. It is safe for concurrent use.
type peers struct {
	local *localRegion
	// linkedRegions, if set, replaces configured.
	configured    []string
	linkedRegions func() []string
	link          func(region string) Link

	mu struct {
		*sync.Mutex
		// clusterVersions is the cluster version of each region at its last exchange.
		clusterVersions map[string]command.ClusterVersion
		// failures has the tables that the last exchange could not merge, by region and name.
		failures map[string]map[string]tableFailure
	}
}

func newPeers(local *localRegion, configured []string, linkedRegions func() []string, link func(string) Link, mu *sync.Mutex) *peers {
	p := &peers{local: local, configured: configured, linkedRegions: linkedRegions, link: link}
	p.mu.Mutex = mu
	p.mu.clusterVersions = map[string]command.ClusterVersion{}
	p.mu.failures = map[string]map[string]tableFailure{}
	return p
}

// recordVersion remembers the cluster version that a region has reported.
func (p *peers) recordVersion(region string, clusterVersion command.ClusterVersion) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.clusterVersions[region] = clusterVersion
}

// unconfirmed says which of some regions has not reported a cluster version. It is "" if all have.
func (p *peers) unconfirmed(clusterVersion command.ClusterVersion, regions []string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, region := range regions {
		if p.mu.clusterVersions[region] < clusterVersion {
			return fmt.Sprintf("region %s has not confirmed cluster version %d", region, clusterVersion)
		}
	}
	return ""
}

// recordFailures remembers the tables that failed in two consecutive exchanges with a region.
func (p *peers) recordFailures(region string, failures []error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	byTable := map[string]tableFailure{}
	for _, err := range failures {
		if failed, ok := errors.AsType[tableError](err); ok {
			_, repeated := p.mu.failures[region][failed.Table]
			byTable[failed.Table] = tableFailure{failed.Cause, repeated}
		}
	}
	p.mu.failures[region] = byTable
}

// tableFailure is why the last exchange could not merge a table.
type tableFailure struct {
	cause    string
	repeated bool
}

func (p *peers) exchangeFailure(region, table string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if f := p.mu.failures[region][table]; f.repeated {
		return f.cause
	}
	return ""
}

// remotes returns the linked regions, in order.
func (p *peers) remotes() []string {
	if p.linkedRegions != nil {
		return p.linkedRegions()
	}
	return p.configured
}

// linked implements Manager.Linked.
func (p *peers) linked(region string) bool { return slices.Contains(p.remotes(), region) }

// linkedReplicas lists the other regions that get a table's settings.
func (p *peers) linkedReplicas(t *catalog.Table) []string {
	return slices.DeleteFunc(t.Global.Others(p.local.self), func(region string) bool { return !p.linked(region) })
}

func (p *peers) roundTrip(ctx context.Context, l Link, request view, timeout time.Duration) (reply view, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request.ClusterVersion = p.local.clusterVersion()
	body, err := l.Exchange(ctx, encode(request))
	if err != nil {
		return view{}, errors.Join(err, ctx.Err())
	}
	if err := json.Unmarshal(body, &reply); err != nil {
		return view{}, fmt.Errorf("globaltable: decode reply: %w", err)
	}
	return reply, nil
}

// requireVersion implements Manager.RequireVersion.
func (p *peers) requireVersion(ctx context.Context, region string, clusterVersion command.ClusterVersion, feature string) error {
	reply, err := p.roundTrip(ctx, p.link(region), view{}, exchangeTimeout)
	if err != nil {
		return p.explainCall(region, err)
	}
	if reply.ClusterVersion < clusterVersion {
		return storage.Validationf("%s requires cluster version %d. Upgrade all nodes of region %s. If its upgrade is held, finalize it.", feature, clusterVersion, region)
	}
	return nil
}

// localBlocker says why this node cannot replicate a table with a region, or "".
func (p *peers) localBlocker(t *catalog.Table, region string) string {
	if slices.Contains(t.Paused, region) {
		return fmt.Sprintf("%s has paused replication with %s", p.local.self, region)
	}
	return p.linkProblem(region)
}

// linkProblem implements Manager.LinkProblem.
func (p *peers) linkProblem(region string) string {
	if !p.linked(region) {
		return fmt.Sprintf("%s has no link to %s", p.local.self, region)
	}
	l := p.link(region)
	if l.Up() {
		return ""
	}
	if cause := errors.Unwrap(l.Err()); cause != nil {
		return fmt.Sprintf("%s cannot reach %s: %v", p.local.self, region, cause)
	}
	return fmt.Sprintf("%s cannot reach %s", p.local.self, region)
}

// unreachableError is a failed call to another region, whose cause clients may see.
type unreachableError struct {
	error
	message string
}

func (e unreachableError) Unwrap() error { return e.error }

// ClientMessage replaces the generic text of an internal error.
func (e unreachableError) ClientMessage() string { return e.message }

// explainCall adds the cause to the error of a call that a client's request needed. A refusal is
// the operator's to fix, so it must not look like a failure that a retry can overcome.
func (p *peers) explainCall(region string, err error) error {
	if storage.KindOf(err) != storage.Unavailable {
		return err
	}
	if p.link(region).Refused() {
		return storage.Validationf("Region %s refuses connections from region %s. Check that each is linked to the other. Cause: %s", region, p.local.self, p.linkProblem(region))
	}
	return unreachableError{err, fmt.Sprintf("Region %s did not answer. Cause: %s", region, cmp.Or(p.linkProblem(region), err.Error()))}
}
