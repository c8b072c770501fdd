package node

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/roundtabledb/roundtable/cluster/membership/gossip"
	"github.com/roundtabledb/roundtable/cluster/repair/diskrepair"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/storage"
)

// Start connects to the other nodes: it serves, gossips, bootstraps or joins the region
// and begins to do the node's part. It returns when the node holds the
// region's catalog and knows its time, or with ctx. A node of which the others are gone
// starts with what it has: see package bootstrap.
//
// A node with damaged files returns ErrRestart once the region has agreed to replace its disk, or
// once they pass verification.
func (n *Node) Start(ctx context.Context) error { return n.disk.Stopped(n.start(ctx)) }

func (n *Node) start(ctx context.Context) error {
	if n.disk.GaveUp() {
		if g := n.config.Gossip; g != nil && g.Transport != nil {
			_ = g.Transport.Shutdown() // gossip would request the replacement
		}
		return n.disk.AwaitOperator(ctx)
	}
	n.vectors.Start()
	n.task(n.repairPeers)
	n.task(func(context.Context) {
		if err := n.server.Serve(n.config.Listener); err != nil && n.ctx.Err() == nil {
			n.config.Fatal(fmt.Errorf("serve other nodes on %s: %w", n.config.Listener.Addr(), err))
		}
	})
	n.task(n.callOwnAddress)
	if n.config.Gossip != nil {
		members, err := gossip.Start(n.gossip())
		if err != nil {
			return fmt.Errorf("gossip: %w", err)
		}
		n.members.Store(members)
		n.task(n.useStoredSeeds)
	}
	n.task(func(context.Context) {
		if n.clock.Await(n.ctx) == nil {
			n.joiner.Wake() // nothing can be registered before that
		}
	})
	n.task(n.repairer.Run)
	n.task(n.detector.Run)
	// Join may depend on these two, because both get a node past its own outdated catalog.
	n.task(n.reconciler.PruneCatalogPeer)
	n.task(func(ctx context.Context) { n.replacer.Run(ctx, n.StatusCollector, n.catalogClient) })
	if n.disk.StandIn() {
		return n.disk.AwaitReplacement(ctx, n.joiner.Join, n.refusals)
	}
	n.task(n.disk.EndShortRun)
	n.task(n.scrubber.Log.Run)
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	n.task(func(context.Context) { n.stopOnRefusal(giveUp) })
	registered, err := n.joiner.Join(ctx)
	if err == nil {
		err = n.joiner.AwaitClock(ctx)
	}
	n.joined.Store(err == nil)
	if cause := context.Cause(ctx); storage.KindOf(cause) == storage.Validation {
		return cause // the region has refused the node
	}
	if err != nil {
		return err
	}
	if !registered {
		n.task(func(ctx context.Context) { n.joiner.RegisterLate(ctx, n.acceptDirectory) })
	} else if err := n.acceptDirectory(); err != nil {
		return err
	}
	n.task(n.reconciler.Run)
	n.task(n.joiner.MaintainRecords)
	n.task(n.jobs.Run)
	n.task(n.AutoSplit.Run)
	n.task(n.watchClients)
	n.task(n.Maintenance.Run)
	n.task(n.Splitter.Run)
	n.task(n.readiness.Run)
	n.task(n.Checker.Run)
	rebuild := diskrepair.Rebuild{Disk: n.disk, Catalog: n.catalog, Host: n.host, Status: n.StatusCollector, Ready: n.readiness.Ready, Events: n.emit}
	n.task(rebuild.Run)
	n.task(func(context.Context) { n.Reach.Run(n.moves) })
	n.moving.Add(1)
	n.task(func(context.Context) {
		defer n.moving.Done()
		n.leaderBalancer.Run(n.moves)
	})
	return nil
}

