package hosted

import (
	"context"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/storage"
)

// Verify is node.Verify for all clusters or, unless table is empty, for that table and its
// partitioned indexes. The clusters share disks, so they take turns. It fails only if the table or
// the node o.Keep cannot be found. Whatever else goes wrong is listed as unchecked.
func (l List) Verify(ctx context.Context, table string, o integrity.VerifyOptions, progress func(integrity.Verification)) (sum integrity.Verification, _ error) {
	var tableIDs []string
	if table != "" {
		at, err := l.LocateByName(ctx, table)
		if err != nil {
			return sum, err
		}
		tableIDs = []string{at.Table.ID}
		l = slices.DeleteFunc(slices.Clone(l), func(c Cluster) bool { return c.Node() != at.Node })
	}
	hasNode := func(c Cluster) bool {
		n := c.Node()
		return n != nil && slices.Contains(n.Catalog().State().NodeIDs(), o.Keep)
	}
	if o.Keep != "" && !slices.ContainsFunc(l, hasNode) {
		return sum, storage.Validationf("there is no node %q: name it as the finding does", o.Keep)
	}
	for _, c := range l {
		if c.Node() == nil {
			sum.Unchecked = append(sum.Unchecked, fmt.Sprintf("cluster %s: this node's member is not running: %v", c.Name(), c.Ready()))
			continue
		}
		result, err := c.Node().Verify(ctx, tableIDs, o, func(v integrity.Verification) { progress(addVerifications(sum, v)) })
		sum = addVerifications(sum, result)
		if err != nil {
			sum.Unchecked = append(sum.Unchecked, fmt.Sprintf("cluster %s: %v", c.Name(), err))
		}
	}
	return sum, nil
}

func addVerifications(a, b integrity.Verification) integrity.Verification {
	return integrity.Verification{
		Nodes: a.Nodes + b.Nodes, NodesScrubbed: a.NodesScrubbed + b.NodesScrubbed,
		Groups: a.Groups + b.Groups, GroupsCompared: a.GroupsCompared + b.GroupsCompared,
		Bytes: a.Bytes + b.Bytes, BytesScrubbed: a.BytesScrubbed + b.BytesScrubbed,
		Peers: a.Peers + b.Peers, PeersCounted: a.PeersCounted + b.PeersCounted,
		Findings: slices.Concat(a.Findings, b.Findings), Unchecked: slices.Concat(a.Unchecked, b.Unchecked),
	}
}
