package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/internal/checkresult"
	"github.com/roundtabledb/roundtable/cluster/internal/datadir"
	"github.com/roundtabledb/roundtable/cluster/raftlog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// scrub verifies the checksums of all of the node's files. Damage stops the node, except in a small
// file that it can rewrite from memory. progress is told how many more bytes were read, and may block.
func (n *Node) scrub(ctx context.Context, progress func(bytes int64)) error {
	if err := n.Damage(); err != nil {
		return err
	}
	if err := n.scrubSmallFiles(); err != nil {
		return err
	}
	if err := n.log.Verify(ctx, progress); err != nil {
		return err
	}
	return n.engine.Verify(ctx, progress)
}

func (n *Node) scrubSmallFiles() error {
	checks := []func() (*storage.DamageError, error){
		n.identity.Scrub,
		func() (*storage.DamageError, error) { return datadir.ScrubSealer(n.config.dirOptions(), n.sealer) },
	}
	if len(n.repairs.Read().Findings) > 0 { // else the file does not exist
		checks = append(checks, n.repairs.Scrub)
	}
	for _, check := range checks {
		damage, err := check()
		if damage != nil && err != nil {
			err = errors.Join(storage.Damaged(damage.File, damage.Err), err)
			n.config.Fatal(err)
		} else if damage != nil {
			n.logger.Error("found a damaged file, and rewrote it from memory", "file", damage.File, "detail", damage.Err)
			err = n.repairs.Update(func(r *datadir.Repair) { r.Add(n.newFinding(damage, Repaired)) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// scrubBytes is about how many bytes scrub reads.
func (n *Node) scrubBytes() int64 { return n.engine.Size() + n.log.Stats().Bytes }

func (n *Node) newFinding(damage *storage.DamageError, state checkresult.RepairState) Finding {
	return Finding{Time: n.config.Now().UTC(), Kind: DamagedFile, State: state, Node: n.config.ID, File: damage.File, Detail: damage.Err.Error()}
}

// damageFindings lists the recent damage to this node's files, oldest first.
func (n *Node) damageFindings() []Finding {
	findings := slices.Clone(n.repairs.Read().Findings)
	remedy := n.remedy.Load()
	for i, f := range findings {
		if remedy != nil && f.State == Repairing {
			findings[i].State, findings[i].Remedy = Blocked, *remedy
		}
	}
	return findings
}

const (
	remedyStopped = "Start the node: it is rebuilt if its region has a quorum without it, and keeps its files otherwise."
	remedyIntact  = "Start the node to finish the repair."
)

// VerifyDir checks the files of a stopped node and of its embedded nodes, and changes nothing. It
// needs c.Dir and c.Keys. progress is told how many more bytes were read. The findings include those
// of an unfinished repair.
func VerifyDir(ctx context.Context, c Config, progress func(bytes int64)) ([]Finding, error) {
	lock, err := datadir.Lock(c.Dir)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	if progress == nil {
		progress = func(int64) {}
	}
	findings, err := findDamage(ctx, c.dirOptions(), progress)
	if err != nil {
		return findings, err
	}
	embedded, err := os.ReadDir(filepath.Join(c.Dir, EmbeddedDir))
	if errors.Is(err, os.ErrNotExist) {
		return findings, nil
	}
	for _, e := range embedded {
		if e.Type().IsRegular() || strings.HasSuffix(e.Name(), ".deleted") || strings.HasSuffix(e.Name(), ".abandoned") {
			continue
		}
		more, failure := findDamage(ctx, &datadir.Options{Dir: filepath.Join(c.Dir, EmbeddedDir, e.Name()), Keys: c.Keys}, progress)
		findings = append(findings, more...)
		if !errors.Is(failure, errNoNode) { // a crash may have interrupted its creation
			err = errors.Join(err, failure)
		}
	}
	return findings, err
}

// findDamage is VerifyDir for one node.
func findDamage(ctx context.Context, dir *datadir.Options, progress func(bytes int64)) ([]Finding, error) {
	repairs, unreadable := datadir.LoadRepairs(dir)
	findings := slices.DeleteFunc(repairs.Read().Findings, func(f Finding) bool { return f.State == Repaired })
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
		if !slices.ContainsFunc(findings, func(f Finding) bool { return f.File == d.File }) {
			findings = append(findings, Finding{Time: time.Now().UTC(), Kind: DamagedFile, Node: identity.Node, File: d.File, Detail: d.Err.Error()})
		}
	}
	for i := range findings {
		f := &findings[i]
		if len(damage) > 0 || err != nil {
			f.State, f.Remedy = Blocked, remedyStopped
		} else {
			f.Detail, f.Remedy = "no damage was found now; the node recorded earlier: "+f.Detail, remedyIntact
		}
	}
	return findings, err
}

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
	found, failure := raftlog.VerifyDir(ctx, raftlog.Options{FS: logFS, Dir: logDir, AtLeast: f.Log}, progress)
	damage = append(damage, found...)
	intact(failure)
	if intact(datadir.CheckState(dir.Dir, f)) && unlocked {
		found, failure = engine.VerifyDir(ctx, engine.Options{Dir: filepath.Join(dir.Dir, datadir.StateDir), Sealer: sealer}, progress)
		damage = append(damage, found...)
		intact(failure)
	}
	return damage, err
}
