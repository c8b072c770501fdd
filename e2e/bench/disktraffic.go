package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cmd/tools/bench/wire"
	"github.com/roundtabledb/roundtable/e2e/bench/dataset"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// The case traffic of disk: the bytes that three nodes exchange for each byte that clients put.

const (
	trafficClients = 16
	// trafficShare of the data is enough, because traffic does not depend on the size of the store.
	trafficShare = 100
)

func (l *lab) measureTraffic(ctx context.Context, builds []build) error {
	var atLeader, everywhere []float64
	for _, b := range builds {
		perByte, err := l.trafficOf(ctx, b)
		if err := errors.Join(err, l.cleanUp()); err != nil {
			return fmt.Errorf("%s: %w", b.name, err)
		}
		atLeader, everywhere = append(atLeader, perByte[0]), append(everywhere, perByte[1])
	}
	name, earlier := fmt.Sprintf("traffic between nodes, %d clients", trafficClients), builds[len(builds)-1].name
	l.report(l.againstEarlier(name+" at the leader", atLeader, earlier, judge.AtMost(1.2)))
	l.report(l.againstEarlier(name+" on all nodes", everywhere, earlier, judge.Target{}))
	return nil
}

// trafficOf puts one table after the other: first at its leader, and then with another seed on all nodes.
func (l *lab) trafficOf(ctx context.Context, b build) (perByte [2]float64, err error) {
	r := l.reference(3, 0)
	r.name, r.binary = b.name, b.binary
	if r.dir, err = l.newDir("traffic"); err != nil {
		return perByte, err
	}
	if err := r.open(ctx, noLoadSplits); err != nil {
		return perByte, err
	}
	network := server.NewWAN(0)
	l.keep(network)
	moved, err := network.Relay(r.nodes)
	if err != nil {
		return perByte, err
	}
	if err := r.run(ctx); err != nil {
		return perByte, err
	}
	bytes := max(megabyte, l.dataBytes()/trafficShare)
	if err := r.createTables(ctx, dataset.Realistic(diskSeed, bytes), false); err != nil {
		return perByte, err
	}
	if err := r.awaitCaughtUp(ctx); err != nil {
		return perByte, err
	}
	for i := range perByte {
		set, before, logical := dataset.Realistic(diskSeed+uint64(i), bytes), moved(), int64(0)
		for _, t := range set.Tables {
			from := moved()
			sent, err := r.putTable(ctx, set, t, i == 0)
			if err != nil {
				return perByte, err
			}
			logical += sent
			l.progress.print("%s, %s, only at the leader %t: %.2f bytes/byte", r.name, t.Name, i == 0, float64(moved()-from)/float64(sent))
		}
		perByte[i] = float64(moved()-before) / float64(logical)
	}
	return perByte, nil
}

// putTable returns the logical bytes that it has put.
func (r *reference) putTable(ctx context.Context, set *dataset.Set, t *dataset.Table, atLeader bool) (int64, error) {
	leader, err := r.leaderOf(ctx, t.Name)
	if err != nil {
		return 0, err
	}
	e := r.endpoints
	if atLeader {
		e.urls = e.urls[leader : leader+1]
	}
	var sent atomic.Int64
	if err := e.inParallel(ctx, trafficClients, set.Items(t), func(ctx context.Context, c *wire.Client, n int) error {
		item := set.Item(t, n, 0)
		sent.Add(int64(item.Size))
		_, err := c.Call(ctx, "PutItem", fmt.Appendf(nil, `{"TableName":%q,"Item":%s}`, t.Name, item.JSON))
		return err
	}); err != nil {
		return 0, err
	}
	after, err := r.leaderOf(ctx, t.Name)
	if err == nil && atLeader && after != leader {
		err = fmt.Errorf("the leader of %s has changed during the measurement", t.Name)
	}
	return sent.Load(), err
}

// leaderOf returns the index of the node that leads a table's only partition.
func (r *reference) leaderOf(ctx context.Context, name string) (leader int, err error) {
	err = retry(ctx, func() error {
		s, err := r.nodes.Nodes[0].Status(ctx)
		for _, t := range s.Tables {
			if t.Name == name && len(t.Partitions) == 1 {
				if leader = slices.Index([]string{server.NodeID(0), server.NodeID(1), server.NodeID(2)}, string(t.Partitions[0].Leader)); leader >= 0 {
					return nil
				}
			}
		}
		return errors.Join(fmt.Errorf("%s has no single leader", name), err)
	})
	return leader, err
}
