package destination

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// Config is a node's settings for one kind of destination. Its zero value is valid.
type Config interface{ Driver() Driver }

// Drivers returns a driver for each field of a struct, in order. A pointer to each field must be a Config.
func Drivers[Struct any](configs *Struct) (all []Driver) {
	for _, field := range reflect.ValueOf(configs).Elem().Fields() {
		all = append(all, field.Addr().Interface().(Config).Driver())
	}
	return all
}

// Driver is all that a process and the command line need of one kind of destination. It is valid until its Config changes.
type Driver struct {
	// Name is the kind in the status.
	Name string
	// Feature also exports a regionrestore.Kind, so that the destinations survive the loss of their region.
	Feature service.Feature
	// Flags set the Config.
	Flags Flags
	// Check returns the error with which Feature would refuse the settings. It connects to nothing.
	Check func() error
	// Settings returns the values that must agree between nodes, by flag and in any order. They
	// exclude addresses, since each node may reach a destination at an address of its own.
	Settings func() map[string][]string
	// Alert adapts the default Alert of a row of the status, which may come from another node.
	Alert func(status.Destination, *Alert)
	// State, if set, returns the text of a row's state in roundtable status, or "" for the default.
	State func(status.Destination) string

	// Space and Detach are for a kind whose records are in that space of the system table. Detach
	// disables the destinations in a copy of a region, and describes them. No service may be running.
	Space  string
	Detach func(context.Context, *systable.Table) (disabled []string, _ error)
}

// Flags declares the flags of a kind, which are also its variables and configuration keys.
// Lists of names are separated by spaces.
type Flags struct {
	// Add defines the flags, in the order of the reference.
	Add func(*pflag.FlagSet)
	// Help lists all flags in the order of serve --help, which shows them under Heading. The kinds
	// without a Heading share one.
	Heading, Help string
	// Reported lists the flags of free text that a bug report shows. The others count as secrets.
	Reported string
	// SecretFiles, if set, returns the paths of the files with secrets, by setting.
	SecretFiles func() map[string]string
}

// FailingSeeLogs is the State of a failing destination whose cause no command shows.
const FailingSeeLogs = "failing: see the logs of the nodes"

// State returns the text of a row's state in roundtable status. The row's kind may be unknown to this release.
func State(d status.Destination, drivers []Driver) string {
	for _, driver := range drivers {
		if driver.Name == d.Kind && driver.State != nil {
			if state := driver.State(d); state != "" {
				return state
			}
		}
	}
	if d.Failing {
		return fmt.Sprintf("failing: run roundtable %s describe %s", d.Kind, d.Name)
	}
	return "ok"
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
// It is for operator routes. hint explains a refusal.
func AuthorizeRead(ctx context.Context, region string, t *catalog.Table, hint string) error {
	needs := []access.Need{access.FullScan(t.Name, hint)}
	if t.Member() != "" {
		needs = access.OfOperator(needs[0], arn.Table(region, "", t.Name))
	}
	if err := access.Require(ctx, needs...); err != nil {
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
