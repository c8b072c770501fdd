package diskrepair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// Scrubber checks the files of a running node.
type Scrubber struct {
	Disk   *Disk
	Log    *LogRepair
	Engine *engine.Engine
	Sealer *seal.Sealer
	// Fatal stops the node.
	Fatal  func(error)
	Events cluster.EventFunc
}

// Scrub verifies the checksums of all of the node's files. Damage stops the node, except in a small
// file that it can rewrite from memory, or in a part of the log that it does not need.
// progress is told how many more bytes were read, and may block. See engine.Engine.VerifyFrom for from and reached.
func (s *Scrubber) Scrub(ctx context.Context, from engine.VerifyPosition, progress func(bytes int64), reached func(engine.VerifyPosition)) error {
	if err := s.Disk.Damage(); err != nil {
		return err
	}
	if err := s.scrubSmallFiles(); err != nil {
		return err
	}
	if from.EndTable == 0 { // a position in the store lies after the log
		if err := s.Disk.log.Verify(ctx, progress); err != nil {
			return err
		}
	}
	if err := s.Log.repair(ctx); err != nil {
		return err
	}
	return s.Engine.VerifyFrom(ctx, from, progress, reached)
}

func (s *Scrubber) scrubSmallFiles() error {
	checks := []func() (*storage.DamageError, error){
		s.Disk.identity.Scrub,
		func() (*storage.DamageError, error) { return datadir.ScrubSealer(s.Disk.dir, s.Sealer) },
	}
	if len(s.Disk.repairs.Read().Findings) > 0 { // else the file does not exist
		checks = append(checks, s.Disk.repairs.Scrub)
	}
	for _, check := range checks {
		damage, err := check()
		if damage != nil && err != nil {
			err = errors.Join(storage.Damaged(damage.File, damage.Err), err)
			s.Fatal(err)
		} else if damage != nil {
			s.Events.Emit(cluster.Event{Kind: cluster.RepairEvent}, "The damaged file %s on node %s was rewritten from memory.", damage.File, s.Disk.dir.ID)
			s.Disk.dir.Logger.Error("found a damaged file, and rewrote it from memory", "file", damage.File, "detail", damage.Err)
			err = s.Disk.repairs.Update(func(r *datadir.Repair) { r.Add(s.Disk.newFinding(damage, finding.Repaired)) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Bytes is about how many bytes Scrub reads.
func (s *Scrubber) Bytes() int64 { return s.Engine.Size() + s.Disk.log.Stats().Bytes }

const (
	remedyStopped = "Start the node: it is rebuilt if its region has a quorum without it, and keeps its files otherwise."
	remedyLog     = "Start the node: it repairs its log without a rebuild."
	remedyIntact  = "Start the node to finish the repair."
)

// VerifyDir checks the files of a stopped node and of its embedded nodes, and changes nothing.
func VerifyDir(ctx context.Context, c *datadir.Options, progress func(bytes int64)) ([]finding.Finding, error) {
	lock, err := datadir.Lock(c.Dir)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	if progress == nil {
		progress = func(int64) {}
	}
	findings, err := findDamage(ctx, c, progress)
	if err != nil {
		return findings, err
	}
	embedded, err := os.ReadDir(filepath.Join(c.Dir, datadir.EmbeddedDir))
	if errors.Is(err, os.ErrNotExist) {
		return findings, nil
	}
	for _, e := range embedded {
		if e.Type().IsRegular() || strings.HasSuffix(e.Name(), ".deleted") || strings.HasSuffix(e.Name(), ".abandoned") {
			continue
		}
		more, failure := findDamage(ctx, &datadir.Options{Dir: filepath.Join(c.Dir, datadir.EmbeddedDir, e.Name()), Keys: c.Keys}, progress)
		findings = append(findings, more...)
		if !errors.Is(failure, errNoNode) { // a crash may have interrupted its creation
			err = errors.Join(err, failure)
		}
	}
	return findings, err
}

// findDamage is VerifyDir for one node.
func findDamage(ctx context.Context, dir *datadir.Options, progress func(bytes int64)) ([]finding.Finding, error) {
	repairs, unreadable := datadir.LoadRepairs(dir)
	findings := slices.DeleteFunc(repairs.Read().Findings, func(f finding.Finding) bool { return f.State == finding.Repaired })
	var damage []error
	var err error
	if repairs.Read().Phase != datadir.Replacing { // else the files are partly set aside
		damage, err = verifyStopped(ctx, dir, progress)
	}
	if storage.AsDamage(unreadable) != nil {
		damage = append(damage, unreadable)
	} else {
		err = errors.Join(err, unreadable)
	}
	identity, _ := datadir.ReadRecord(dir.Dir) // only for the node's name
	for _, e := range damage {
		d := storage.AsDamage(e)
		if !slices.ContainsFunc(findings, func(f finding.Finding) bool { return f.File == d.File }) {
			findings = append(findings, finding.Finding{Time: time.Now().UTC(), Kind: finding.DamagedFile, Node: identity.Node, File: d.File, Detail: d.Err.Error()})
		}
	}
	for i := range findings {
		f := &findings[i]
		if slices.ContainsFunc(damage, preventsStart) || err != nil {
			f.State, f.Remedy = finding.Blocked, remedyStopped
		} else if len(damage) > 0 {
			f.State, f.Remedy = finding.Repairing, remedyLog
		} else {
			f.Detail, f.Remedy = "no damage was found now; the node recorded earlier: "+f.Detail, remedyIntact
		}
	}
	return appendPeerRepairs(findings, dir), err
}

// appendPeerRepairs adds the unfinished repairs of single peers, whose damaged files may be gone.
func appendPeerRepairs(findings []finding.Finding, dir *datadir.Options) []finding.Finding {
	saved, _ := datadir.LoadPeerRepairs(dir) // the node replaces an unreadable file
	for _, r := range saved.Read().Repairs {
		if r.State != finding.Repaired && !slices.ContainsFunc(findings, func(f finding.Finding) bool { return f.File == r.File }) {
			r.Remedy = cmp.Or(r.Remedy, remedyIntact)
			findings = append(findings, r.Finding)
		}
	}
	return findings
}

func preventsStart(damage error) bool { return !errors.Is(damage, wal.ErrRepairable) }

var errNoNode = errors.New("is not the data directory of a node")

// verifyStopped checks the identity, key, log and state of one node, whose directory is locked.
func verifyStopped(ctx context.Context, dir *datadir.Options, progress func(bytes int64)) (damage []error, err error) {
	intact := func(failure error) bool {
		if storage.AsDamage(failure) != nil {
			damage = append(damage, failure)
		} else {
			err = errors.Join(err, failure)
		}
		return failure == nil
	}
	f, failure := datadir.ReadRecord(dir.Dir)
	if errors.Is(failure, os.ErrNotExist) {
		return nil, fmt.Errorf("%s %w", dir.Dir, errNoNode)
	}
	intact(failure)
	sealer, _, failure := datadir.ReadSealer(dir)
	unlocked := intact(failure)
	if err != nil {
		return damage, err
	}
	logFS, logDir := dir.Log()
	found, failure := wal.VerifyDir(ctx, wal.Options{FS: logFS, Dir: logDir, AtLeast: f.Log, Repair: true}, progress)
	damage = append(damage, found...)
	intact(failure)
	if intact(datadir.CheckState(dir.Dir, f)) && unlocked {
		found, failure = engine.VerifyDir(ctx, engine.Options{Dir: filepath.Join(dir.Dir, datadir.StateDir), Sealer: sealer}, progress)
		damage = append(damage, found...)
		intact(failure)
	}
	return damage, err
}
