package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/errcode"
	"github.com/roundtabledb/roundtable/cluster/internal/datadir"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// A node with a damaged file is repaired like one that has lost its disk:
//
//  1. It records the damage and restarts, because a damaged store may be impossible to close.
//  2. It runs as a stand-in: an empty node in memory, with the id of a new disk. The region admits that
//     disk only if every group has a leader without the old one. Until then no file is touched.
//  3. It restarts, sets the old files aside, and receives new peers. The old peers never vote again.
//  4. It deletes the old files once all its peers have caught up.

// ErrRestart matches, with errors.Is, an error from New, Start or Config.Fatal if the node has to be
// opened again to continue the repair of damaged files. After Fatal that needs a new process.
var ErrRestart = errors.New("the node has to restart")

// ErrLocked matches an error from New or VerifyDir if another process uses the data directory.
var ErrLocked = datadir.ErrLocked

const (
	// blockedAfter is how long a repair may wait for other nodes before it is reported as blocked.
	blockedAfter = time.Minute
	// joinAttempt is how often a stand-in looks for a refusal.
	joinAttempt = 5 * time.Second
	// recordTimeout keeps a hung disk from delaying the end of the process.
	recordTimeout = 10 * time.Second
	// A rebuilding node looks at its own peers every repairPollInterval, and at the others' less often.
	repairPollInterval, repairSurveyInterval = time.Second, 5 * time.Second
	// maxFailedRebuilds stops a failing device from loading the region with endless rebuilds.
	maxFailedRebuilds = 3

	// Some damage crashes the process before it can be recorded. So all files are verified after
	// maxShortRuns runs in a row that ended uncleanly within shortRun.
	maxShortRuns = 2
	shortRun     = 10 * time.Minute

	maxTablesNamed = 20
)

// repair is a node's part in the repair of its own files.
type repair struct {
	lock    io.Closer // of the data directory; nil without one
	repairs *datadir.Repairs
	// standIn is set if the node runs in memory, in place of its damaged files.
	standIn bool
	// opened is set once the log and the catalog exist.
	opened      atomic.Bool
	fatalCalled atomic.Bool
	// remedy is set while the repair is blocked.
	remedy atomic.Pointer[string]

	// recording is set by the first damage. recorded is closed once outcome is what the node ends with.
	recording atomic.Bool
	recorded  chan struct{}
	outcome   error
}

// openDir locks the data directory, continues a repair, and loads the identity.
func (n *Node) openDir() (err error) {
	dir := n.config.dirOptions()
	if !dir.InMemory && n.lock == nil {
		if err := datadir.MakePrivate(dir.Dir, n.logger); err != nil {
			return err
		}
		if n.lock, err = datadir.Lock(dir.Dir); err != nil {
			return err
		}
	}
	n.repairs, err = datadir.LoadRepairs(dir)
	if damage := storage.AsDamage(err); damage != nil {
		// Whatever the phase was, verification tells whether the files can be used.
		err = n.repairs.Update(func(r *datadir.Repair) {
			old, _ := datadir.ReadRecord(dir.Dir)
			r.Begin(old)
			r.Add(n.newFinding(damage, Repairing))
			r.Waited = true
		})
	}
	if err != nil {
		return err
	}
	if err := n.continueRepair(); err != nil || n.standIn {
		return err
	}
	if n.identity, err = datadir.LoadIdentity(dir); err != nil || dir.InMemory {
		return err
	}
	return n.checkBeforeOpen()
}

// continueRepair does what the phase of a repair requires before the files are opened.
func (n *Node) continueRepair() error {
	dir, r := n.config.dirOptions(), n.repairs.Read()
	if dir.Recovering && !n.config.Lent && (r.Phase == datadir.Replacing || r.Phase == datadir.Rebuilding) {
		return storage.Validationf("%s was damaged and has not been rebuilt completely: recover the region from a node whose files are intact. "+
			"If there is none, delete %s to recover from the incomplete copy", dir.Dir, n.repairs.Path())
	}
	switch r.Phase {
	case datadir.Waiting:
		if dir.Recovering {
			return n.retryFiles()
		}
		return n.retryOrWait()
	case datadir.Replacing:
		if err := n.repairs.Replace(dir); err != nil {
			return err
		}
		n.logger.Warn("set the damaged files aside; rebuilding this node from the others", "dir", dir.Dir)
		fallthrough
	case datadir.Rebuilding:
		if datadir.LacksRoom(dir, n.config.FreeSpace) {
			return n.makeRoom()
		}
	}
	return nil
}

