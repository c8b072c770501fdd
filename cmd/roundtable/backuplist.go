package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

// archiveRow describes a backup or a PITR archive.
type archiveRow struct {
	Region   string `json:"region"`
	RegionID string `json:"regionId"`
	Table    string `json:"table,omitempty"`
	TableID  string `json:"tableId"`
	// Type is PITR, USER or SYSTEM.
	Type         string       `json:"type,omitempty"`
	Name         string       `json:"name,omitempty"`
	ARN          string       `json:"arn,omitempty"`
	Directory    string       `json:"directory"`
	Move         string       `json:"move,omitempty"`
	Earliest     time.Time    `json:"earliest,omitzero"`
	Latest       time.Time    `json:"latest,omitzero"`
	Expires      time.Time    `json:"expires,omitzero"`
	Gaps         []archiveGap `json:"gaps,omitempty"`
	TableDeleted bool         `json:"tableDeleted,omitempty"`
	Verified     *archiveRead `json:"verified,omitempty"`
	Problems     []string     `json:"problems,omitempty"`

	manifest *archive.Manifest
}

type archiveGap struct {
	From   time.Time `json:"from"`
	To     time.Time `json:"to,omitzero"`
	Reason string    `json:"reason"`
}

// archiveRead is what verify has read.
type archiveRead struct {
	Blocks      int64 `json:"blocks"`
	Unencrypted int64 `json:"unencryptedBlocks"`
	Records     int64 `json:"records"`
	Bytes       int64 `json:"bytes"`
}

func archiveTime(t archive.Time) time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.UnixMilli(t).UTC()
}

func showArchiveTime(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(regionrestore.TimeLayout)
}

func newArchiveRow(e archive.Entry) *archiveRow {
	m := e.Manifest
	r := &archiveRow{Region: e.Dir.Region, RegionID: e.Dir.RegionID, TableID: e.Dir.TableID, Directory: e.Dir.String(), TableDeleted: e.Deleted, manifest: m}
	if r.Move = e.Dir.Move(); e.Err != nil {
		r.Problems = []string{e.Err.Error()}
		return r
	}
	r.Table, r.Type = m.SchemaAt(m.Resolved).Table.Name, "PITR"
	if latest, ok := m.Latest(); ok {
		r.Earliest, r.Latest = archiveTime(m.Earliest), archiveTime(latest)
	}
	if b := m.Backup; b != nil {
		r.Type, r.Name, r.ARN, r.Expires, r.Earliest = b.Type, b.Name, regionrestore.BackupARN(m), b.Expires, r.Latest
		if _, err := m.At(b.Time); err != nil {
			r.Problems = []string{err.Error()}
		}
		return r
	}
	for _, g := range m.Lost() {
		r.Gaps = append(r.Gaps, archiveGap{archiveTime(g.From), archiveTime(g.To), g.Reason})
		if g.From < m.Earliest {
			r.Earliest = archiveTime(g.To)
		}
		if g.To == 0 {
			r.Problems = []string{"the latest state cannot be read: " + g.Reason}
		}
	}
	for _, g := range m.Gaps {
		r.Gaps = append(r.Gaps, archiveGap{archiveTime(g.From), archiveTime(g.To), g.Reason})
	}
	return r
}

// archiveRows keeps the unreadable manifests even if a table is selected: they may be that table's.
func archiveRows(ctx context.Context, a *archive.Archive, region, table string) ([]*archiveRow, error) {
	entries, err := a.Inventory(ctx, archive.Dir{Region: region})
	if err != nil {
		return nil, err
	}
	branches, err := a.BranchInventory(ctx, archive.Dir{Region: region})
	if err != nil {
		return nil, err
	}
	rows, names := []*archiveRow{}, map[string]string{}
	for _, e := range append(entries, branches...) {
		r := newArchiveRow(e)
		rows, names[r.TableID] = append(rows, r), cmp.Or(r.Table, names[r.TableID])
	}
	for _, r := range rows {
		r.Table = names[r.TableID]
	}
	rows = slices.DeleteFunc(rows, func(r *archiveRow) bool { return table != "" && r.Table != "" && r.Table != table })
	slices.SortStableFunc(rows, func(r, s *archiveRow) int {
		return cmp.Or(strings.Compare(r.Region, s.Region), strings.Compare(r.RegionID, s.RegionID), strings.Compare(r.Table, s.Table))
	})
	return rows, nil
}

