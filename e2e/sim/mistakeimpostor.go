package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip/memnet"
	"github.com/roundtabledb/roundtable/region/process"
)

// impostorPhase is how long an impostor's clients change only items, and then also tables.
const impostorPhase = 4 * time.Second

// impostorTable is the table that an impostor creates, and tries to replicate.
const impostorTable = "staging"

// newImpostor returns empty machines with the names and remotes of a region, at other addresses. They
// reach the other regions if connected is set, and never the original. They have a World of their own
// on the same network, so that the checkers count neither their disks nor their failures, except panics.
func (r *Region) newImpostor(connected bool) *Region {
	w := r.world
	own := &World{
		options: w.options, log: w.log, begin: w.begin, net: w.net, gossip: memnet.New(w.net.Link),
		loss: newLoss(w.options.Seed), random: w.random, configure: w.configure, Regions: slices.Clone(w.Regions),
	}
	impostor := &Region{world: own, index: r.index, Name: r.Name}
	own.Regions[r.index] = impostor
	for i := range nodesPerRegion {
		n := newNode(impostor, i)
		n.host, n.gossip = "impostor-"+n.host, strings.Replace(n.gossip, "10.0.", "10.1.", 1)
		impostor.Nodes = append(impostor.Nodes, n)
	}
	d := w.options.Network
	w.between(impostor, impostor, func(a, b string) { w.net.SetDelay(a, b, d.Near, d.NearJitter) })
	for _, other := range w.Regions {
		w.between(impostor, other, func(a, b string) {
			w.net.SetDelay(a, b, d.Far, d.FarJitter)
			w.net.SetDelay(b, a, d.Far, d.FarJitter)
			if other == r || !connected {
				w.net.Cut(a, b)
			}
		})
	}
	return impostor
}

// runImpostor runs a clone or a stray founder for a while. The real region restarts after a stray
// founder, because its established connections could hide that it has been displaced.
func (m *mistakeRun) runImpostor(ctx context.Context) error {
	var steps []func(context.Context) error
	if m.kind == clonedRegion {
		steps = append(steps, m.copyVictim, m.lasting(m.copyAge))
	}
	switch m.original {
	case originalStopped, originalRestarting:
		steps = append(steps, m.stopVictim)
	case originalIsolated:
		steps = append(steps, func(ctx context.Context) error { return m.applyToVictim(ctx, Isolate) })
	}
	steps = append(steps, m.impersonate)
	if m.kind == strayFounder {
		steps = append(steps, m.stopVictim)
	}
	return inOrder(ctx, append(steps, m.startVictim)...)
}

// impersonate is the life of an impostor.
func (m *mistakeRun) impersonate(ctx context.Context) error {
	impostor := m.Regions[m.victim].newImpostor(!m.Harmless)
	defer func() {
		m.log.Notef("the impostor stops")
		for _, n := range impostor.Nodes {
			if p := n.process(); p != nil {
				p.die()
			}
		}
		m.background(impostor.world.tasks.Wait)
	}()
	if err := m.bootImpostor(impostor); err != nil {
		return err
	}
	target := impostor
	if m.Misdirected {
		target = m.Regions[m.victim]
	}
	working, stop := context.WithCancel(ctx)
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for _, table := range m.tables() {
		clients.Go(func() { m.damageItems(working, target, table) })
	}
	if err := m.advanceUntil(ctx, time.Minute, func() bool { return m.answered.Load() > 0 }); err != nil || m.answered.Load() == 0 {
		return errors.Join(errors.New("the impostor answers no request, so the run checks nothing"), err, impostor.world.Surprises())
	}
	if m.original == originalRestarting {
		if err := inOrder(ctx, m.lasting(time.Second), m.startVictim); err != nil {
			return err
		}
	}
	if err := m.advance(ctx, impostorPhase); err != nil {
		return err
	}
	for _, requests := range m.tableDamage() {
		clients.Go(func() {
			for i := 0; loop.Sleep(working, glance); i++ {
				m.send(working, target, requests[i%len(requests)])
			}
		})
	}
	return m.advance(ctx, impostorPhase)
}