// retryOrWait makes the node a stand-in. If it has been one before, it tries its files first.
func (n *Node) retryOrWait() error {
	dir := n.config.dirOptions()
	if _, err := n.repairs.NewDisk(dir); err != nil { // the node's names must be right
		return err
	}
	if _, _, err := datadir.ReadSealer(dir); err != nil && storage.AsDamage(err) == nil { // and its key
		return err
	}
	if !n.repairs.Read().Waited {
		return n.becomeStandIn()
	}
	// If a supervisor kills this start for being slow, the next one skips the verification.
	if err := n.repairs.Update(func(r *datadir.Repair) { r.Waited, r.Failures = false, 0 }); err != nil {
		return err
	}
	if n.retryFiles() == nil {
		return nil
	}
	return n.becomeStandIn()
}

// retryFiles goes back to the old files if they pass verification, as after a temporary fault.
func (n *Node) retryFiles() error {
	if err := n.verifyFiles("they were damaged before"); err != nil {
		return err
	}
	n.logger.Warn("the files are intact now; using them again")
	return n.repairs.Update(func(r *datadir.Repair) { r.Phase = datadir.Retrying })
}

// verifyFiles checks all files before they are opened, and returns the first damage.
func (n *Node) verifyFiles(reason string) error {
	n.logger.Info("verifying all files before the start", "reason", reason)
	damage, err := verifyStopped(n.ctx, n.config.dirOptions(), func(int64) {})
	if len(damage) > 0 {
		return damage[0]
	}
	if err != nil {
		n.logger.Warn("failed to verify the files", "error", err)
	}
	return err
}

// checkBeforeOpen looks for damage that opening the store would not report.
func (n *Node) checkBeforeOpen() error {
	f := n.identity.Read()
	if err := datadir.CheckState(n.config.Dir, f); err != nil {
		return err
	}
	if n.config.survive != nil && !n.config.Lent {
		return n.verifyFiles("they are about to become the only copy")
	}
	if f.ShortRuns < maxShortRuns || n.config.Faults.IgnoreDamage {
		return nil
	}
	// A supervisor that kills slow starts must not cause another verification.
	if err := n.identity.Update(func(f *datadir.Record) { f.ShortRuns = 0 }); err != nil {
		return err
	}
	if err := n.verifyFiles("the last runs ended early and uncleanly"); storage.AsDamage(err) != nil {
		return err
	}
	return nil
}

// beginRun records what the next start needs in order to recognize damage.
func (n *Node) beginRun() error {
	return n.identity.Update(func(f *datadir.Record) {
		f.ShortRuns++
		f.Log, f.Encrypted = n.log.Bounds(), f.Encrypted || n.sealer != nil
	})
}

func (n *Node) endRun() error {
	return n.identity.Update(func(f *datadir.Record) { f.ShortRuns, f.Log = 0, n.log.Bounds() })
}

func (n *Node) endShortRun(ctx context.Context) {
	if !duty.Sleep(ctx, shortRun) {
		return
	}
	if err := n.endRun(); err != nil {
		n.logger.Warn("failed to update the node's identity", "error", err)
	}
}

// stopped turns the reason why the node cannot go on into the error that its owner gets.
func (n *Node) stopped(err error) error {
	if err == nil || errors.Is(err, ErrRestart) || n.config.survive != nil || n.config.InMemory {
		return err
	}
	damage := storage.AsDamage(err)
	if errors.Is(err, errcode.DiskReplaced) && n.repairs.Read().Phase == datadir.Retrying {
		damage = &storage.DamageError{File: n.config.Dir, Err: errors.New("the region has replaced it after earlier damage")}
	}
	if damage != nil && n.recording.CompareAndSwap(false, true) {
		go func() {
			defer close(n.recorded)
			n.outcome = n.recordDamage(damage)
		}()
	}
	if !n.recording.Load() {
		return err
	}
	// Errors that follow from the damage must not end the process before it is recorded.
	select {
	case <-n.recorded:
		return n.outcome
	case <-time.After(recordTimeout):
		return err
	}
}

