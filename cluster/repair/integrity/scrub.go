package integrity

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// scrubPosition is how far an unfinished scrub has come. It covers only what was found intact.
type scrubPosition struct {
	// Began is in Unix milliseconds. A resumed scrub counts as of that time.
	Began int64 `json:"began"`
	// Verifiers are the runs of Verify that asked for the scrub before it began. No other may resume it.
	Verifiers []uint64 `json:"verifiers,omitempty"`
	// Read is the bytes read up to Store. FilesDone is set once all files are verified.
	Store     engine.VerifyPosition `json:"store"`
	Read      int64                 `json:"read"`
	FilesDone bool                  `json:"filesDone,omitempty"`
	// Counted are the peers that have matched their counts.
	Counted map[cluster.GroupID]bool `json:"counted"`
}

// beginScrub returns the position from which a run continues. Only that run changes it, under mu.
func (c *Checker) beginScrub(r *run) *scrubPosition {
	now, total := c.opts.Now(), c.opts.ScrubBytes()
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.state.Scrubbing
	if p != nil && containsRuns(p.Verifiers, r.verifiers) && discardFuture(p.Began, now) != 0 {
		c.opts.Logger.Info("resuming a scrub", "began", timeOf(p.Began), "bytes", p.Read, "peers_counted", len(p.Counted))
	} else {
		p = &scrubPosition{Began: now.UnixMilli(), Verifiers: r.verifiers, Counted: map[cluster.GroupID]bool{}}
	}
	c.state.Scrubbing = p
	c.scrub.Running, c.scrub.Done, c.scrub.Total = true, p.Read, max(total, p.Read)
	return p
}

func (c *Checker) runScrub(ctx context.Context, r *run) (out outcome) {
	if c.scrubbedFor(r.verifiers) {
		return outcome{Counted: true}
	}
	p := c.beginScrub(r)
	err := c.scrubFiles(ctx, p)
	if damage := storage.AsDamage(err); damage != nil {
		out.Findings = []finding.Finding{{
			Time: c.opts.Now(), Kind: finding.DamagedFile, State: finding.Repairing, Node: c.opts.ID, File: damage.File, Detail: damage.Err.Error(),
		}}
	}
	retry := retryAfter
	if err == nil {
		// A disk may stay nearly full for long.
		err, retry = c.countAll(ctx, p), max(retryAfter, c.opts.ScrubEvery/10)
	}
	stuck := err != nil && ctx.Err() == nil && c.opts.ScrubEvery > 0 && c.opts.Now().Sub(timeOf(p.Began)) > c.opts.ScrubEvery
	c.mu.Lock()
	if out.Counted = err == nil; out.Counted {
		c.state.Scrubbed, c.state.Scrubbing, c.scrub.Total = p.Began, nil, c.scrub.Done
		c.state.ScrubbedBytes = c.scrub.Done
		c.state.rememberScrub(p.Verifiers)
	} else {
		out.Incomplete, c.scrubRetry = "the scrub stopped: "+err.Error(), time.Now().Add(retry)
	}
	if stuck {
		c.state.Scrubbing = nil // a lasting error must not keep the files before it from being read again
	}
	c.scrub.Running, c.scrub.Incomplete, c.scrub.Peers, c.scrub.PeersCounted = false, out.Incomplete, 0, 0
	read := c.scrub.Done
	c.mu.Unlock()
	if err == nil {
		c.opts.Logger.Info("scrub complete", "bytes", read)
	} else if ctx.Err() == nil {
		c.opts.Logger.Warn("the scrub stopped", "error", err, "will_resume", !stuck)
	}
	c.save()
	return out
}

func (c *Checker) scrubFiles(ctx context.Context, p *scrubPosition) error {
	if p.FilesDone {
		return nil
	}
	pause := c.opts.Budget.Start(ctx, background.Integrity, background.LocalSlice)
	err := c.opts.Scrub(ctx, p.Store, func(bytes int64) {
		c.mu.Lock()
		c.scrub.Done += bytes
		c.scrub.Total = max(c.scrub.Total, c.scrub.Done)
		c.mu.Unlock()
		_ = pause() // Scrub watches ctx itself
	}, func(reached engine.VerifyPosition) {
		c.mu.Lock()
		defer c.mu.Unlock()
		p.Store, p.Read = reached, c.scrub.Done
	})
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		p.FilesDone, p.Read = true, c.scrub.Done
	}
	return err
}

// countAll checks every remaining peer in service. It goes on after an error, and returns the first.
func (c *Checker) countAll(ctx context.Context, p *scrubPosition) (first error) {
	since, all := time.Now(), c.opts.Host.Groups()
	remaining := slices.DeleteFunc(slices.Clone(all), func(g *group.Group) bool { return p.Counted[g.ID()] })
	c.mu.Lock()
	c.scrub.Peers, c.scrub.PeersCounted = len(all), len(all)-len(remaining)
	c.mu.Unlock()
	for _, g := range remaining {
		pause := c.pace(ctx, g)
		mismatch, _, err := c.count(g, since, c.whileViewAllowed(g, pause))
		if err != nil && inService(g) {
			first = cmp.Or(first, fmt.Errorf("the counts of group %s were not checked: %w", g.ID(), err))
		}
		c.mu.Lock()
		if err == nil {
			c.scrub.PeersCounted++
		}
		if err == nil && mismatch == nil {
			p.Counted[g.ID()] = true
		}
		c.mu.Unlock()
		if err := pause(); err != nil {
			return err
		}
	}
	return first
}
