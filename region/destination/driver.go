package destination

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// Driver is all that a process needs of one kind of destination, given the node's settings for it.
type Driver struct {
	// Name is the kind in the status.
	Name string
	// Feature also exports a regionrestore.Kind, so that the destinations survive the loss of their region.
	Feature service.Feature
	// Check returns the error with which Feature would refuse the settings. It connects to nothing.
	Check func() error
	// Settings returns the values that must agree between nodes, by flag and in any order. They
	// exclude addresses, since each node may reach a destination at an address of its own.
	Settings func() map[string][]string
	// Alert adapts the default Alert of a row of the status, which may come from another node.
	Alert func(status.Destination, *Alert)

	// Space and Detach are for a kind whose records are in that space of the system table. Detach
	// disables the destinations in a copy of a region, and describes them. No service may be running.
	Space  string
	Detach func(context.Context, *systable.Table) (disabled []string, _ error)
}

// Alert says how a destination's failure and lag are reported as problems.
type Alert struct {
	Subject problem.Subject
	// Behind is the problem of a lag beyond MaxLag.
	Behind *problem.Code
	MaxLag time.Duration
	// Remedy replaces that of the problem, unless it is empty.
	Remedy string
}

// defaultAlert returns the Alert that a Driver starts from.
func defaultAlert(d status.Destination) Alert {
	return Alert{
		Subject: problem.Subject{Kind: d.Kind}, Behind: problem.DestinationBehind, MaxLag: 15 * time.Minute,
		Remedy: fmt.Sprintf("Run roundtable %s describe %s for the cause.", d.Kind, d.Name),
	}
}

// AuthorizeRead requires the right to scan all items and attributes of a table, and no Deny of any read.
// hint explains a refusal.
func AuthorizeRead(ctx context.Context, t *catalog.Table, hint string) error {
	if err := access.Require(ctx, access.FullScan(t.Name, hint)); err != nil {
		return err
	}
	return access.CheckCopy(ctx, access.Source{Table: t.Name, Policy: t.Policies[""].Text})
}

// FindProblems adds the destinations that fail or lag in a region's status.
func FindProblems(l *problem.List, s *status.Status, drivers []Driver) {
	for _, d := range s.Destinations {
		a := defaultAlert(d)
		for _, driver := range drivers {
			if driver.Name == d.Kind {
				driver.Alert(d, &a)
			}
		}
		var failing *problem.Entry
		if d.Failing {
			failing = l.Add(problem.DestinationFailing, a.Subject, "%s %s is failing", d.Kind, d.Name).Tables(d.Table).Remedy(a.Remedy)
		}
		if d.Lag > a.MaxLag {
			l.Add(a.Behind, a.Subject, "%s %s lags by %v", d.Kind, d.Name, d.Lag.Round(time.Second)).Tables(d.Table).Remedy(a.Remedy).EffectOf(failing)
		}
	}
}
