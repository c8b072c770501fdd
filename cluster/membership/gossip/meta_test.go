package gossip

import (
	"math"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster"
)

func TestMetaOfLongestEmbeddedID(t *testing.T) {
	id := strings.Repeat("n", longestName) + "@" + strings.Repeat("r", longestName)
	peer := cluster.PeerID{Node: cluster.NodeID(id), Replica: math.MaxUint32}
	for length := range 171 {
		m := Meta{
			NodeID: peer.Node, PeerAddr: id, Cluster: strings.Repeat("c", length), RegionID: uuid.NewString(),
			Store: uuid.NewString(), Boot: math.MaxUint64, Catalog: []cluster.PeerID{peer, peer, peer},
		}
		b, err := m.encode()
		if err != nil || m.check() != nil {
			t.Fatalf("cluster name of %d bytes: %v, %v", length, err, m.check())
		}
		if got, err := decodeMeta(b); err != nil || got.PeerAddr != id || len(got.Catalog) == 0 {
			t.Fatalf("cluster name of %d bytes: decoded %+v, %v", length, got, err)
		}
	}
}
