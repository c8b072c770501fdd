// Package problem defines the list of a region's problems, which /status serves and the gauge
// roundtable_problems counts. It knows the codes and their remedies, but not when they apply.
package problem

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/roundtabledb/roundtable/cluster"
)

// maxPerCode bounds the entries of one code and Kind in a list, and their series in the gauge. Kinds are
// few, and alerts select them, so many problems of one must not hide another.
const maxPerCode = 100

// The severities. Only a notice leaves a region healthy.
const (
	critical = "critical"
	warning  = "warning"
	notice   = "notice"
)

// Problem is something that an operator should know. It is public, like the rest of /status, so it must
// hold no item data and no secrets.
type Problem struct {
	Code string `json:"code"`
	// Severity is critical, warning or notice.
	Severity string  `json:"severity"`
	Subject  Subject `json:"subject"`
	// Tables names the affected tables, in order.
	Tables  []string `json:"tables,omitempty"`
	Message string   `json:"message"`
	// Detail is a cause or a measurement. With several tables, it is that of one of them.
	Detail string `json:"detail,omitempty"`
	Remedy string `json:"remedy"`
	// Manual is a section of the manual, as in "troubleshooting.md#nodes".
	Manual string `json:"manual"`
	// Effects is the problems that this one explains. They are not listed on their own.
	Effects []Problem `json:"effects,omitempty"`
}

// Subject is what a problem is about. It is empty for the region as a whole.
type Subject struct {
	Node cluster.NodeID `json:"node,omitempty"`
	// RemoteNode or RemoteRegion is the other end of a link.
	RemoteNode   cluster.NodeID `json:"remoteNode,omitempty"`
	RemoteRegion string         `json:"remoteRegion,omitempty"`
	// Cluster names the region's own cluster, or a multi-region one.
	Cluster     string `json:"cluster,omitempty"`
	Index       string `json:"index,omitempty"`
	Integration string `json:"integration,omitempty"`
	Mapping     string `json:"mapping,omitempty"`
	Check       string `json:"check,omitempty"`
	Resource    string `json:"resource,omitempty"`
	// Kind is that of a job, a destination, a certificate problem or a failure domain, or the name of a setting.
	Kind string `json:"kind,omitempty"`
}

// Degrades reports whether the problem makes its region unhealthy. An unknown severity does.
func (p Problem) Degrades() bool { return p.Severity != notice }

// List collects problems, and merges those with the same code, subject and message. The zero value is empty.
type List struct {
	entries []*Entry
	byCode  map[[2]string][]*Entry // and by Kind
}

// Entry is a problem in a List.
type Entry struct {
	problem Problem
	cause   *Entry
}

// Add adds a problem, or returns its entry if it is already listed.
func (l *List) Add(c *Code, subject Subject, format string, args ...any) *Entry {
	return l.Merge(Problem{
		Code: c.name, Severity: c.severity, Subject: subject, Message: oneLine(fmt.Sprintf(format, args...)), Remedy: c.remedy, Manual: c.manual,
	})
}

// Merge is Add for a problem that another node has reported. Its code may be unknown to this release.
func (l *List) Merge(p Problem) *Entry {
	key := [2]string{p.Code, p.Subject.Kind}
	listed := l.byCode[key]
	for _, e := range listed {
		if e.problem.Subject == p.Subject && e.problem.Message == p.Message {
			return e.Tables(p.Tables...)
		}
	}
	if len(listed) > maxPerCode {
		return listed[maxPerCode].Tables(p.Tables...)
	}
	if len(listed) == maxPerCode {
		p.Subject, p.Message = Subject{Kind: p.Subject.Kind}, fmt.Sprintf("there are more problems of this kind than the %d that are listed", maxPerCode)
	}
	if l.byCode == nil {
		l.byCode = map[[2]string][]*Entry{}
	}
	e := &Entry{problem: p}
	l.entries, l.byCode[key] = append(l.entries, e), append(listed, e)
	return e
}

// Tables adds affected tables.
func (e *Entry) Tables(names ...string) *Entry {
	e.problem.Tables = append(e.problem.Tables, names...)
	return e
}

// Detail sets the detail, unless the entry has one.
func (e *Entry) Detail(text string) *Entry {
	e.problem.Detail = cmp.Or(e.problem.Detail, oneLine(text))
	return e
}

// Remedy replaces the code's remedy with a more specific one, unless text is empty.
func (e *Entry) Remedy(text string) *Entry {
	e.problem.Remedy = cmp.Or(oneLine(text), e.problem.Remedy)
	return e
}

// EffectOf lists the entry under its cause, which may be nil.
func (e *Entry) EffectOf(cause *Entry) *Entry {
	if cause != nil && cause.root() != e {
		e.cause = cause
	}
	return e
}

func (e *Entry) root() *Entry {
	for e.cause != nil {
		e = e.cause
	}
	return e
}

// Problems returns the list, which is never nil. The most severe problems come first, and otherwise they
// keep their order. A cause is at least as severe as its effects.
func (l *List) Problems() []Problem {
	rank := func(p Problem) int { return slices.Index([]string{critical, warning, notice}, p.Severity) }
	effects := map[*Entry][]Problem{}
	for _, e := range l.entries {
		slices.Sort(e.problem.Tables)
		if e.problem.Tables = slices.Compact(e.problem.Tables); e.cause != nil {
			effects[e.root()] = append(effects[e.root()], e.problem)
		}
	}
	all := []Problem{}
	for _, e := range l.entries {
		if p := e.problem; e.cause == nil {
			p.Effects = effects[e]
			for _, effect := range p.Effects {
				if rank(effect) < rank(p) {
					p.Severity = effect.Severity
				}
			}
			all = append(all, p)
		}
	}
	slices.SortStableFunc(all, func(a, b Problem) int { return rank(a) - rank(b) })
	return all
}

// oneLine removes the control characters of an error that quotes a server's response.
func oneLine(text string) string {
	return strings.Join(strings.FieldsFunc(text, unicode.IsControl), " ")
}
