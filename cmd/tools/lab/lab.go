// Package lab replays scenarios of conflicting writes in several regions, with cut links, clock skew and region
// failures. It reports step by step what each region held, which write won and why, and what was lost.
//
// A Scenario is a YAML file. It is also a test, because it states what the regions must hold. The package knows
// only endpoints and requests. Whoever started the regions must isolate them, stop them and set their clocks: see
// Links and Control.
package lab

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Links isolates regions from each other.
type Links interface {
	// Separate isolates each of the given regions from all others, and connects the rest.
	Separate(ctx context.Context, regions []string) error
}

// Control manipulates and inspects regions in ways that a client cannot.
type Control interface {
	// Stop ends a region with all its nodes, Start brings it back with what it had.
	Stop(region string) error
	Start(ctx context.Context, region string) error
	// SetClock sets a region's clocks ahead of this machine's, and returns once the region has adopted that time.
	SetClock(ctx context.Context, region string, ahead time.Duration) error
	// Stored is an item or its deletion as a region stores it, with its version.
	Stored(ctx context.Context, region, table string, key item.Item) (layout.Record, error)
	// InjectFault gives a fault to the next request for an operation, in any region. table may be empty.
	InjectFault(kind, operation, table string) error
}

// Options says where to replay a scenario, and where to report its steps.
type Options struct {
	// Endpoints are the regions by name.
	Endpoints map[string]dynamo.Endpoint
	// Links and Control are nil if the regions do not support them.
	Links   Links
	Control Control
	// OnStep receives the report of each completed step.
	OnStep func(*Report) error
}

// ErrFailed means that an expectation of the scenario did not hold.
var ErrFailed = errors.New("the scenario's expectations were not met")

// cleanUp is how long it may take to drop the tables of a scenario.
const cleanUp = time.Minute

// Run replays a scenario. It returns ErrFailed if an expectation did not hold.
func Run(ctx context.Context, s *Scenario, o Options) (err error) {
	r, err := newReplay(s, o)
	if err != nil {
		return err
	}
	if o.Control == nil { // the regions outlive the scenario
		defer func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUp)
			defer cancel()
			err = errors.Join(err, r.separate(ctx, func(*region) bool { return false }), r.dropTables(ctx))
		}()
	}
	if err := r.begin(ctx); err != nil {
		return err
	}
	failed := false
	for i := range s.Steps {
		report := &Report{Step: i + 1, Line: s.Steps[i].Line, Comment: s.Steps[i].Comment}
		if err := r.take(ctx, &s.Steps[i], report); err != nil {
			return fmt.Errorf("step %d, line %d: %w", report.Step, report.Line, err)
		}
		failed = failed || report.Failed != ""
		if err := o.OnStep(report); err != nil {
			return err
		}
	}
	if failed {
		return ErrFailed
	}
	return nil
}

// newReplay rejects a scenario that the options cannot support, before any step runs.
func newReplay(s *Scenario, o Options) (*replay, error) {
	if s.hasStrongTable() && o.Control == nil {
		// Their replication cannot be paused.
		return nil, errors.New("strong tables are only for regions that the lab starts itself, without endpoints")
	}
	r := &replay{scenario: s, options: o, agreed: states{}}
	for _, name := range s.Regions {
		e, ok := o.Endpoints[name]
		if !ok {
			return nil, fmt.Errorf("the scenario needs region %s, for which there is no endpoint", name)
		}
		r.regions = append(r.regions, &region{name: name, endpoint: e, holds: states{}})
	}
	for _, step := range s.Steps {
		if _, ok := step.act.(*cut); ok && o.Links == nil {
			return nil, fmt.Errorf("line %d: %q pauses replication in existing regions: set --operations for each", step.Line, step.name)
		}
		if _, ok := step.act.(controlled); ok && o.Control == nil {
			return nil, fmt.Errorf("line %d: %q is only for regions that the lab starts itself, without endpoints", step.Line, step.name)
		}
	}
	return r, nil
}
