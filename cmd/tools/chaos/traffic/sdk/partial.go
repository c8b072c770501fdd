package sdk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/partial"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

// NewPartialTest creates a global and a strong table in three regions, and returns a test of partial network
// failures on them. The regions must give a new table the same number of partitions.
func NewPartialTest(ctx context.Context, regions []*local.Region, prefix string, network partial.Network) (*partial.Test, error) {
	t := &partial.Test{Network: network, Timeout: Patience}
	nodes := map[*partial.Node]*local.Node{}
	var names []string
	for _, r := range regions {
		names = append(names, r.Name)
		for _, n := range r.Nodes {
			tested, err := partialNode(ctx, n)
			if err != nil {
				return nil, err
			}
			t.Nodes, nodes[tested] = append(t.Nodes, tested), n
		}
	}
	global, strong := prefix+"-global", prefix+"-strong"
	if err := errors.Join(GlobalTable(ctx, regions, global), StrongTable(ctx, regions, strong)); err != nil {
		return nil, err
	}
	status, err := regions[0].Status(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range []string{global, strong} {
		count := len(partitionsOf(status, name))
		if count == 0 {
			return nil, fmt.Errorf("the status of %s shows no partition of %s", status.Region, name)
		}
		t.Tables = append(t.Tables, partial.Table{Name: name, Key: PK, Partitions: count, Regions: names, Strong: name == strong})
	}
	t.Leaders = func(ctx context.Context, observers []*partial.Node) map[string]partial.Leader {
		return leadersOf(t.Tables, loop.Map(observers, func(n *partial.Node) regionstatus.Status {
			status, _ := nodes[n].Status(ctx) // the test fails if a leader stays unknown
			return status
		}))
	}
	return t, nil
}

func partialNode(ctx context.Context, n *local.Node) (*partial.Node, error) {
	call, err := NewCall(ctx, []*local.Region{{Name: n.Region, Endpoint: n.Endpoint()}})
	return &partial.Node{
		Name: n.Name(), Region: n.Region,
		Call: func(ctx context.Context, operation, body string, out any) error {
			_, err := call(ctx, 0, operation, body, out)
			return err
		},
		Serving: func(ctx context.Context) error {
			_, err := n.Ask(ctx, "/readyz?strong=ignore")
			return err
		},
	}, err
}

func partitionsOf(s regionstatus.Status, table string) []regionstatus.PartitionStatus {
	if i := slices.IndexFunc(s.Tables, func(t regionstatus.TableStatus) bool { return t.Name == table }); i >= 0 {
		return s.Tables[i].Partitions
	}
	return nil
}

func leadersOf(tables []partial.Table, statuses []regionstatus.Status) map[string]partial.Leader {
	leaders := map[string]partial.Leader{}
	for _, s := range statuses {
		for _, table := range tables {
			for i, p := range partitionsOf(s, table.Name) {
				if name := table.Partition(s.Region, i); p.Term > leaders[name].Term {
					id, region, _ := strings.Cut(string(p.Leader), "@")
					leaders[name] = partial.Leader{Node: cmp.Or(region, s.Region) + "/" + id, Term: p.Term}
				}
			}
		}
	}
	return leaders
}
