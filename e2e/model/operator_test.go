package model

import (
	"context"
	"os"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// withFault runs do, which injects a fault and removes it. Server errors are retried
// until the deployment has recovered.
func (r *run) withFault(do func()) {
	r.faultEpoch.Add(1)
	do()
	r.await("the deployment to recover", r.healthy)
	r.awaitActive()
	// Readiness does not show that a node reaches the leader of every partition.
	for _, region := range r.table.regions {
		for _, n := range region.Nodes {
			r.count(n)
		}
	}
	r.faultEpoch.Add(1)
}

func (r *run) count(n *local.Node) (items int) {
	req := r.table.request("Scan", object{"Select": "COUNT", "ConsistentRead": true})
	for {
		res := r.okAt(n, req)
		if items += res.Count; res.LastEvaluatedKey == nil {
			return items
		}
		req.body["ExclusiveStartKey"] = res.LastEvaluatedKey
	}
}

// bounce stops a node, writes without it if the home region can, and starts it again.
func (r *run) bounce(stop func(*local.Process) error) {
	n := pick(r, pick(r, r.table.regions...).Nodes...)
	r.note("%s", n.Name())
	r.withFault(func() {
		r.must("stop "+n.Name(), stop(n.Process()))
		if nodes := r.table.home().Nodes; len(nodes) > 1 || nodes[0] != n {
			r.down = n
			r.fill(append(times(10, r.newItem), r.largeItem(r.longestKey(), maxItem))...)
			r.down = nil
		}
		r.start(n)
	})
}

func killNode(r *run) { r.bounce((*local.Process).Kill) }

func restartNode(r *run) {
	ctx, cancel := context.WithTimeout(r.ctx, timeout)
	defer cancel()
	r.bounce(func(p *local.Process) error { return p.Terminate(ctx) })
}

func killAll(r *run) {
	r.withFault(func() {
		r.must("kill all nodes", local.Kill(r.Nodes()...))
		r.start(r.Nodes()...)
	})
	r.checkTable()
}

func drainNode(r *run) {
	nodes := r.Regions[0].Nodes
	n := pick(r, nodes...)
	r.note("%s", n.Name())
	r.withFault(func() {
		r.operate(pick(r, nodes...), "node", "drain", n.ID, "--fewer-peers")
		r.fill(times(10, r.newItem)...)
		r.operate(pick(r, nodes...), "node", "keep", n.ID)
		r.await("three voters in every group", func() error { return r.replicated(n) })
	})
	r.checkTable()
}

// removeNode takes a dead node out of its region, and adds it again with an empty disk.
func removeNode(r *run) {
	nodes := r.Regions[0].Nodes
	i := pick(r, 0, 1, 2)
	n, other := nodes[i], nodes[(i+1)%len(nodes)]
	r.note("%s", n.Name())
	r.withFault(func() {
		r.must("kill "+n.Name(), n.Process().Kill())
		r.operate(other, "node", "remove", n.ID, "--fewer-peers")
		r.must("wipe "+n.Name(), os.RemoveAll(n.Dir))
		r.start(n)
		r.await("three voters in every group", func() error { return r.replicated(n) })
	})
	r.checkTable()
}

// conflict applies two writes to one key in different regions, and the later one wins.
// A nil winner is a delete.
func (r *run) conflict(other *local.Region, loser, winner item) {
	t := r.table
	first, second := r.node(), pick(r, other.Nodes...)
	if r.oneIn(2) {
		first, second = second, first
	}
	r.okAt(first, t.putItem(loser))
	// All nodes share a clock. It has to advance for the second write to be the later one.
	time.Sleep(5 * time.Millisecond)
	if winner == nil {
		r.okAt(second, t.deleteItem(loser))
		t.delete(loser)
	} else {
		r.okAt(second, t.putItem(winner))
		t.put(winner)
	}
}

func (r *run) drawConflicts(other *local.Region) {
	for range 4 {
		key := r.drawKey()
		r.conflict(other, r.drawItem(key), pick(r, nil, r.drawItem(key)))
	}
	key := r.longestKey()
	r.conflict(other, r.largeItem(key, maxItem), r.largeItem(key, maxItem))
}

// whileCut runs do while a region other than the home region is cut off.
func (r *run) whileCut(do func(other *local.Region)) {
	other := pick(r, r.table.regions[1:]...)
	r.note("%s", other.Name)
	r.withFault(func() {
		r.WAN.Cut(other.Name)
		do(other)
		r.WAN.Heal(other.Name)
	})
	r.checkTable()
}

func cutWithConflicts(r *run) {
	r.whileCut(r.drawConflicts)
	r.awaitReplication()
	r.operate(r.node(), "conflicts", r.table.name)
}

func cutMinority(r *run) {
	r.whileCut(func(*local.Region) { r.fill(append(times(10, r.newItem), r.largeItem(r.longestKey(), maxItem))...) })
}

func pauseReplication(r *run) {
	other := pick(r, r.table.regions[1:]...)
	r.note("%s", other.Name)
	r.operate(r.node(), "replication", "pause", r.table.name, other.Name)
	r.drawConflicts(other)
	r.operate(r.node(), "replication", "resume", r.table.name, other.Name)
	r.awaitReplication()
	r.checkTable()
}

// purge must empty the stream and leave the items alone.
func purge(r *run) {
	t, n := r.table, r.node()
	r.openStream(n)
	it := r.newItem()
	r.fill(it)
	r.awaitReplication()
	r.operate(r.node(), "purge", t.name, "--stream", "--conflicts", "--yes")
	r.await("the stream to be empty", func() error {
		records := 0
		for _, iterator := range r.iterators(n, "TRIM_HORIZON") {
			res, err := r.send(n, request{"GetRecords", object{"ShardIterator": iterator}})
			if err != nil {
				return err // this node may apply the purge after it made the iterator
			}
			records += len(res.Records)
		}
		return equal(records, 0)
	})
	r.checkItem(it)
}

func verifyIndexes(r *run) {
	r.someIndex()
	out := r.operate(r.node(), "index", "verify", r.table.name)
	r.must("index verify: "+out, equal(strings.Contains(out, "repaired"), false))
}

func verifyReplication(r *run) {
	out := r.operate(r.node(), "replication", "verify", r.table.name)
	r.must("replication verify: "+out, equal(strings.Count(out, "nothing is missing"), len(r.table.regions)-1))
}
