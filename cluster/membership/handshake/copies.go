package handshake

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
)

// overrideFile in the data directory is the operator's statement that it is the node's only one.
const overrideFile = "not-a-copy"

// CopyGuardOptions configures a CopyGuard.
type CopyGuardOptions struct {
	Dir, Address string
	Location     datadir.Location
	Identity     *datadir.Identity
	// Position returns the position of the log.
	Position func() uint64
	// Stop receives the reason why this node must stop.
	Stop func(error)
}

// CopyGuard keeps a copy of a data directory from taking the place of the node that it was copied
// from. It runs in the copy. The zero CopyGuard refuses nothing.
type CopyGuard struct {
	opts CopyGuardOptions
	// addresses is where the nodes were before this start. It is nil unless this one has a new address.
	addresses map[cluster.NodeID]string
	refused   atomic.Bool
	// uncalled is set until this process is known to be at the node's address. A cloned machine
	// advertises the address of its original, and may have the same location too.
	uncalled atomic.Bool
	// overridden is set from the operator's override until the node has registered.
	overridden atomic.Bool
}

// Open applies the operator's override, and fails for a directory that is known to be a copy.
func (c *CopyGuard) Open(o CopyGuardOptions) error {
	c.opts = o
	f := o.Identity.Read()
	if previous := f.Addresses[f.Node]; previous != "" && previous != o.Address {
		c.addresses = f.Addresses
	}
	// The file is removed, so that later copies do not inherit it.
	err := os.Remove(filepath.Join(o.Dir, overrideFile))
	// Other nodes need not call one that has never joined.
	c.uncalled.Store(err != nil && o.Location.Known() && f.Addresses[f.Node] != "")
	switch {
	case err != nil && !errors.Is(err, os.ErrNotExist):
		return err
	case err == nil:
		defer c.overridden.Store(true)
		return c.Accept()
	case c.addresses == nil:
		return c.Accept()
	case f.CopyIn != "" && f.CopyIn == f.RegionID:
		return c.explain(errors.New("an earlier start was refused"))
	case c.moved() && f.MovedAfter == 0:
		return o.Identity.Update(func(f *datadir.Record) { f.MovedAfter = f.Boot })
	}
	return nil
}

// Accept records that the directory is the node's, at its present location.
func (c *CopyGuard) Accept() error {
	if c.opts.Identity == nil {
		return nil
	}
	c.overridden.Store(false)
	if f := c.opts.Identity.Read(); f.Location == c.opts.Location && f.CopyIn == "" && f.MovedAfter == 0 {
		return nil
	}
	return c.opts.Identity.Update(func(f *datadir.Record) {
		if !c.refused.Load() {
			f.Location, f.CopyIn, f.MovedAfter = c.opts.Location, "", 0
		}
	})
}

// Called records that a call to the node's address has reached this process.
func (c *CopyGuard) Called() { c.uncalled.Store(false) }

// CheckAddress fails until then. The node must not use the other nodes meanwhile.
func (c *CopyGuard) CheckAddress() error {
	if !c.uncalled.Load() {
		return nil
	}
	return fmt.Errorf("no other node has reached this one at %s yet: start the others, or check --peer-advertise. If %s is a copy, stop it and run roundtable detach",
		c.opts.Address, c.opts.Dir)
}

// Admit stops this node if a handshake shows that it is a copy. Its error is not final, which would
// stop the other node.
func (c *CopyGuard) Admit(g transport.Handshake) error {
	if !c.refused.Load() && c.outdated(g) {
		c.opts.Stop(c.Refuse(fmt.Errorf("node %s has seen a later state of this node", g.Node)))
	}
	if c.refused.Load() {
		return errors.New("the node runs from a copy of a data directory, and is stopping")
	}
	return c.CheckAddress()
}

// outdated reports whether the directory has changed its location, and the node has run without it.
// If the other node has moved too, the whole region may have been restored from snapshots.
func (c *CopyGuard) outdated(g transport.Handshake) bool {
	if c.addresses == nil || c.addresses[g.Node] != g.Address {
		return false
	}
	f := c.opts.Identity.Read()
	return c.moved() && f.OutdatedBy(g.Remembered, c.opts.Position())
}

// moved reports whether the directory is known to be at another location than the accepted one.
func (c *CopyGuard) moved() bool {
	accepted := c.opts.Identity.Read().Location
	return accepted.Known() && c.opts.Location.Known() && !accepted.Matches(c.opts.Location)
}

// Refuse durably marks a directory that has moved as a copy, and adds the remedies to the cause.
// A new address is not enough: a rescheduled pod has one, while its predecessor may still answer.
// An override does not outlast a refusal, or the copy would replace its node at the next restart.
func (c *CopyGuard) Refuse(cause error) error {
	if c.addresses == nil || !c.moved() && !c.overridden.Load() {
		return cause
	}
	c.refused.Store(true)
	return c.explain(errors.Join(cause, c.opts.Identity.Update(func(f *datadir.Record) { f.CopyIn = f.RegionID })))
}

func (c *CopyGuard) explain(cause error) error {
	id := c.opts.Identity.Read().Node
	return storage.Validationf("%v. %s is a copy of the data directory of node %s at %s. For an independent deployment, run roundtable detach. "+
		"To add or replace a node, use an empty directory. If this is the node after all, stop the other for good and create the empty file %s",
		cause, c.opts.Dir, id, c.addresses[id], filepath.Join(c.opts.Dir, overrideFile))
}