func listBackupsCommand() *cobra.Command {
	var s archiveSettings
	var table string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the backups and PITR archives in an object store",
		Long: `Lists what can be restored. It needs only the object store and the encryption keys, not a
running region. It reads manifests only, and exits with status 1 if one cannot be read.
"backup restore --archive" restores any of them. --json includes the ARNs of backups.`,
		Example: `  roundtable backup list --config /etc/roundtable/node.yaml
  roundtable backup list --object-store s3://backups/prod --encryption-key-file encryption-key --json`,
		Args: cobra.NoArgs,
	}
	s.attach(cmd, func(a *archive.Archive, _ []string) error {
		rows, err := archiveRows(cmd.Context(), a, s.region, table)
		if err != nil {
			return err
		}
		return reportArchives(cmd, rows, "EARLIEST\tLATEST\tARCHIVE\tNOTE", (*archiveRow).listed)
	})
	cmd.Flags().StringVar(&table, "table", "", "only the backups of this table")
	cli.JSONFlag(cmd)
	return cmd
}

func (r *archiveRow) listed() string {
	var notes []string
	switch {
	case len(r.Problems) > 0:
		notes = append(notes, "unreadable")
	case r.Latest.IsZero():
		notes = append(notes, "no snapshot yet")
	}
	if r.Move != "" {
		notes = append(notes, "unconfirmed move")
	}
	if r.TableDeleted {
		notes = append(notes, "table deleted")
	}
	if len(r.Gaps) > 0 {
		notes = append(notes, fmt.Sprintf("gaps: %d", len(r.Gaps)))
	}
	return fmt.Sprintf("%s\t%s\t%s\t%s", showArchiveTime(r.Earliest), showArchiveTime(r.Latest), path.Base(r.Directory), orDash(strings.Join(notes, ", ")))
}

func verifyBackupsCommand() *cobra.Command {
	var s archiveSettings
	var table string
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Check that backups and PITR archives are complete and intact",
		Long: `Downloads, decrypts and decodes every object that a restore may need. It names each object
that is missing, damaged or needs another key, and then exits with status 1, as it does if
there is nothing to verify. It changes nothing, and regions may be running.`,
		Example: `  roundtable backup verify --config /etc/roundtable/node.yaml
  roundtable backup verify --object-store file:///mnt/backups --table Orders --json`,
		Args: cobra.NoArgs,
	}
	s.attach(cmd, func(a *archive.Archive, _ []string) error {
		rows, err := archiveRows(cmd.Context(), a, s.region, table)
		if err != nil {
			return err
		}
		if len(rows) == 0 {
			return errors.Join(fmt.Errorf("found nothing to verify in %s", s.store.URL), verifyResources(cmd.Context(), a, nil, s.region, table))
		}
		var existing []*archiveRow
		for i, r := range rows {
			cmd.PrintErrf("Verifying %d of %d: %s\n", i+1, len(rows), cmp.Or(r.Table, r.TableID))
			if err := r.verify(cmd.Context(), a); err == nil {
				existing = append(existing, r)
			} else if !errors.Is(err, archive.ErrNotFound) {
				return err
			}
		}
		err = reportArchives(cmd, existing, "LATEST\tRECORDS\tENCRYPTED\tRESULT", (*archiveRow).verified)
		if err == nil && !slices.ContainsFunc(existing, func(r *archiveRow) bool { return !r.Latest.IsZero() }) {
			err = fmt.Errorf("found nothing that can be restored in %s", s.store.URL)
		}
		return errors.Join(err, verifyResources(cmd.Context(), a, existing, s.region, table))
	})
	cmd.Flags().StringVar(&table, "table", "", "only the backups of this table")
	cli.JSONFlag(cmd)
	return cmd
}

// verifyResources reads the list of tables and resources of each region that has one.
func verifyResources(ctx context.Context, a *archive.Archive, rows []*archiveRow, regionName, table string) error {
	regions, problems := a.RegionsWithResources(ctx, regionName)
	for _, region := range regions {
		list, err := a.ReadResources(ctx, region)
		if err == nil {
			err = verifyListedArchives(ctx, a, region, list, rows, table)
		}
		if !errors.Is(err, archive.ErrNotFound) {
			problems = errors.Join(problems, err)
		}
	}
	return problems
}

