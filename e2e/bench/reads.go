package main

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// Goal 2: strong GetItem 3 and 2.2 times etcd's linearizable range, with clients at all
// nodes in both; eventual GetItem at nodes that hold the item 0.6 of what
// net/http and JSON alone do, and above etcd's serializable range.

// readClients are how many clients read at once.
func (l *lab) readClients() []int {
	if l.settings.quick {
		return []int{64}
	}
	return []int{64, 256}
}

func durationOfReads(l *lab) time.Duration {
	return 10*time.Second + l.durationOf(5*len(l.readClients())) + time.Duration(l.rounds)*time.Duration(l.keys)*250*time.Microsecond
}

func measureReads(ctx context.Context, l *lab) error {
	ours, err := l.start(ctx, setup{}) // with three nodes, each holds every item
	if err != nil {
		return err
	}
	etcd, noEtcd, err := peerOf(l, "etcd", func(dir string) (*peer.Etcd, error) { return peer.StartEtcd(ctx, dir, l.keys) })
	if err != nil {
		return err
	}
	echo, err := l.echo(ctx)
	if err != nil {
		return err
	}
	clients := l.readClients()
	all := []measurement{l.requests(ours, []string{"get-strong", "get-eventual"}, clients...)}
	if etcd != nil {
		if err := etcd.Load(ctx); err != nil {
			return fmt.Errorf("etcd: %w", err)
		}
		for _, c := range clients {
			all = append(all,
				l.one(etcdRange("linearizable", c), c, processorOf(etcd.Processes()), etcd.Range(false)),
				l.one(etcdRange("serializable", c), c, processorOf(etcd.Processes()), etcd.Range(true)))
		}
	}
	all = append(all, l.requests(echo, []string{"get-eventual"}, clients...))
	taken, err := l.inRounds(ctx, all)
	if err != nil {
		return err
	}
	for _, c := range clients {
		strong, eventual := taken[nameOf(ours, "get-strong", c)], taken[nameOf(ours, "get-eventual", c)]
		what := fmt.Sprintf("GetItem, strong, %d clients", c)
		l.beside(what, "op/s", strong, "etcd, linearizable range", taken[etcdRange("linearizable", c)], noEtcd, series.perSecond, judge.AtLeast(map[int]float64{64: 3, 256: 2.2}[c]))
		what = fmt.Sprintf("GetItem, eventual, %d clients", c)
		l.beside(what, "op/s", eventual, echoName, taken[nameOf(echo, "get-eventual", c)], nil, series.perSecond, judge.AtLeast(0.6))
		l.beside(what, "op/s", eventual, "etcd, serializable range", taken[etcdRange("serializable", c)], noEtcd, series.perSecond, judge.Above(1))
	}
	return nil
}

func etcdRange(kind string, clients int) string {
	return fmt.Sprintf("etcd %s range, %d clients", kind, clients)
}