// recordDamage makes sure that the next start does not trust the files.
func (n *Node) recordDamage(damage *storage.DamageError) error {
	finding := n.newFinding(damage, Repairing)
	finding.Detail += "; " + n.affected()
	n.logger.Error("found a damaged file; this node stops using its data", "file", finding.File, "detail", finding.Detail)
	var old datadir.Record
	if n.identity != nil {
		old = n.identity.Read()
	}
	if n.opened.Load() {
		// Otherwise a damaged end of the log would pass the next verification as an interrupted write.
		_ = n.endRun() // the next write reports a failing disk
	}
	err := n.repairs.Update(func(r *datadir.Repair) {
		r.Begin(old)
		r.Add(finding)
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
func (n *Node) affected() string {
	var names []string
	if n.opened.Load() {
		s := n.catalog.State()
		for _, name := range s.TableNames() {
			for _, p := range s.Tables[name].Partitions {
				if _, ok := p.PeerOn(n.config.ID); ok {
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

// becomeStandIn turns the node into an empty one in memory, with the identity of the new disk.
func (n *Node) becomeStandIn() (err error) {
	n.standIn = true
	n.config.InMemory, n.config.JoinOnly, n.config.LogFS, n.config.LogSegmentBytes = true, true, nil, 1<<20
	if n.identity, err = n.repairs.NewDisk(n.config.dirOptions()); err != nil {
		return err
	}
	err = n.repairs.Update(func(r *datadir.Repair) {
		r.Waited = true
		r.Disk.Boot++ // as the start in memory is about to
	})
	f := n.identity.Read()
	if n.config.Gossip == nil || len(f.Catalog) > 0 && !slices.ContainsFunc(f.Catalog, func(p cluster.PeerID) bool { return p.Node != f.Node }) {
		n.block("No other node has a copy. " + n.filesInPlace() + remedyRetry + remedyRestore)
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

func (n *Node) filesInPlace() string { return "The files are still in " + n.config.Dir + ". " }

// remedyQuorum is the way out of a lost quorum.
func (n *Node) remedyQuorum() string {
	if n.config.Lent {
		return remedyStrong
	}
	return remedyStart + remedyRecover + remedyRestore
}

// block reports that the repair needs an operator.
func (n *Node) block(remedy string) {
	if old := n.remedy.Swap(&remedy); old == nil || *old != remedy {
		f := n.lastFinding()
		n.logger.Error("cannot repair a damaged file", "file", f.File, "detail", f.Detail, "remedy", remedy)
	}
}

func (n *Node) lastFinding() Finding {
	all := n.repairs.Read().Findings
	return all[len(all)-1] // every phase begins with one
}

// Damage says why the node does not use its files, while it waits for the region to replace its disk.
// It is nil at other times.
func (n *Node) Damage() error {
	if !n.standIn {
		return nil
	}
	what := ". Waiting for the other nodes to rebuild this one"
	if remedy := n.remedy.Load(); remedy != nil {
		what = ", and cannot be repaired. " + *remedy
	}
	return storage.Errorf(storage.Unavailable, "%s is damaged%s", n.lastFinding().File, what)
}

// serveStatus answers another node's status request. A node that has just started may have connected
// to a stand-in before it read its catalog. The stand-in then reports itself as unreachable, because the
// replacement of its disk waits for all reachable nodes to have the latest catalog.
func (n *Node) serveStatus(from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	if !n.standIn {
		n.status.Serve(from, id, body, reply)
		return
	}
	s := n.Status()
	s.Reachable = false
	reply(json.Marshal(s))
}

// awaitOperator keeps a stand-in away from its region until it is restarted.
func (n *Node) awaitOperator(ctx context.Context) error {
	n.block(fmt.Sprintf("%d rebuilds in a row were damaged too. Replace the storage device, or restart this node to try again.", n.repairs.Read().Failures))
	if g := n.config.Gossip; g != nil && g.Transport != nil {
		_ = g.Transport.Shutdown() // gossip would request the replacement
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-n.ctx.Done():
		return n.ctx.Err()
	}
}

// awaitReplacement returns ErrRestart once the region has admitted the new disk. A refusal does not stop
// a stand-in, because its files may be the last copy, and a restart would change nothing.
func (n *Node) awaitReplacement(ctx context.Context) error {
	n.logger.Warn("waiting for the region to replace this node's damaged disk", "file", n.lastFinding().File)
	for start := time.Now(); ; {
		attempt, cancel := context.WithTimeout(ctx, joinAttempt)
		_, err := n.joiner.Join(attempt)
		cancel()
		if err == nil {
			break
		}
		if ctx.Err() != nil || n.ctx.Err() != nil {
			return err
		}
		select {
		case err = <-n.refusals:
		default:
		}
		if storage.KindOf(err) == storage.Validation {
			n.block(fmt.Sprintf("The region refuses this node: %v. %sMove them away to add the node again.", err, n.filesInPlace()))
			duty.Wait(ctx, repairPollInterval, n.ctx.Done())
		} else if time.Since(start) >= blockedAfter && n.remedy.Load() == nil {
			n.block("The region has not replaced this disk, which needs a quorum without it. " + n.filesInPlace() + remedyRetry + n.remedyQuorum())
		}
	}
	n.remedy.Store(nil)
	if err := n.repairs.Update(func(r *datadir.Repair) { r.Admit(n.config.dirOptions(), n.identity.Read()) }); err != nil {
		return err
	}
	return restartFor(n.lastFinding().File, errors.New("the region has admitted a new disk in its place"))
}

// makeRoom deletes the old files early. The region had a quorum without them when it admitted the new disk.
func (n *Node) makeRoom() error {
	dir := n.config.dirOptions()
	if !datadir.HasSetAside(dir) {
		return nil
	}
	n.logger.Warn("deleting the damaged files before the rebuild is complete, because the disk has no room for two copies")
	return datadir.DeleteSetAside(dir)
}

// finishRepair ends a repair once all of the node's peers have caught up.
func (n *Node) finishRepair(ctx context.Context) {
	var failed string
	led, surveyed := time.Now(), time.Now()
	for ; n.repairs.Read().Phase != "" && ctx.Err() == nil; duty.Sleep(ctx, repairPollInterval) {
		var err error
		if n.rebuilt() {
			err = n.completeRepair()
		} else if time.Since(surveyed) >= repairSurveyInterval {
			surveyed = time.Now()
			if id, ok := n.leaderless(ctx); !ok {
				led = time.Now()
				n.remedy.Store(nil)
				if _, room := n.host.Space(); room >= engine.Low {
					err = n.makeRoom()
				}
			} else if time.Since(led) > blockedAfter && n.remedy.Load() == nil {
				n.block(fmt.Sprintf("Group %s has no leader. Any old files are in the directories named %s below %s. %s", id, datadir.DamagedDir, n.config.Dir, n.remedyQuorum()))
			}
		}
		if err != nil && err.Error() != failed {
			failed = err.Error()
			n.logger.Warn("failed to clean up after a repair; will retry", "error", err)
		}
	}
}

// rebuilt reports whether all peers that the catalog assigns to this node have caught up and vote.
func (n *Node) rebuilt() bool {
	s := n.catalog.State()
	if d := s.Leaving(n.config.ID); n.Ready() != nil || d != nil && d.By != "" {
		return false
	}
	for id, p := range s.Groups {
		if peer, ok := p.PeerOn(n.config.ID); ok {
			if voters, _ := n.status.Voters(id); !slices.Contains(voters, peer) { // none if it has not started
				return false
			}
		}
	}
	return true
}

// leaderless returns a group of this node that no node leads. It asks the others, because a new peer
// hears nothing from its leader until its turn has come.
func (n *Node) leaderless(ctx context.Context) (cluster.GroupID, bool) {
	led := map[cluster.GroupID]bool{}
	for _, other := range n.RegionStatus(ctx) {
		for _, p := range other.Peers {
			led[p.Group] = led[p.Group] || p.Leads
		}
	}
	for id, p := range n.catalog.State().Groups {
		if _, ok := p.PeerOn(n.config.ID); ok && !led[id] {
			return id, true
		}
	}
	return 0, false
}

func (n *Node) completeRepair() error {
	// Makes the new copy durable before the old one goes.
	if err := n.host.Checkpoint(n.ctx); err != nil {
		return err
	}
	if err := datadir.DeleteSetAside(n.config.dirOptions()); err != nil {
		return err
	}
	err := n.repairs.Update(func(r *datadir.Repair) {
		if r.Phase != datadir.Waiting { // new damage
			r.Finish()
		}
	})
	if err == nil {
		n.logger.Info("repair complete; all peers of this node have caught up")
	}
	return err
}