// verifyListedArchives finds the PITR archives that have lost all manifests, and so are in no inventory.
func verifyListedArchives(ctx context.Context, a *archive.Archive, dir archive.Dir, list *archive.Resources, rows []*archiveRow, table string) (problems error) {
	const firstManifestDelay = time.Minute
	stored, err := a.List(ctx, dir)
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(list.Tables)) {
		t := list.Tables[id]
		if t.Archive == "" || table != "" && t.Name != table || time.Since(archiveTime(t.ArchiveSince)) < firstManifestDelay {
			continue
		}
		successor := func(r *archiveRow) bool {
			return r.RegionID == dir.RegionID && r.TableID == id && r.manifest != nil && list.OutdatedBy(r.manifest)
		}
		if dir.TableID, dir.Name = id, t.Archive; !slices.Contains(stored, dir) && !slices.ContainsFunc(rows, successor) {
			problems = errors.Join(problems, fmt.Errorf("table %s has PITR, but the store has no manifest of its archive %s", t.Name, dir))
		}
	}
	return problems
}

// verify returns archive.ErrNotFound if a running region has deleted the backup meanwhile.
func (r *archiveRow) verify(ctx context.Context, a *archive.Archive) error {
	if r.manifest == nil {
		return nil
	}
	report, err := a.Verify(ctx, r.manifest)
	if err != nil {
		return err
	}
	r.Verified = &archiveRead{report.Blocks, report.Unencrypted, report.Records, report.Bytes}
	if len(report.Problems) == 0 {
		return nil
	}
	if _, err := a.ReadManifest(ctx, r.manifest.Dir); errors.Is(err, archive.ErrNotFound) {
		return err
	}
	for _, problem := range report.Problems {
		r.Problems = append(r.Problems, problem.Error())
	}
	if report.Omitted > 0 {
		r.Problems = append(r.Problems, fmt.Sprintf("%d more objects in %s", report.Omitted, r.Directory))
	}
	return nil
}

func (r *archiveRow) verified() string {
	read, encrypted, result := cmp.Or(r.Verified, new(archiveRead)), "partly", "ok"
	switch {
	case read.Blocks == 0:
		encrypted = "-"
	case read.Unencrypted == 0:
		encrypted = "yes"
	case read.Unencrypted == read.Blocks:
		encrypted = "no"
	}
	switch {
	case len(r.Problems) > 0:
		result = "FAILED"
	case r.Latest.IsZero():
		result = "no snapshot yet"
	case len(r.Gaps) > 0:
		result = fmt.Sprintf("ok, gaps: %d", len(r.Gaps))
	}
	return fmt.Sprintf("%s\t%d\t%s\t%s", showArchiveTime(r.Latest), read.Records, encrypted, result)
}

// reportArchives prints the rows, and returns their problems as an error.
func reportArchives(cmd *cobra.Command, rows []*archiveRow, header string, columns func(*archiveRow) string) error {
	err := cli.PrintResult(cmd, rows, func(out io.Writer, rows []*archiveRow) error { return showArchives(out, rows, header, columns) })
	var problems []string
	failed := 0
	for _, r := range rows {
		problems, failed = append(problems, r.Problems...), failed+min(1, len(r.Problems))
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d backups cannot be read in full:\n  %s", failed, len(rows), strings.Join(problems, "\n  "))
	}
	return err
}

func showArchives(out io.Writer, rows []*archiveRow, header string, columns func(*archiveRow) string) error {
	w := cli.NewTable(out)
	if len(rows) == 0 {
		fmt.Fprintln(w, "No backups.")
	}
	for i, r := range rows {
		if i == 0 || r.RegionID != rows[i-1].RegionID {
			if i > 0 {
				fmt.Fprintln(w)
			}
			fmt.Fprintf(w, "Region %s, ID %s\nTABLE\tTYPE\tNAME\t%s\n", r.Region, r.RegionID, header)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", cmp.Or(r.Table, r.TableID), orDash(r.Type), orDash(printable.Line(r.Name)), columns(r))
	}
	return w.Flush()
}
