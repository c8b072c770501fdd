package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/service/status"
)

const (
	// verifySilence is how long a node may go without reporting progress, or take to restart.
	verifySilence = time.Minute
	// verifyProgressEvery is how often progress is printed.
	verifyProgressEvery = 2 * time.Second
)

const verifyHelp = `Verifies the checksums of all files on the region's nodes, checks each peer's items against
its counts, and compares the peers of each partition, strong tables included.
With TABLE, it compares only the partitions of that table
and of its partitioned indexes, and scrubs the nodes that hold them. The region keeps serving
requests, and repairs what is found if it can tell the right copy. If you interrupt the
command, the checks under way finish and no others begin. To continue later, pass --resume with
the name that the run has printed.

With --keep, that node's copy overwrites the others in each partition that cannot repair
itself, and its counts are corrected to match its items. The other copies are lost. Where
another copy is known to be right, the command refuses, but automatic repair continues.

With --data-dir, it verifies only the checksums of a stopped node's files, and changes nothing.

The exit status is 0 only if everything was checked and nothing was found.`

func verifyCommand() *cobra.Command {
	var endpoint, dir, keep, resume string
	var encryption encryptionSettings
	cmd := &cobra.Command{
		Use:   "verify [TABLE]",
		Short: "Check the stored data for damage and for differences between peers",
		Long:  verifyHelp,
		Example: `  roundtable verify
  roundtable verify orders --endpoint http://10.0.1.5:8080 --json
  sudo -u roundtable roundtable verify --data-dir /var/lib/roundtable`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			offline := cmd.Flags().Changed("data-dir")
			switch {
			case offline && (len(args) > 0 || cmd.Flags().Changed("endpoint")):
				return errors.New("--data-dir checks all files of a stopped node: use it without TABLE and --endpoint")
			case offline && dir == "", slices.Contains(args, ""):
				return errors.New("TABLE and --data-dir must not be empty")
			case cmd.Flags().Changed("keep") && (offline || keep == ""):
				return errors.New("--keep needs the name of a node, and cannot be used with --data-dir")
			case resume != "" && (offline || keep != ""):
				return errors.New("--resume cannot be used with --data-dir or --keep")
			}
			if err := announceResume(resume, cmd.ErrOrStderr()); err != nil {
				return err
			}
			err := settle(cmd)
			applyTrust(cmd)
			if err == nil && !offline && endpoint == "" {
				endpoint, err = defaultPorts.Discover(cmd.Context(), operations.Unambiguous)
			} else if err == nil && !offline {
				err = failOver(cmd, "endpoint", failoverVariable)
			}
			if err != nil {
				return err
			}
			var result integrity.Verification
			if offline {
				result, err = verifyDir(cmd.Context(), dir, &encryption, cmd.ErrOrStderr())
			} else {
				result, err = verifyRegion(cmd.Context(), endpoint, keep, cmp.Or(resume, runName(time.Now())), args, cmd.ErrOrStderr())
			}
			if err != nil {
				return err
			}
			return showVerification(cmd.OutOrStdout(), result, cli.WantsJSON(cmd))
		},
	}
	f := cmd.Flags()
	allowFailover(cmd)
	operationsFlags(cmd, &endpoint)
	cli.JSONFlag(cmd)
	f.StringVar(&dir, "data-dir", "", "data directory of a stopped node")
	// A node's container sets the variable, and the command must still reach that node there.
	ignoreVariable(cmd, "data-dir")
	f.StringVar(&keep, "keep", "", "node whose copy overwrites the others where peers have no majority")
	ignoreVariable(cmd, "keep")
	resumeFlag(cmd, &resume)
	encryption.flags(f)
	return cmd
}

func verifyDir(ctx context.Context, dir string, encryption *encryptionSettings, progress io.Writer) (integrity.Verification, error) {
	keys, err := encryption.keys(ctx)
	if err != nil {
		return integrity.Verification{}, err
	}
	fmt.Fprintln(progress, "--data-dir checks only checksums; to look for missing items, start the node and run roundtable verify")
	v, show := integrity.Verification{Nodes: 1}, progressPrinter(progress)
	v.Findings, err = node.VerifyDir(ctx, node.Config{Dir: dir, Keys: keys}, func(bytes int64) {
		v.BytesScrubbed += bytes
		show(v)
	})
	for i, f := range v.Findings {
		if f.State == finding.Repairing {
			v.Findings[i].State = "" // nothing is repaired while the node is stopped
		}
	}
	if err != nil {
		v.Unchecked = []string{fmt.Sprintf("%s: %v", dir, err)}
	} else {
		v.Bytes, v.NodesScrubbed = v.BytesScrubbed, 1
	}
	return v, nil
}

