// Package diskrepair finds damage to a node's own files, and takes the node through their replacement.
//
// A node with a damaged file is repaired like one that has lost its disk:
//
//  1. It records the damage and restarts, because a damaged store may be impossible to close.
//  2. It runs as a stand-in: an empty node in memory, with the id of a new disk. The region admits that
//     disk only if every group has a leader without the old one. Until then no file is touched.
//  3. It restarts, sets the old files aside, and receives new peers. The old peers never vote again.
//  4. It deletes the old files once all its peers have caught up.
//
// Until step 3, it returns to its files if they pass verification, as after a transient read error.
package diskrepair

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// ErrRestart says that the node has to be opened again to continue a repair.
var ErrRestart = errors.New("the node has to restart")

const (
	// blockedAfter is how long a repair may wait for other nodes before it is reported as blocked.
	blockedAfter = time.Minute
	// joinAttempt is how often a stand-in looks for a refusal.
	joinAttempt = 5 * time.Second
	// recordTimeout keeps a hung disk from delaying the end of the process.
	recordTimeout = 10 * time.Second
	// A rebuilding node looks at its own peers every repairPollInterval, and at the others' less often.
	repairPollInterval, repairCollectInterval = time.Second, 5 * time.Second
	// maxFailedRebuilds stops a failing device from loading the region with endless rebuilds.
	maxFailedRebuilds = 3

	maxTablesNamed = 20
)

// Options configures a Disk.
type Options struct {
	// MultiRegion is set for an embedded node, and Alone for a node without gossip.
	MultiRegion, Alone bool
	// IgnoreDamage is a fault for tests.
	IgnoreDamage bool
	FreeSpace    func(dir string) (engine.Space, error)
	Now          func() time.Time
}

// Disk decides whether a node may use its files, and records their damage.
type Disk struct {
	opts                  Options
	ctx                   context.Context
	dir                   *datadir.Options
	repairs               *datadir.Repairs
	identity              *datadir.Identity
	log                   *wal.Log
	standIn, storeDamaged bool
	// catalog is set once the files are open.
	catalog atomic.Pointer[catalog.Catalog]
	// remedy is set while the repair is blocked.
	remedy atomic.Pointer[string]

	// recording is set by the first damage. recorded is closed once outcome is what the node ends with.
	recording atomic.Bool
	recorded  chan struct{}
	outcome   error
}

// New returns a Disk that has read nothing yet. It owns dir. ctx ends when the node closes.
func New(ctx context.Context, dir *datadir.Options, o Options) *Disk {
	return &Disk{opts: o, ctx: ctx, dir: dir, recorded: make(chan struct{})}
}

// Identity is the one that Open has loaded.
func (d *Disk) Identity() *datadir.Identity { return d.identity }

// Opened says that all files are open. The catalog names the tables that later damage affects.
func (d *Disk) Opened(c *catalog.Catalog) { d.catalog.Store(c) }

// Close waits until any damage is on record. The directory must still be locked.
func (d *Disk) Close() {
	if d.recording.Load() {
		<-d.recorded
	}
}

// Open continues a repair and loads the identity. The directory must be locked.
func (d *Disk) Open() (err error) {
	dir := d.dir
	d.repairs, err = datadir.LoadRepairs(dir)
	if damage := storage.AsDamage(err); damage != nil {
		// Whatever the phase was, verification tells whether the files can be used.
		err = d.repairs.Update(func(r *datadir.Repair) {
			old, _ := datadir.ReadRecord(dir.Dir)
			r.Begin(old)
			r.Add(d.newFinding(damage, finding.Repairing))
			r.Waited, r.ReadError = true, errors.Is(damage, syscall.EIO)
		})
	}
	if err != nil {
		return err
	}
	if err := d.continueRepair(); err != nil || d.standIn {
		return err
	}
	if d.identity, err = datadir.LoadIdentity(dir); err != nil || dir.InMemory {
		return err
	}
	return d.checkBeforeOpen()
}

// continueRepair does what the phase of a repair requires before the files are opened.
func (d *Disk) continueRepair() error {
	dir, r := d.dir, d.repairs.Read()
	incomplete := r.Phase == datadir.Replacing || r.Phase == datadir.Rebuilding || r.Failures > 0
	if dir.Recovering && !d.opts.MultiRegion && incomplete {
		return storage.Validationf("%s was damaged and has not been rebuilt completely: recover the region from a node whose files are intact. "+
			"If there is none, delete %s to recover from the incomplete copy", dir.Dir, d.repairs.Path())
	}
	switch r.Phase {
	case datadir.Waiting:
		if dir.Recovering {
			if err := d.verifyFiles("they were damaged before"); err != nil {
				return err
			}
			return d.returnToFiles()
		}
		return d.retryOrWait()
	case datadir.Replacing:
		if err := d.repairs.Replace(dir); err != nil {
			return err
		}
		d.dir.Logger.Warn("set the damaged files aside; rebuilding this node from the others", "dir", dir.Dir)
		fallthrough
	case datadir.Rebuilding:
		if datadir.LacksSpace(dir, d.opts.FreeSpace) {
			return d.reclaimSpace()
		}
	}
	return nil
}

// verifyFiles checks all files before they are opened, and returns the first damage.
func (d *Disk) verifyFiles(reason string) error {
	d.dir.Logger.Info("verifying all files before the start", "reason", reason, "store_bytes", d.storeBytes())
	err := d.firstDamage(d.ctx)
	if err != nil && storage.AsDamage(err) == nil {
		d.dir.Logger.Warn("failed to verify the files", "error", err)
	}
	return err
}

