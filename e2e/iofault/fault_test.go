package iofault

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/roundtabledb/roundtable/e2e/internal/sysfault"
	"github.com/roundtabledb/roundtable/e2e/iofault/internal/plan"
)

// A site is an operation on a kind of file, such as a sync of any SSTable.
type site struct {
	op   sysfault.Op
	file string
}

func (s site) String() string { return string(s.op) + "-" + s.file }

var fileNumber = regexp.MustCompile(`^[0-9a-f]*[0-9][0-9a-f]*\.|[-.]?[0-9]+`)

func siteOf(op sysfault.Op, path string) site {
	if path == "." {
		return site{op, "root"}
	}
	if path == "log" { // its segments end with .log
		return site{op, "logdir"}
	}
	return site{op, fileNumber.ReplaceAllString(filepath.Base(path), "")}
}

// A point is the nth operation at a site. Unlike a position in the whole trace, it does not depend on
// how the goroutines of the WAL and the engine interleave.
type point struct {
	site
	nth int
}

func (p point) String() string { return fmt.Sprintf("%v-%d", p.site, p.nth) }

func (p point) caseName(v variant) string { return p.String() + "-" + v.name }

func (p point) hasCase(name string) bool {
	return slices.ContainsFunc(variantsOf(p.op), func(v variant) bool { return p.caseName(v) == name })
}

// A variant is a way to fail.
type variant struct {
	name       string
	errno      syscall.Errno
	persistent bool
}

var variants = []variant{
	{"EIO-once", syscall.EIO, false}, {"EIO-persistent", syscall.EIO, true},
	{"ENOSPC-once", syscall.ENOSPC, false}, {"ENOSPC-persistent", syscall.ENOSPC, true},
	{"EMFILE-once", syscall.EMFILE, false}, {"EMFILE-persistent", syscall.EMFILE, true},
}

// variantsOf leaves out ENOSPC and EMFILE for the many calls that only query or lock a file.
func variantsOf(op sysfault.Op) []variant {
	if slices.Contains([]sysfault.Op{sysfault.Stat, sysfault.Statfs, sysfault.List, sysfault.Lock}, op) {
		return variants[:2]
	}
	return variants
}

type fault struct {
	point
	variant
}

// spreadsTo reports whether a persistent fault fails a later operation. A full disk that refused
// everything would protect the files from a node that wrongly deletes them.
func (f fault) spreadsTo(op sysfault.Op) bool {
	switch {
	case op == f.op || f.errno == syscall.EIO:
		return true
	case f.errno == syscall.EMFILE:
		return op == sysfault.Open || op == sysfault.Create
	default:
		return slices.Contains([]sysfault.Op{sysfault.Create, sysfault.Write, sysfault.Allocate, sysfault.Sync, sysfault.Mkdir}, op)
	}
}

// maxFailures clears a persistent fault under a loop that retries without a pause, which stops virtual time.
const maxFailures = 10_000

// An injector traces a phase and injects one fault. With the zero fault, it only traces.
type injector struct {
	fault  fault
	counts map[site]int
	trace  []point
	events []string
	// hit is the file of the first failed operation.
	hit      string
	failures int
	armed    bool
}

func (in *injector) decide(op sysfault.Op, path string) syscall.Errno {
	if event, ok := strings.CutPrefix(path, plan.EventPrefix); ok {
		in.note(event)
		return 0
	}
	if !in.armed {
		return 0
	}
	if in.hit == "" {
		s := siteOf(op, path)
		in.counts[s]++
		p := point{s, in.counts[s]}
		if in.trace = append(in.trace, p); p != in.fault.point {
			return 0
		}
		in.hit = path
	} else if !in.fault.spreadsTo(op) {
		return 0
	}
	in.failures++
	in.armed = in.fault.persistent && in.failures < maxFailures
	return in.fault.errno
}

func (in *injector) note(event string) {
	switch {
	case event == plan.Begin:
		in.armed, in.counts = true, map[site]int{}
	case event == plan.End, event == plan.Stalled && in.hit != "":
		in.armed = false
	case in.armed:
		in.events = append(in.events, event)
	}
}
