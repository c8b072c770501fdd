package gossip

import (
	"fmt"
	"math"
	"strings"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/proto/peer"
)

// Meta is what a node tells the others about itself.
type Meta struct {
	NodeID cluster.NodeID
	// Cluster is the name that the regions of a deployment share.
	Cluster string
	// RegionID is the UUID of the node's region, empty while it has joined none.
	RegionID string
	// Store is the UUID of the node's disk.
	Store string
	// PeerAddr is where the node serves other nodes.
	PeerAddr string
	// Boot grows by one each time the node starts. Of two announcements of one
	// node the one with the higher Boot counts.
	Boot uint64
	// Catalog names peers of the catalog group that the node knows of: as many as
	// there is room for, since one is enough to find the others.
	Catalog []cluster.PeerID
}

// encode gives the bytes that are gossiped, which must fit a packet.
func (m *Meta) encode() ([]byte, error) {
	p := &peer.Member{
		Node: string(m.NodeID), Cluster: m.Cluster, Store: m.Store, PeerAddr: m.PeerAddr, Boot: m.Boot,
	}
	if m.RegionID != "" {
		id, err := uuid.Parse(m.RegionID)
		if err != nil {
			return nil, fmt.Errorf("member: region id %q: %w", m.RegionID, err)
		}
		p.RegionId = id[:]
	}
	// The address of an embedded node is its id. It is implied where long names need the room.
	if len(m.Catalog) > 0 && m.PeerAddr == p.Node && embedded(p.Node) && proto.Size(p)+peerSize(m.Catalog[0]) > memberlist.MetaMaxSize {
		p.PeerAddr = ""
	}
	room := memberlist.MetaMaxSize - proto.Size(p)
	for _, id := range m.Catalog {
		if room -= peerSize(id); room < 0 {
			break
		}
		p.Catalog = append(p.Catalog, id.String())
	}
	b, err := proto.Marshal(p)
	if err != nil {
		return nil, fmt.Errorf("member: encode: %w", err)
	}
	if len(b) > memberlist.MetaMaxSize {
		return nil, m.tooLong(len(b))
	}
	return b, nil
}

// peerSize is the encoded size of a catalog peer, with its tag.
func peerSize(id cluster.PeerID) int { return 1 + protowire.SizeBytes(len(id.String())) }

// embedded reports whether an id has the form node@region of multi-region clusters.
func embedded(id string) bool { return strings.Contains(id, "@") }

func (m *Meta) tooLong(size int) error {
	return fmt.Errorf("member: gossip metadata of node %s takes up to %d bytes, and the limit is %d: shorten the name of cluster %s or the address %s",
		m.NodeID, size, memberlist.MetaMaxSize, m.Cluster, m.PeerAddr)
}

// longestName is the length of the longest node id.
const longestName = 63

// check makes sure that the node will never have more to say than there is room
// for: by then it holds data.
func (m *Meta) check() error {
	worst, longest := *m, longestName
	if len(m.NodeID) > longestName {
		longest = 2*longestName + len("@")
	}
	worst.RegionID, worst.Boot = uuid.Max.String(), math.MaxUint64
	worst.Catalog = []cluster.PeerID{{Node: cluster.NodeID(strings.Repeat("n", longest)), Replica: math.MaxUint32}}
	b, err := worst.encode()
	if err != nil {
		return err
	}
	if known, err := decodeMeta(b); err != nil || len(known.Catalog) == 0 {
		return m.tooLong(len(b) + longest)
	}
	return nil
}

func decodeMeta(b []byte) (Meta, error) {
	var p peer.Member
	if err := proto.Unmarshal(b, &p); err != nil {
		return Meta{}, fmt.Errorf("member: decode: %w", err)
	}
	if p.Node == "" {
		return Meta{}, fmt.Errorf("member: node name is missing")
	}
	m := Meta{NodeID: cluster.NodeID(p.Node), Cluster: p.Cluster, Store: p.Store, PeerAddr: p.PeerAddr, Boot: p.Boot}
	if m.PeerAddr == "" && embedded(p.Node) {
		m.PeerAddr = p.Node
	}
	if len(p.RegionId) > 0 {
		id, err := uuid.FromBytes(p.RegionId)
		if err != nil {
			return Meta{}, fmt.Errorf("member: region id: %w", err)
		}
		m.RegionID = id.String()
	}
	for _, s := range p.Catalog {
		id, err := cluster.ParsePeerID(s)
		if err != nil {
			return Meta{}, fmt.Errorf("member: %w", err)
		}
		m.Catalog = append(m.Catalog, id)
	}
	return m, nil
}