// checkBeforeOpen looks for damage that opening the store would not report.
func (d *Disk) checkBeforeOpen() error {
	f := d.identity.Read()
	if err := datadir.CheckState(d.dir.Dir, f); err != nil {
		return err
	}
	if d.dir.Recovering && !d.opts.MultiRegion {
		return d.verifyFiles("they are about to become the only copy")
	}
	if !d.inCrashLoop(f.ShortRuns) || d.opts.IgnoreDamage {
		return nil
	}
	// A supervisor that kills slow starts must not cause another verification.
	if err := d.identity.Update(func(f *datadir.Record) { f.ShortRuns = 0 }); err != nil {
		return err
	}
	err := d.verifyFiles("the last runs ended early and uncleanly")
	damage := storage.AsDamage(err)
	if damage == nil {
		return nil
	}
	// If the store opens all the same, the damage costs only some peers.
	if d.storeDamaged = filepath.Dir(damage.File) == filepath.Join(d.dir.Dir, datadir.StateDir); d.storeDamaged {
		return nil
	}
	return err
}

// StoreDamaged reports whether Open has found damage in the store, and left it to the repair of peers.
func (d *Disk) StoreDamaged() bool { return d.storeDamaged }

// BeginRun records what the next start needs in order to recognize damage.
func (d *Disk) BeginRun(log *wal.Log, encrypted bool) error {
	d.log = log
	return d.identity.Update(func(f *datadir.Record) {
		f.ShortRuns++
		f.Log, f.Encrypted = d.log.Bounds(), f.Encrypted || encrypted
	})
}

// EndRun records that this run was not a short and unclean one.
func (d *Disk) EndRun() error {
	return d.identity.Update(func(f *datadir.Record) { f.ShortRuns, f.Log = 0, d.log.Bounds() })
}

// EndShortRun calls EndRun once the node has run for long enough.
func (d *Disk) EndShortRun(ctx context.Context) {
	if !loop.Sleep(ctx, shortRun) {
		return
	}
	if err := d.EndRun(); err != nil {
		d.dir.Logger.Warn("failed to update the node's identity", "error", err)
	}
}

// Stopped turns the reason why the node cannot go on into the error that its owner gets.
func (d *Disk) Stopped(err error) error {
	if err == nil || errors.Is(err, ErrRestart) || d.dir.Recovering || d.dir.InMemory {
		return err
	}
	damage := storage.AsDamage(err)
	if errors.Is(err, errcode.DiskReplaced) && d.repairs.Read().Phase == datadir.Retrying {
		damage = &storage.DamageError{File: d.dir.Dir, Err: errors.New("the region has replaced it after earlier damage")}
	}
	if damage != nil && d.recording.CompareAndSwap(false, true) {
		go func() {
			defer close(d.recorded)
			d.outcome = d.recordDamage(damage)
		}()
	}
	if !d.recording.Load() {
		return err
	}
	// Errors that follow from the damage must not end the process before it is recorded.
	select {
	case <-d.recorded:
		return d.outcome
	case <-time.After(recordTimeout):
		return err
	}
}

// recordDamage makes sure that the next start does not trust the files.
func (d *Disk) recordDamage(damage *storage.DamageError) error {
	finding := d.newFinding(damage, finding.Repairing)
	finding.Detail += "; " + d.affected()
	d.dir.Logger.Error("found a damaged file; this node stops using its data", "file", finding.File, "detail", finding.Detail)
	var old datadir.Record
	if d.identity != nil {
		old = d.identity.Read()
	}
	if d.catalog.Load() != nil {
		// Otherwise a damaged end of the log would pass the next verification as an interrupted write.
		_ = d.EndRun() // the next write reports a failing disk
	}
	err := d.repairs.Update(func(r *datadir.Repair) {
		if r.Phase != datadir.Retrying && finding.Time.Sub(r.RetriedAt) > retryWindow {
			r.Retries = 0
		}
		r.Begin(old)
		r.Add(finding)
		r.ReadError = errors.Is(damage, syscall.EIO)
		r.VerifyFirst = r.ReadError && r.Retries < maxQuickRetries
		r.Unverifiable = damage.File == d.dir.Dir && !r.ReadError
	})
	if err != nil {
		return errors.Join(storage.Damaged(damage.File, damage.Err), fmt.Errorf("record the damage: %w", err))
	}
	return restartFor(damage.File, damage.Err)
}

func restartFor(file string, cause error) error {
	return fmt.Errorf("%w: %w", ErrRestart, storage.Damaged(file, cause))
}

// affected names the tables that this node stores, as far as that is known.
func (d *Disk) affected() string {
	var names []string
	if d.catalog.Load() != nil {
		s := d.catalog.Load().State()
		for _, name := range s.TableNames() {
			for _, p := range s.Tables[name].Partitions {
				if _, ok := p.PeerOn(d.dir.ID); ok {
					names = append(names, name)
					break
				}
			}
		}
	}
	if len(names) == 0 {
		return "it affects this node's copies of all tables"
	}
	if len(names) > maxTablesNamed {
		names = append(names[:maxTablesNamed], fmt.Sprintf("and %d more", len(names)-maxTablesNamed))
	}
	return "it affects this node's copies of " + strings.Join(names, ", ")
}

func (d *Disk) newFinding(damage *storage.DamageError, state finding.RepairState) finding.Finding {
	return finding.Finding{Time: d.opts.Now().UTC(), Kind: finding.DamagedFile, State: state, Node: d.dir.ID, File: damage.File, Detail: damage.Err.Error()}
}

// Findings lists the recent damage to this node's files, oldest first.
func (d *Disk) Findings() []finding.Finding {
	findings := slices.Clone(d.repairs.Read().Findings)
	remedy := d.remedy.Load()
	for i, f := range findings {
		if remedy != nil && f.State == finding.Repairing {
			findings[i].State, findings[i].Remedy = finding.Blocked, *remedy
		}
	}
	return findings
}
