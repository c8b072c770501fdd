package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/admin/checklist"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
	"github.com/roundtabledb/roundtable/region/service/status"
)

var (
	errNotProductionReady = errors.New("the production checklist is not met")
	errProductionUnknown  = errors.New("the production check is incomplete")
)

// productionResult is the result of status --production for one region.
type productionResult struct {
	Region   string              `json:"region"`
	Passed   bool                `json:"passed"`
	Checked  []cluster.NodeID    `json:"checkedNodes"`
	Findings []checklist.Finding `json:"findings"`
	// Unchecked is what should have been checked, but could not be.
	Unchecked []checklist.Finding `json:"unchecked"`
}

// checkProduction prints the results for the regions, whose statuses came from the endpoints.
func checkProduction(cmd *cobra.Command, endpoints []string, statuses []status.Status) error {
	var results []productionResult
	var verdict error
	for i, s := range statuses {
		r := productionResultOf(cmd.Context(), endpoints[i], s)
		if len(r.Findings) > 0 {
			verdict = errNotProductionReady
		} else if !r.Passed && verdict == nil {
			verdict = errProductionUnknown
		}
		results = append(results, r)
	}
	return errors.Join(cli.PrintResult(cmd, results, showProduction), verdict)
}

func productionResultOf(ctx context.Context, endpoint string, s status.Status) productionResult {
	r := productionResult{Region: s.Region, Checked: []cluster.NodeID{}, Findings: []checklist.Finding{}, Unchecked: []checklist.Finding{}}
	for _, p := range s.Problems {
		if p.Degrades() {
			r.Findings = append(r.Findings, checklist.Finding{Check: "health", Problem: describeProblem(p), Remedy: describeRemedy(p)})
		}
	}
	for _, c := range s.CertificateProblems {
		if c.Warning { // the others degrade the region
			r.Findings = append(r.Findings, checklist.Finding{
				Check: "certificate", Nodes: []cluster.NodeID{c.Node}, Problem: oneLine(c.Message),
				Remedy: "renew the certificate with roundtable cert --renew; see docs/operate/encryption.md",
			})
		}
	}
	if s.Waiting != "" {
		r.skip(nil, "nothing else was checked, because the node has not joined its region", "run the check again once it has")
		return r
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	report, err := operations.Get[checklist.Report]("/production").Send(ctx, endpoint)
	const skipped = "the settings and the tables were not checked"
	switch refusal, refused := errors.AsType[*operations.Refusal](err); {
	case refused && refusal.Denied():
		r.skip(nil, skipped+": "+oneLine(refusal.Text), "load an admin profile, or use keys that allow roundtable:CheckProduction")
	case err != nil:
		r.skip(nil, skipped+": "+oneLine(operations.Explain(err).Error()), "run the check again")
	default:
		r.Checked, r.Findings = append(r.Checked, report.Checked...), append(r.Findings, report.Findings...)
		if len(report.Unchecked) > 0 {
			r.skip(report.Unchecked, "the node did not answer", "start it, and run the check again")
		}
	}
	r.Passed = len(r.Findings)+len(r.Unchecked) == 0
	return r
}

func (r *productionResult) skip(nodes []cluster.NodeID, problem, remedy string) {
	r.Unchecked = append(r.Unchecked, checklist.Finding{Check: "incomplete", Nodes: nodes, Problem: problem, Remedy: remedy})
}

func showProduction(out io.Writer, results []productionResult) error {
	var w strings.Builder
	for _, r := range results {
		fmt.Fprintf(&w, "REGION %s: %s on %s checked\n", r.Region, plural(len(r.Findings), "finding"), plural(len(r.Checked), "node"))
		for i, f := range slices.Concat(r.Findings, r.Unchecked) {
			label := "FAILED " + f.Check
			if i >= len(r.Findings) {
				label = "NOT CHECKED"
			}
			for j, id := range f.Nodes {
				if j == 0 {
					label += " on " + string(id)
				} else {
					label += ", " + string(id)
				}
			}
			printable.Fprintf(&w, "\n%s: %s\n  Remedy: %s\n", label, f.Problem, f.Remedy)
		}
		fmt.Fprintln(&w)
	}
	fmt.Fprintln(&w, "No program can check sizing, firewalls, alerts, rehearsals or your application: see docs/operate/production.md.")
	_, err := io.WriteString(out, w.String())
	return err
}
