package bootstrap

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// visibleNodes lists the live nodes, including this one, sorted.
func (j *Joiner) visibleNodes() []cluster.NodeID {
	ids := []cluster.NodeID{j.opts.ID}
	for _, m := range j.opts.Directory.Alive() {
		if m.NodeID != j.opts.ID {
			ids = append(ids, m.NodeID)
		}
	}
	slices.Sort(ids)
	return ids
}

// bootstrap creates the region once exactly the expected number of nodes is visible. The first of
// them runs a two-phase commit. Each node durably accepts only one member set, so there are never
// two catalogs. It returns only the error of Options.Check.
func (j *Joiner) bootstrap(ctx context.Context) error {
	members := j.visibleNodes()
	wanted := !j.opts.NoBootstrap && len(members) == j.opts.Expect
	if invited := j.invited.Load(); j.opts.NoBootstrap && invited != nil {
		wanted = slices.Equal(members, *invited)
	}
	if j.opts.JoinOnly || !wanted || j.Blocker() != "" {
		return nil
	}
	if members[0] != j.opts.ID {
		j.invite(ctx, members)
		return nil
	}
	region, clusterVersion := uuid.NewString(), command.NewestVersion
	for _, commit := range []bool{false, true} {
		// Only the first phase proves that the region does not exist yet.
		if commit && j.opts.Check != nil {
			if err := j.opts.Check(); err != nil {
				return err
			}
		}
		for _, id := range members {
			offered, err := j.send(ctx, id, request{InitialMembers: members, RegionID: region, Commit: commit, ClusterVersion: clusterVersion})
			if err != nil {
				j.opts.Logger.Info("failed to bootstrap the region; will retry", "peer_node", id, "error", err)
				return nil
			}
			clusterVersion = min(clusterVersion, offered)
		}
	}
	j.opts.Logger.Info("bootstrapped the region", "nodes", members)
	if g, ok := j.opts.Host.Group(cluster.CatalogGroup); ok {
		_ = g.Campaign() // only saves an election timeout
	}
	return nil
}

// inviteAfter is how long a node waits for the first member's proposal before it asks for one.
const inviteAfter = 5 * time.Second

// invite asks the first member to coordinate, which it does not do by itself if it has NoBootstrap.
func (j *Joiner) invite(ctx context.Context, members []cluster.NodeID) {
	if began := j.began.Load(); began == nil || time.Since(*began) < inviteAfter {
		return
	}
	if _, err := j.send(ctx, members[0], request{Invite: members}); err != nil {
		j.opts.Logger.Debug("failed to ask for a bootstrap; will retry", "peer_node", members[0], "error", err)
	}
}

// request proposes the initial members or, with Commit, creates the region.
type request struct {
	InitialMembers []cluster.NodeID `json:"founders"`
	RegionID       string           `json:"regionId,omitempty"`
	Commit         bool             `json:"commit"`
	// ClusterVersion is, with Commit, the cluster version that all members have offered in response to the proposal.
	ClusterVersion command.ClusterVersion `json:"level,omitempty"`
	// Invite, instead of the other fields, asks the receiver to propose these members.
	Invite []cluster.NodeID `json:"invite,omitempty"`
}

// Method proposes or commits a bootstrap. The response is one byte: the cluster version that the receiver offers.
var Method = rpc.Method[request, []byte]{
	Number: transport.Found, Lane: transport.Control, Group: cluster.CatalogGroup, Timeout: 5 * time.Second,
	Malformed: func(err error) error { return storage.Errorf(storage.Validation, "decode bootstrap request: %w", err) },
}

// send returns the cluster version that the receiver offers.
func (j *Joiner) send(ctx context.Context, id cluster.NodeID, req request) (command.ClusterVersion, error) {
	if id == j.opts.ID {
		return j.offeredVersion(), j.accept(req)
	}
	offer, err := Method.Call(ctx, j.opts.Transport, id, req)
	if len(offer) == 0 { // 1.0.0 sends none
		return command.MinVersion, err
	}
	return command.ClusterVersion(offer[0]), err
}