// verifyRegion returns an error only if the checks could not begin.
func verifyRegion(ctx context.Context, endpoint, keep, run string, table []string, progress io.Writer) (integrity.Verification, error) {
	before, err := ask(ctx, endpoint)
	if err != nil {
		return integrity.Verification{}, fmt.Errorf("%s: %w", endpoint, err)
	}
	path := "/verify"
	if keep != "" {
		path = operations.Path("/keep-copy/%s", keep)
	}
	if len(table) > 0 {
		path += operations.Path("/%s", table[0])
	}
	show, hint := progressPrinter(progress), resumeHint(progress)
	last, err := followVerification(ctx, endpoint, path+"?run="+run, func(v integrity.Verification) {
		if show(v); keep == "" {
			hint(run)
		}
	})
	v, attempts := last.Verification, 1
	refusal, refused := errors.AsType[*operations.Refusal](err)
	switch {
	case err == nil:
	case ctx.Err() != nil:
		v.Unchecked = append(v.Unchecked, "the rest: interrupted")
		return v, nil
	case refused && refusal.Code != http.StatusServiceUnavailable:
		return v, operations.Explain(err)
	case refused:
		v.Unchecked = append(v.Unchecked, "everything: "+oneLine(refusal.Text))
	default:
		fmt.Fprintf(progress, "lost the connection to node %s; a node restarts if it finds damage in its own files\n", before.Node)
		v.Unchecked = append(v.Unchecked, fmt.Sprintf("the rest: lost the connection to node %s: %v", before.Node, err))
		attempts = 10
	}
	if len(v.Unchecked) > 0 {
		fmt.Fprintf(progress, "waiting up to %v for the findings of node %s\n", verifySilence, before.Node)
		for _, f := range awaitFindings(ctx, endpoint, before, attempts) {
			if !containsFinding(v.Findings, f) {
				v.Findings = append(v.Findings, f)
			}
		}
	}
	return v, nil
}

// followVerification returns the last report that the node has sent.
func followVerification(ctx context.Context, endpoint, path string, show func(integrity.Verification)) (last admin.VerifyProgress, _ error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(verifySilence, func() { cancel(fmt.Errorf("no progress report for %v", verifySilence)) })
	defer silence.Stop()
	body, err := operations.Stream(ctx, http.MethodPost, endpoint, path)
	if err != nil {
		return last, err
	}
	defer body.Close()
	for lines := json.NewDecoder(body); !last.Done; silence.Reset(verifySilence) {
		var next admin.VerifyProgress
		if err := lines.Decode(&next); err != nil {
			return last, cmp.Or(context.Cause(ctx), err)
		}
		if last = next; !last.Done {
			show(last.Verification)
		}
	}
	return last, nil
}

// awaitFindings returns the findings in the status that are new or not repaired. It waits for a
// node that restarts, and stops at the first new finding or after the given number of responses.
func awaitFindings(ctx context.Context, endpoint string, before status.Status, attempts int) []finding.Finding {
	ctx, cancel := context.WithTimeout(ctx, verifySilence)
	defer cancel()
	known := findingsOf(before)
	isNew := func(f finding.Finding) bool { return !containsFinding(known, f) }
	found := slices.Clone(known)
	for ctx.Err() == nil {
		if s, err := ask(ctx, endpoint); err == nil {
			found = findingsOf(s)
			if attempts--; attempts == 0 || slices.ContainsFunc(found, isNew) {
				break
			}
		}
		loop.Sleep(ctx, time.Second)
	}
	return slices.DeleteFunc(found, func(f finding.Finding) bool { return f.State == finding.Repaired && !isNew(f) })
}

func findingsOf(s status.Status) (all []finding.Finding) {
	for _, n := range allNodes(s) {
		all = append(all, n.Integrity.Findings...)
	}
	return all
}

// containsFinding ignores what changes during a repair.
func containsFinding(list []finding.Finding, f finding.Finding) bool {
	return slices.ContainsFunc(list, func(o finding.Finding) bool {
		return o.Time.Equal(f.Time) && o.Kind == f.Kind && o.Node == f.Node && o.File == f.File && o.Group == f.Group
	})
}

func progressPrinter(w io.Writer) func(integrity.Verification) {
	var printed time.Time
	return func(v integrity.Verification) {
		if time.Since(printed) >= verifyProgressEvery {
			printed = time.Now()
			fmt.Fprintln(w, "in progress:", verified(v))
		}
	}
}

func verified(v integrity.Verification) string {
	text := fmt.Sprintf("scrubbed %d of %d nodes (%.1f", v.NodesScrubbed, v.Nodes, float64(v.BytesScrubbed)/(1<<20))
	if v.Bytes > v.BytesScrubbed && v.NodesScrubbed < v.Nodes {
		text += fmt.Sprintf(" of about %.1f", float64(v.Bytes)/(1<<20))
	}
	if text += " MiB"; v.Peers > 0 {
		text += fmt.Sprintf(", counted %d of %d peers", v.PeersCounted, v.Peers)
	}
	if text += ")"; v.Groups > 0 {
		text += fmt.Sprintf(", compared %d of %d partitions", v.GroupsCompared, v.Groups)
	}
	return text
}

// showVerification prints the result, and returns an error unless everything was checked and is intact.
func showVerification(out io.Writer, v integrity.Verification, asJSON bool) error {
	complete := len(v.Unchecked) == 0 && v.NodesScrubbed >= v.Nodes && v.GroupsCompared >= v.Groups
	var verdict error
	switch {
	case len(v.Findings) > 0 && !complete:
		verdict = errors.New("found damage or divergence, and could not check everything: follow the repair with roundtable status, then verify again")
	case len(v.Findings) > 0:
		verdict = errors.New("found damage or divergence")
	case !complete:
		verdict = errors.New("could not check everything")
	}
	if asJSON {
		return errors.Join(verdict, cli.PrintJSON(out, struct {
			OK       bool `json:"ok"`
			Complete bool `json:"complete"`
			integrity.Verification
		}{verdict == nil, complete, v}))
	}
	text := verified(v)
	if verdict == nil {
		text += ": no findings"
	}
	for _, f := range v.Findings {
		text += "\nFinding: " + describeFinding(f)
	}
	for _, what := range v.Unchecked {
		text += "\nNot checked: " + oneLine(what)
	}
	_, err := fmt.Fprintln(out, text)
	return errors.Join(verdict, err)
}
