package main

import (
	"archive/zip"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/internal/migrate"
	"github.com/roundtabledb/roundtable/region/admin/bugreport"
)

const (
	// bugReportTimeout is above the time that a node takes at most.
	bugReportTimeout  = 2 * time.Minute
	maxBugReportBytes = 4 << 30
)

type bugReport struct {
	File string `json:"file"`
	bugreport.Manifest
}

func bugReportCommand() *cobra.Command {
	var endpoint string
	var profile time.Duration
	cmd := &cobra.Command{
		Use:   "bug-report [FILE]",
		Short: "Collect the status, settings, logs, metrics and profiles of a region's nodes",
		Long: `Writes a zip archive with the status, settings, recent log lines, metrics and profiles of
every node of the region that answers, and lists what is missing. It needs the permission
roundtable:CreateBugReport, but no quorum, and takes at most two minutes.

The nodes remove secrets, keys and items. Addresses, paths and the names of tables and
users remain. FILE must not exist; the default is roundtable-bug-report-TIME.zip.`,
		Example: `  roundtable bug-report
  roundtable bug-report slow-writes.zip --cpu-duration 30s`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			report := bugReport{File: "roundtable-bug-report-" + time.Now().UTC().Format("20060102T150405Z") + ".zip"}
			if len(args) > 0 {
				report.File = args[0]
			}
			if report.File == "" || report.File == "-" {
				return fmt.Errorf("%q is not the name of a file", report.File)
			}
			err := migrate.WriteAtomically(report.File, false, func(f *os.File) error {
				cmd.PrintErrln("Collecting the report. This takes at most two minutes.")
				if err := report.download(cmd.Context(), endpoint, profile, f); err != nil {
					return fmt.Errorf("no report was written: %s: %w", endpoint, err)
				}
				return nil
			})
			if errors.Is(err, fs.ErrExist) {
				return fmt.Errorf("%s exists: choose another name", report.File)
			} else if err != nil {
				return err
			}
			return cli.PrintResult(cmd, report, showBugReport)
		},
	}
	readEndpointFlag(cmd, &endpoint)
	cli.JSONFlag(cmd)
	cmd.Flags().DurationVar(&profile, "cpu-duration", 5*time.Second, "length of the CPU profiles, at most 30s; 0 omits them")
	return cmd
}

// download writes the archive to f, and reads its manifest.
func (r *bugReport) download(ctx context.Context, endpoint string, profile time.Duration, f *os.File) error {
	ctx, cancel := context.WithTimeoutCause(ctx, bugReportTimeout, errors.New("the node did not finish in two minutes: ask another one with --endpoint"))
	defer cancel()
	body, err := operations.Stream(ctx, http.MethodPost, endpoint, "/bug-report?cpu="+url.QueryEscape(profile.String()))
	if err = operations.Explain(err); errors.Is(err, operations.ErrNoRoute) {
		return fmt.Errorf("%w, or ask an upgraded node with --endpoint", err)
	} else if err != nil {
		return err
	}
	defer body.Close()
	size, err := io.Copy(f, io.LimitReader(body, maxBugReportBytes))
	if err != nil {
		return err
	}
	archive, err := zip.NewReader(f, size)
	if err != nil {
		return fmt.Errorf("the response is not a complete archive: %w", err)
	}
	manifest, err := archive.Open("manifest.json")
	if err != nil {
		return fmt.Errorf("the response is not a bug report: %w", err)
	}
	defer manifest.Close()
	return json.NewDecoder(manifest).Decode(&r.Manifest)
}

func showBugReport(out io.Writer, r bugReport) error {
	var nodes []string
	for _, id := range r.Nodes {
		nodes = append(nodes, string(id))
	}
	text := fmt.Sprintf("Wrote %s. Nodes of %s that answered: %s.\n", r.File, r.Region, cmp.Or(strings.Join(nodes, ", "), "none"))
	for _, m := range r.Missing {
		text += fmt.Sprintf("Missing %s: %s\n", cmp.Or(path.Join(string(m.Node), m.File), "nodes"), oneLine(m.Reason))
	}
	_, err := fmt.Fprintln(out, text+"It has addresses, paths and the names of tables and users. Read it before you publish it.")
	return err
}
