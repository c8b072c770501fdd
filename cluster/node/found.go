package node

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
)

// founders is the nodes that this one sees, itself included, in order.
func (n *Node) founders() []cluster.NodeID {
	ids := []cluster.NodeID{n.config.ID}
	for _, m := range n.alive() {
		if m.NodeID != n.config.ID {
			ids = append(ids, m.NodeID)
		}
	}
	slices.Sort(ids)
	return ids
}

// found founds the region once exactly the expected number of nodes is there.
// The first of them asks all to agree; each agrees to one set for ever; only
// when all have agreed does the first one tell them to begin. So there are
// never two catalogs.
func (n *Node) found(ctx context.Context) {
	founders := n.founders()
	if n.config.JoinOnly || len(founders) != n.config.Expect || founders[0] != n.config.ID {
		return
	}
	region := uuid.NewString()
	for _, commit := range []bool{false, true} {
		for _, id := range founders {
			if err := n.askToFound(ctx, id, foundRequest{Founders: founders, RegionID: region, Commit: commit}); err != nil {
				n.logger.Info("cannot found the region yet", "with", id, "error", err)
				return
			}
		}
	}
	n.logger.Info("founded the region", "nodes", founders)
	if g, ok := n.host.Group(cluster.CatalogGroup); ok {
		_ = g.Campaign() // all founders are there to vote; else raft does, a little later
	}
}

// foundRequest asks a node to agree to found the region, or, when all have
// agreed, to begin.
type foundRequest struct {
	Founders []cluster.NodeID `json:"founders"`
	// RegionID is the region's id, empty if the first founder is of a version that
	// gives none. Then the catalog gets it as soon as another founder registers.
	RegionID string `json:"regionId,omitempty"`
	Commit   bool   `json:"commit"`
}

func (n *Node) askToFound(ctx context.Context, id cluster.NodeID, req foundRequest) error {
	if id == n.config.ID {
		return n.agree(req)
	}
	body, err := json.Marshal(req)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err = n.transport.CallWait(ctx, id, transport.Control, transport.Found, cluster.CatalogGroup, body)
	return err
}

func (n *Node) serveFound(_ cluster.NodeID, _ cluster.GroupID, body []byte, reply transport.Reply) {
	n.task(func() {
		var req foundRequest
		if err := json.Unmarshal(body, &req); err != nil {
			reply(nil, storage.Errorf(storage.Validation, "found: %w", err))
			return
		}
		reply(nil, n.agree(req))
	})
}

// agree agrees to found the region with a set of nodes, or begins.
func (n *Node) agree(req foundRequest) error {
	var refusal error
	err := n.identity.update(func(f *facts) {
		switch {
		case len(f.Founders) > 0 && !slices.Equal(f.Founders, req.Founders):
			refusal = storage.Validationf("node %s has agreed to found region %s with %v: stop the nodes that are not to found it", f.Node, f.Region, f.Founders)
		case len(f.Catalog) > 0 && (len(f.Founders) == 0 || f.RegionID != req.RegionID):
			refusal = storage.Validationf("node %s is in region %s already", f.Node, f.Region)
		case n.config.JoinOnly && len(f.Founders) == 0:
			refusal = storage.Validationf("node %s only joins the existing cluster %s", f.Node, f.Region)
		default:
			f.Founders = req.Founders
			if req.Commit {
				f.RegionID = req.RegionID
			}
		}
	})
	if err != nil {
		n.config.Fatal(err)
		return err
	}
	if refusal != nil || !req.Commit {
		return refusal
	}
	return n.begin(req.Founders)
}

// begin creates this node's peer of the first catalog group, if it is to have one.
func (n *Node) begin(founders []cluster.NodeID) error {
	birth := catalogBirth(founders)
	if slices.ContainsFunc(birth.Peers, func(p cluster.PeerID) bool { return p.Node == n.config.ID }) {
		if err := n.host.Create(birth); err != nil {
			return fmt.Errorf("create the catalog group: %w", err)
		}
		n.catalog.Born()
	}
	return n.noteCatalog(birth.Peers)
}

// beginLate begins if this node has agreed to found the region and others have begun:
// they do so only when all have agreed, and the word of it has not reached this one.
func (n *Node) beginLate() error {
	f := n.identity.read()
	if len(f.Founders) == 0 || len(f.Catalog) > 0 {
		return nil
	}
	birth := catalogBirth(f.Founders)
	for _, m := range n.alive() {
		if len(m.Catalog) > 0 && len(m.Catalog) <= len(birth.Peers) && slices.Equal(m.Catalog, birth.Peers[:len(m.Catalog)]) {
			return n.agree(foundRequest{Founders: f.Founders, RegionID: m.RegionID, Commit: true})
		}
	}
	return nil
}

// catalogBirth is how the catalog group begins: with peers on the first three
// founders.
func catalogBirth(founders []cluster.NodeID) host.Birth {
	birth := host.Birth{Group: cluster.CatalogGroup, Table: "catalog"}
	for i, id := range founders[:min(3, len(founders))] {
		birth.Peers = append(birth.Peers, cluster.PeerID{Node: id, Replica: uint64(i + 1)})
	}
	return birth
}
