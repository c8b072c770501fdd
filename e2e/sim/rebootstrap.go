package sim

import "context"

// Rebootstrap wipes all disks of a region and bootstraps it again. It gets an empty ledger table, which no other
// region could restore.
func (r *Region) Rebootstrap(ctx context.Context) error {
	if err := r.Kill(false); err != nil {
		return err
	}
	for _, n := range r.Nodes {
		if err := n.LoseDisk(); err != nil {
			return err
		}
	}
	if err := r.Boot(); err != nil {
		return err
	}
	if err := r.world.awaitStarted(ctx); err != nil {
		return err
	}
	return r.create(ctx, Ledger)
}

// Copy takes a point-in-time copy of all disks of the region.
func (r *Region) Copy() error {
	for _, n := range r.Nodes {
		if err := n.Copy(); err != nil {
			return err
		}
	}
	return nil
}

// RollBack rolls the region back: it stops all nodes, and starts them from the copies of their disks.
func (r *Region) RollBack(ctx context.Context) error {
	if err := r.Kill(false); err != nil {
		return err
	}
	for _, n := range r.Nodes {
		if err := n.PutBack(); err != nil {
			return err
		}
	}
	if err := r.Boot(); err != nil {
		return err
	}
	return r.world.awaitStarted(ctx)
}
