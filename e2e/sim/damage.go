package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
)

// DamageFile applies Event.Damage to a node's directory. A plan may have one for each region, so that
// no group has two damaged peers.
const DamageFile Kind = "damage a file of"

// DrawDamage makes the plan of Draw, with a damaged file in each region instead of lost and
// rolled-back disks. The other faults go on during the repair.
func DrawDamage(seed uint64, storm time.Duration) Plan {
	p := Draw(seed, storm)
	d := drawer{Rand: rand.New(rand.NewPCG(seed, 0xda3a)), plan: &p}
	p.Events = slices.DeleteFunc(p.Events, func(e Event) bool { return e.Kind == Copy || e.Kind == PutBack || e.Kind == LoseDisk })
	for region := range p.Regions {
		d.damageFile(region)
	}
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return p
}

func (d *drawer) damageFile(region int) {
	p := d.plan
	e := Event{At: upTo(d.Rand, p.Storm/4), Region: region, Node: d.node()}
	then := func(wait time.Duration, kind Kind) {
		e.At, e.Kind = e.At+wait, kind
		d.add(e)
	}
	// Each graceful stop writes an SSTable, and each start empties the caches.
	then(0, Restart)
	then(0, Boot)
	then(time.Second+upTo(d.Rand, p.Storm/4), Restart)
	// The WAL is not in the directory, and no item is large enough for the value log.
	for slices.Contains([]string{"", "WAL segment", "WAL identity", "value log"}, string(e.Damage.File)) {
		e.Damage = fault.DrawDamage(d.Uint64(), false)
	}
	if e.Damage.State != "stopped" {
		then(0, Boot)
		e.At += upTo(d.Rand, 2*time.Second)
	}
	if e.Damage.File == "memtable" {
		e.At += p.Checkpoint // it is empty until then
	}
	then(0, DamageFile)
	then(upTo(d.Rand, time.Second), Boot)
}

func (n *Node) damage(d fault.Damage) error {
	w := n.region.world
	if n.region.damaged.Swap(true) {
		return errors.New("the region has had a damaged file before")
	}
	// Truncating a mapped file would crash the simulator with SIGBUS.
	if d.State != "running" || d.Kind == "truncation" {
		if err := n.Kill(false); err != nil {
			return err
		}
	}
	synctest.Wait()
	dir := n.disk.dir
	if p := n.process(); p != nil {
		dir = p.dir
	}
	result, err := d.Apply(dir)
	if errors.Is(err, fault.ErrNoFile) {
		w.log.Notef("%v", err) // another fault came between
		return nil
	}
	w.log.Notef("%s: %s", n.host, result.Description)
	return err
}

// requestRestart has the controller do what `roundtable serve` does after node.ErrRestart.
func (p *Process) requestRestart(cause error) {
	w := p.node.region.world
	if p.restarting.Swap(true) {
		return
	}
	w.log.Notef("%s restarts: %v", p.node.host, cause)
	select {
	case w.restarts <- p:
	default:
		w.unexpected(errors.New("too many restarts are pending"))
	}
}

// maxRestarts is one for finding the damage and one for the repair, and as many again because a power
// loss may undo them.
const maxRestarts = 4

func (p *Process) restart() error {
	n := p.node
	if n.process() != p {
		return nil
	}
	if n.restarts++; n.restarts > maxRestarts {
		return fmt.Errorf("%s is in a restart loop", n.host)
	}
	if err := n.Kill(false); err != nil {
		return err
	}
	return n.Boot()
}

// repairDamage ends all other faults, has Verify find latent damage, and waits for the repairs.
func (w *World) repairDamage(ctx context.Context, rec *Record) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for _, r := range w.Regions {
		if !r.damaged.Load() {
			continue
		}
		if err := w.heal(); err != nil {
			return err
		}
		for {
			if err := r.awaitRepair(ctx); err != nil {
				return err
			}
			v, err := r.verify(ctx)
			w.log.Notef("verify %s: %+v, %v", r.Name, v, err)
			if err == nil && len(v.Findings)+len(v.Unchecked) == 0 {
				break
			}
			if err := errors.Join(onlyDamagedFiles(v.Findings), w.pause(ctx, time.Second)); err != nil {
				return fmt.Errorf("verify %s: %+v: %w", r.Name, v, err)
			}
		}
		for _, p := range r.processes() {
			findings := p.Node.Checker.Status().Findings
			rec.DamageFound += len(findings)
			if err := onlyDamagedFiles(findings); err != nil {
				return err
			}
		}
	}
	return nil
}

// onlyDamagedFiles refuses a difference between peers: the comparison would repair it, and so hide
// that a node has applied commands to a wrong state.
func onlyDamagedFiles(findings []finding.Finding) error {
	for _, f := range findings {
		if f.Kind != finding.DamagedFile {
			return &check.Violation{Promise: "peers of a group hold the same", Detail: fmt.Sprintf("%+v", f)}
		}
	}
	return nil
}

func (r *Region) awaitRepair(ctx context.Context) error {
	for {
		var trouble error
		for _, n := range r.inService() {
			if err := n.ready(); err != nil {
				trouble = err
				continue
			}
			for _, f := range n.process().Node.Checker.Status().Findings {
				if f.State != finding.Repaired {
					trouble = fmt.Errorf("%s: %+v", n.host, f)
				}
			}
		}
		if trouble == nil {
			return nil
		}
		if err := r.world.pause(ctx, glance); err != nil {
			return fmt.Errorf("the damage is not repaired: %w", errors.Join(trouble, err))
		}
	}
}

// verify runs Verify on the first node, while the controller restarts a node that finds damage.
func (r *Region) verify(ctx context.Context) (v integrity.Verification, err error) {
	p := r.Nodes[0].process()
	running, done := context.WithCancel(ctx)
	defer context.AfterFunc(p.ctx, done)()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer done()
		v, err = p.Node.Verify(running, nil, integrity.VerifyOptions{}, func(integrity.Verification) {})
	}()
	if failed := r.world.pause(running, patience); running.Err() == nil && failed != nil {
		r.world.unexpected(failed)
	}
	done()
	<-ended
	return v, err
}