func (n *Node) gossip() gossip.Options {
	facts := n.identity.Read()
	if n.disk.StandIn() {
		facts.Catalog = nil // others admit a disk that announces the catalog, as one that has joined
	}
	return gossip.Options{
		Self: gossip.Meta{
			NodeID:   n.config.ID,
			Cluster:  n.config.Cluster,
			RegionID: facts.RegionID,
			Store:    facts.Store,
			PeerAddr: n.config.Address,
			Boot:     facts.Boot,
			Catalog:  facts.Catalog,
		},
		Region:        n.config.Region,
		Stranger:      n.gate.AdmitGossip,
		Seeds:         n.config.Gossip.Seeds,
		BindAddr:      n.config.Gossip.Bind,
		AdvertiseAddr: n.config.Gossip.Advertise,
		SecretKey:     n.config.Gossip.Key,
		SecondaryKey:  n.config.Gossip.SecondaryKey,
		Transport:     n.config.Gossip.Transport,
		Via:           n.config.Gossip.Via,
		OnChange:      n.joiner.Wake,
		Logger:        n.logger,

		AcceptPlaintext: n.config.Gossip.AcceptPlaintext,
	}
}

// task runs f until the node closes. f must end with n.ctx.
func (n *Node) task(f func(context.Context)) { n.tasks.Go(func() { f(n.ctx) }) }

// Drain hands leadership to other nodes and tells the region that this one
// goes away.
func (n *Node) Drain(ctx context.Context) error {
	n.stopMoves()
	n.moving.Wait()
	// What is applied is known to be committed after the next start, too.
	err := errors.Join(n.host.TransferAll(ctx), n.host.Checkpoint(ctx))
	if members := n.members.Load(); members != nil {
		err = errors.Join(err, members.Leave(ctx))
	}
	return err
}

// Close stops the node and waits for everything that it started. What was
// acknowledged is durable, drained or not.
func (n *Node) Close() error {
	n.closing.Do(func() { n.closed = n.close() })
	return n.closed
}

func (n *Node) close() error {
	errs := []error{n.closeParts()}
	n.disk.Close()
	if n.lock != nil {
		errs = append(errs, n.lock.Close())
	}
	if err := n.config.Listener.Close(); !errors.Is(err, net.ErrClosed) {
		errs = append(errs, err) // the server has closed it if it ever served
	}
	return errors.Join(errs...)
}

// closeParts takes apart what New and Start put together, in reverse.
func (n *Node) closeParts() error {
	n.cancel()
	var errs []error
	if n.catalog != nil {
		n.catalog.Close()
	}
	if members := n.members.Load(); members != nil {
		errs = append(errs, members.Close())
	}
	if n.transport != nil {
		errs = append(errs, n.transport.Close())
	}
	if n.server != nil {
		n.server.Stop()
	}
	if n.host != nil {
		errs = append(errs, n.host.Close())
	}
	n.tasks.Wait()
	if n.transport != nil {
		errs = append(errs, n.detector.Save(true)) // what all nodes know that are stopped in order
	}
	if n.router != nil {
		n.router.Close()
	}
	if n.Dispatcher != nil {
		n.Dispatcher.Close()
	}
	if n.vectors != nil {
		n.vectors.Close()
	}
	if n.log != nil {
		errs = append(errs, n.log.Close())
	}
	if n.engine != nil {
		errs = append(errs, n.engine.Close(), n.disk.EndRun())
	}
	return errors.Join(errs...)
}

// refused receives a final refusal from another node's handshake.
func (n *Node) refused(err error) {
	if errors.Is(err, errcode.DuplicateNode) {
		err = n.copyGuard.Refuse(err)
	}
	select {
	case n.refusals <- err:
	default: // one is enough
	}
}

// stopOnRefusal aborts Start on a refusal, or stops a node that has started.
func (n *Node) stopOnRefusal(giveUp context.CancelCauseFunc) {
	select {
	case err := <-n.refusals:
		giveUp(err)
		if n.joined.Load() {
			n.config.Fatal(err)
		}
	case <-n.ctx.Done():
	}
}
