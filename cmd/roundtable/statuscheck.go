package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/status"
)

var errDegraded = errors.New("degraded")

// checkRegions returns errDegraded with all causes, or nil.
func checkRegions(all []status.Status) error {
	var text strings.Builder
	for _, s := range all {
		for _, p := range s.Problems {
			if p.Degrades() {
				fmt.Fprintf(&text, "\n  %s: %s", s.Region, describeProblem(p))
			}
		}
	}
	if text.Len() == 0 {
		return nil
	}
	return fmt.Errorf("%w:%s", errDegraded, text.String())
}

func showProblems(w io.Writer, problems []problem.Problem) {
	if len(problems) == 0 {
		fmt.Fprintln(w, "No problems found.")
	}
	for _, p := range problems {
		fmt.Fprintf(w, "%s: %s\n", strings.ToUpper(p.Severity), describeProblem(p))
		for _, effect := range p.Effects {
			fmt.Fprintf(w, "  Effect: %s\n", describeProblem(effect))
		}
		fmt.Fprintf(w, "  Remedy: %s\n", describeRemedy(p))
	}
}

func describeProblem(p problem.Problem) string {
	text := p.Message
	if len(p.Tables) > 1 {
		text += " (tables " + firstNames(p.Tables, 10) + ")"
	} else if len(p.Tables) == 1 && !strings.Contains(text, "table "+p.Tables[0]) {
		text += " (table " + p.Tables[0] + ")"
	}
	if p.Detail != "" {
		text += ": " + p.Detail
	}
	return oneLine(text + " [" + p.Code + "]")
}

func describeRemedy(p problem.Problem) string {
	return oneLine(strings.TrimSuffix(p.Remedy, ".") + ". See docs/" + p.Manual)
}

// firstNames joins up to limit names, and counts the rest.
func firstNames(names []string, limit int) string {
	if len(names) > limit {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
	}
	return strings.Join(names, ", ")
}