// offeredVersion is the highest cluster version with which this node would bootstrap. An embedded node
// does not get ahead of its region.
func (j *Joiner) offeredVersion() command.ClusterVersion {
	if j.opts.RegionCatalog != nil {
		return min(j.opts.MaxVersion, j.opts.RegionCatalog.State().Region.Level)
	}
	return j.opts.MaxVersion
}

// Serve handles another node's bootstrap request.
func (j *Joiner) Serve(_ cluster.NodeID, _ cluster.GroupID, req request, reply rpc.Reply[[]byte]) {
	j.opts.Go(func(context.Context) {
		if len(req.Invite) > 0 {
			j.invited.Store(&req.Invite)
			reply(nil, nil)
			return
		}
		reply([]byte{byte(j.offeredVersion())}, j.accept(req))
	})
}

// accept performs either phase on this node.
func (j *Joiner) accept(req request) error {
	var refusal error
	err := j.opts.Identity.Update(func(f *datadir.Record) {
		switch {
		case len(f.InitialMembers) > 0 && !slices.Equal(f.InitialMembers, req.InitialMembers):
			refusal = storage.Validationf("node %s has already agreed to bootstrap region %s with %v: stop the nodes that are not in this list", f.Node, f.Region, f.InitialMembers)
		case len(f.Catalog) > 0 && (len(f.InitialMembers) == 0 || f.RegionID != req.RegionID):
			refusal = storage.Validationf("node %s is in region %s already", f.Node, f.Region)
		case j.opts.JoinOnly && len(f.InitialMembers) == 0:
			refusal = storage.Validationf("node %s only joins the existing cluster %s", f.Node, f.Region)
		default:
			f.InitialMembers, f.Proposed = req.InitialMembers, req.RegionID
			if req.Commit {
				f.RegionID = req.RegionID
			}
		}
	})
	if err != nil {
		j.opts.Fatal(err)
		return err
	}
	if refusal != nil || !req.Commit {
		return refusal
	}
	j.initialVersion.Store(uint32(req.ClusterVersion))
	return j.createCatalog(req.InitialMembers)
}

// createCatalog creates this node's peer of the catalog group, if it has one.
func (j *Joiner) createCatalog(members []cluster.NodeID) error {
	initial := InitialCatalog(members)
	if slices.ContainsFunc(initial.Peers, func(p cluster.PeerID) bool { return p.Node == j.opts.ID }) {
		if err := j.opts.Host.Create(initial); err != nil {
			return fmt.Errorf("create the catalog group: %w", err)
		}
		j.opts.Catalog.Born()
	}
	return j.opts.Directory.PublishCatalog(initial.Peers)
}

// commitLate completes a bootstrap whose commit message this node missed. Others announce a catalog
// only after all members have accepted.
func (j *Joiner) commitLate() error {
	f := j.opts.Identity.Read()
	if len(f.InitialMembers) == 0 || len(f.Catalog) > 0 {
		return nil
	}
	initial := InitialCatalog(f.InitialMembers)
	for _, m := range j.opts.Directory.Alive() {
		// A new disk may have proposed a region before it learned that one exists. It must not
		// recreate the lost disk's peer, whose votes and entries it lacks.
		if f.Proposed != "" && f.Proposed != m.RegionID {
			continue
		}
		if len(m.Catalog) > 0 && len(m.Catalog) <= len(initial.Peers) && slices.Equal(m.Catalog, initial.Peers[:len(m.Catalog)]) {
			return j.accept(request{InitialMembers: f.InitialMembers, RegionID: m.RegionID, Commit: true})
		}
	}
	return nil
}

// InitialCatalog places the catalog group on the first three initial members.
func InitialCatalog(members []cluster.NodeID) host.Birth {
	initial := host.Birth{Group: cluster.CatalogGroup, Table: "catalog"}
	for i, id := range members[:min(3, len(members))] {
		initial.Peers = append(initial.Peers, cluster.PeerID{Node: id, Replica: uint64(i + 1)})
	}
	return initial
}