func (m *mistakeRun) bootImpostor(impostor *Region) error {
	m.log.Notef("%s of %s starts", m.kind, impostor.Name)
	if m.kind == strayFounder {
		impostor.world.configure = func(p *Process, c *process.Config) {
			m.configure(p, c)
			c.Node.Expect, c.Node.Gossip.Seeds = 1, nil
		}
		return impostor.Nodes[0].Boot()
	}
	for i, n := range impostor.Nodes {
		original := m.Regions[m.victim].Nodes[i]
		n.disk.copied, original.disk.copied = original.disk.copied, n.disk.copied
		n.disk.putBack()
	}
	return impostor.Boot()
}

type apiRequest struct{ operation, body string }

// send makes one attempt. An impostor may refuse anything.
func (m *mistakeRun) send(ctx context.Context, r *Region, req apiRequest) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	err := r.request(ctx, dynamoDB+req.operation, req.body, nil)
	m.log.add(true, fmt.Sprintf("    client of the impostor: %s %s: %v", req.operation, req.body, err))
	if _, refused := errors.AsType[*apiError](err); refused || err == nil {
		m.answered.Add(1)
	}
}

// damageItems puts, updates and deletes the canaries.
func (m *mistakeRun) damageItems(ctx context.Context, r *Region, table string) {
	random := rand.New(rand.NewPCG(m.plan.Seed, 0xbad))
	for loop.Sleep(ctx, upTo(random, 300*time.Millisecond)) {
		key := m.keyIn(table, canaryName(random.IntN(canaries)))
		m.send(ctx, r, []apiRequest{
			{"PutItem", fmt.Sprintf(`{"TableName": %q, "Item": {%s, %q: {"S": "impostor"}}}`, table, key, attributeValue)},
			{"UpdateItem", incrementBody(table, key, "1")},
			{"DeleteItem", fmt.Sprintf(`{"TableName": %q, "Key": {%s}}`, table, key)},
		}[random.IntN(3)])
	}
}

// tableDamage returns, for each table, the requests that a client repeats in turn.
func (m *mistakeRun) tableDamage() [][]apiRequest {
	other := regionNames[1-m.victim]
	replica := func(table, action string) apiRequest {
		return apiRequest{"UpdateTable", fmt.Sprintf(`{"TableName": %q, "ReplicaUpdates": [{%q: {"RegionName": %q}}]}`, table, action, other)}
	}
	create := func(table string) apiRequest {
		return apiRequest{"CreateTable", fmt.Sprintf(`{"TableName": %q, "BillingMode": "PAY_PER_REQUEST", %s}`, table, keyedByID)}
	}
	drop := func(table string) apiRequest {
		return apiRequest{"DeleteTable", fmt.Sprintf(`{"TableName": %q}`, table)}
	}
	ttl := apiRequest{"UpdateTimeToLive", fmt.Sprintf(`{"TableName": %q, "TimeToLiveSpecification": {"Enabled": true, "AttributeName": %q}}`, Orders, attributeExpiry)}
	orders := []apiRequest{ttl, replica(Orders, "Delete"), drop(Orders), create(Orders), replica(Orders, "Create")}
	// The first change that is accepted may block the others.
	rand.New(rand.NewPCG(m.plan.Seed, 0x7ab1e)).Shuffle(len(orders), func(i, j int) { orders[i], orders[j] = orders[j], orders[i] })
	all := [][]apiRequest{orders, {create(impostorTable), replica(impostorTable, "Create")}}
	if m.plan.Strong == nil {
		return all
	}
	updates := `"ReplicaUpdates": [{"Delete": {"RegionName": %q}}, {"Delete": {"RegionName": %q}}]`
	if m.plan.Strong.Witness {
		updates = `"ReplicaUpdates": [{"Delete": {"RegionName": %q}}], "GlobalTableWitnessUpdates": [{"Delete": {"RegionName": %q}}]`
	}
	return append(all, []apiRequest{{"UpdateTable", fmt.Sprintf(`{"TableName": %q, `+updates+"}", Accounts, other, regionNames[2])}, drop(Accounts)})
}
