package diskrepair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/storage"
)

// StandIn reports whether the node has to run in memory, in place of its damaged files.
func (d *Disk) StandIn() bool { return d.standIn }

// GaveUp reports whether too many rebuilds in a row were damaged.
func (d *Disk) GaveUp() bool { return d.standIn && d.repairs.Read().Failures > maxFailedRebuilds }

// becomeStandIn turns the node into an empty one in memory, with the identity of the new disk.
func (d *Disk) becomeStandIn() (err error) {
	d.standIn = true
	d.dir.InMemory = true
	if d.identity, err = d.repairs.NewDisk(d.dir); err != nil {
		return err
	}
	err = d.repairs.Update(func(r *datadir.Repair) {
		r.Waited = true
		r.Disk.Boot++ // as the start in memory is about to
	})
	f := d.identity.Read()
	if d.opts.Alone || len(f.Catalog) > 0 && !slices.ContainsFunc(f.Catalog, func(p cluster.PeerID) bool { return p.Node != f.Node }) {
		d.block("No other node has a copy. " + d.filesInPlace() + remedyRetry + remedyRestore)
	}
	return err
}

const (
	remedyRetry = "If the fault was temporary, or you can put back an intact copy of this node's own file, restart this node: it verifies its files and uses them if they are intact. "
	remedyStart = "If other nodes of the region are down, start them, and the repair continues. "
	// remedyRecover and remedyRestore are in order of increasing loss.
	remedyRecover = "If the quorum is lost for good, run roundtable recover on an undamaged node, and start this one with an empty data directory. "
	remedyRestore = "If no intact copy is left in the region, move the data directories away and start with empty ones: " +
		"global tables are backfilled from other regions, and roundtable backup restore restores tables from backups."
	remedyStrong = "If other regions of the strong tables are down, start them, and the repair continues. " +
		"If two of the three have lost their copies for good, run roundtable recover --lost-regions in the third, or restore the tables from backups."
)

func (d *Disk) filesInPlace() string { return "The files are still in " + d.dir.Dir + ". " }

// remedyQuorum is the way out of a lost quorum.
func (d *Disk) remedyQuorum() string {
	if d.opts.MultiRegion {
		return remedyStrong
	}
	return remedyStart + remedyRecover + remedyRestore
}

// block reports that the repair needs an operator.
func (d *Disk) block(remedy string) {
	if old := d.remedy.Swap(&remedy); old == nil || *old != remedy {
		f := d.lastFinding()
		d.dir.Logger.Error("cannot repair a damaged file", "file", f.File, "detail", f.Detail, "remedy", remedy)
	}
}

func (d *Disk) lastFinding() finding.Finding {
	all := d.repairs.Read().Findings
	return all[len(all)-1] // every phase begins with one
}

// Damage says why the node does not use its files, while it waits for the region to replace its disk.
// It is nil at other times.
func (d *Disk) Damage() error {
	if !d.standIn {
		return nil
	}
	what := ". Waiting for the other nodes to rebuild this one"
	if remedy := d.remedy.Load(); remedy != nil {
		what = ", and cannot be repaired. " + *remedy
	}
	return storage.Errorf(storage.Unavailable, "%s is damaged%s", d.lastFinding().File, what)
}

// AwaitOperator keeps a stand-in away from its region until it is restarted or its files are intact.
func (d *Disk) AwaitOperator(ctx context.Context) error {
	d.block(fmt.Sprintf("%d rebuilds in a row were damaged too. Replace the storage device, or restart this node to try again.", d.repairs.Read().Failures))
	ctx, stop := d.untilIntact(ctx)
	defer stop()
	if <-ctx.Done(); errors.Is(context.Cause(ctx), errIntact) {
		return d.restartWithFiles()
	}
	return context.Cause(ctx)
}

// AwaitReplacement returns ErrRestart once the region has admitted the new disk, or the old files are intact.
// A refusal does not stop a stand-in, because its files may be the last copy, and a restart would change nothing.
func (d *Disk) AwaitReplacement(ctx context.Context, join func(context.Context) (bool, error), refusals <-chan error) error {
	d.dir.Logger.Warn("waiting for the region to replace this node's damaged disk", "file", d.lastFinding().File)
	ctx, stop := d.untilIntact(ctx)
	defer stop()
	for start := time.Now(); ; {
		attempt, cancel := context.WithTimeout(ctx, joinAttempt)
		_, err := join(attempt)
		cancel()
		if err == nil {
			break
		}
		if errors.Is(context.Cause(ctx), errIntact) {
			return d.restartWithFiles()
		}
		if ctx.Err() != nil || d.ctx.Err() != nil {
			return err
		}
		select {
		case err = <-refusals:
		default:
		}
		if storage.KindOf(err) == storage.Validation {
			d.block(fmt.Sprintf("The region refuses this node: %v. %sMove them away to add the node again.", err, d.filesInPlace()))
			loop.Wait(ctx, repairPollInterval, d.ctx.Done())
		} else if time.Since(start) >= blockedAfter && d.remedy.Load() == nil {
			d.block("The region has not replaced this disk, which needs a quorum without it. " + d.filesInPlace() + remedyRetry + d.remedyQuorum())
		}
	}
	d.remedy.Store(nil)
	if err := d.repairs.Admit(d.dir, d.identity.Read()); err != nil {
		return err
	}
	return restartFor(d.lastFinding().File, errors.New("the region has admitted a new disk in its place"))
}
