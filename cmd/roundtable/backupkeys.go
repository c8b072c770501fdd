package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

func backupKeysCommand() *cobra.Command {
	var s archiveSettings
	cmd := &cobra.Command{
		Use:   "keys",
		Short: "Show which encryption keys open the backups",
		Long: `Backups are encrypted with archive keys, which the object store holds wrapped with your
encryption keys. This lists them. It exits with status 1 unless the newest encryption key,
on the first line of the key file, opens them all: until then, keep the older keys.`,
		Example: `  roundtable backup keys --config /etc/roundtable/node.yaml`,
		Args:    cobra.NoArgs,
	}
	s.attach(cmd, func(a *archive.Archive, _ []string) error {
		keys, err := a.Keys(cmd.Context(), s.region)
		switch {
		case err != nil:
			return err
		case len(keys) == 0:
			return fmt.Errorf("found no encrypted backups in %s", s.store.URL)
		}
		err = cli.PrintResult(cmd, keys, showArchiveKeys)
		if stale := slices.DeleteFunc(keys, func(k archive.KeyInfo) bool { return k.Current }); len(stale) > 0 {
			return fmt.Errorf("the newest key does not open %s: keep the older keys, and run \"roundtable backup keys rewrap\"", stale[0].ID)
		}
		return err
	})
	cli.JSONFlag(cmd)
	cmd.AddCommand(rewrapCommand(), retireKeyCommand())
	return cmd
}

func showArchiveKeys(out io.Writer, keys []archive.KeyInfo) error {
	w := cli.NewTable(out)
	fmt.Fprintln(w, "ARCHIVE KEY\tWRAPPED WITH\tOPENS WITH NEWEST KEY")
	for _, k := range keys {
		current := "no"
		if k.Current {
			current = "yes"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", k.ID, strings.Join(k.Operators, ", "), current)
	}
	return w.Flush()
}

func rewrapCommand() *cobra.Command {
	var s archiveSettings
	cmd := &cobra.Command{
		Use:   "rewrap",
		Short: "Make all backups open with the newest encryption key",
		Long: `Wraps each archive key with the newest encryption key. It needs the older keys too, and does
not rewrite backups. Nodes do this for their own region when they start; this command also
covers regions that no longer run.`,
		Example: `  roundtable backup keys rewrap --config /etc/roundtable/node.yaml`,
		Args:    cobra.NoArgs,
	}
	s.attach(cmd, func(a *archive.Archive, _ []string) error {
		if keys, err := a.Keys(cmd.Context(), s.region); err != nil {
			return err
		} else if len(keys) == 0 {
			return fmt.Errorf("found no encrypted backups in %s", s.store.URL)
		}
		wrapped, err := a.Rewrap(cmd.Context(), s.region)
		if err != nil {
			return fmt.Errorf("keep the older keys: %w", err)
		}
		return cli.PrintOutcome(cmd, cli.Object{"rewrapped": wrapped}, "Archive keys rewrapped: %d. The newest key opens them all.", wrapped)
	})
	cli.JSONFlag(cmd)
	return cmd
}

func retireKeyCommand() *cobra.Command {
	var lostIDs []string
	var s archiveSettings
	cmd := &cobra.Command{
		Use:   "retire KEY_ID",
		Short: "Stop an old encryption key from opening the backups",
		Long: `Deletes the copies of the archive keys that an old encryption key opens. It deletes nothing
unless the newest key opens those archive keys. First replace the old key on all nodes and
restart them. A node that still has it may wrap an archive key with it again, and a node
that lacks the new key loses access to the backups.

Regions of the same name, such as a copy and its original, share their archive keys. The
command refuses if one of them was running in the last 30 minutes with the old key as its newest.

A versioned bucket keeps deleted objects. The command then names the versions that the old
key still opens and exits with status 1, as it does if it may not list versions.`,
		Example: `  roundtable backup keys retire 1a2b3c4d --config /etc/roundtable/node.yaml`,
		Args:    cobra.ExactArgs(1),
	}
	s.attach(cmd, func(a *archive.Archive, args []string) error {
		keys, err := a.Keys(cmd.Context(), s.region)
		if err != nil {
			return err
		}
		var regions []string
		for _, k := range keys {
			if slices.Contains(k.Operators, args[0]) && !slices.Contains(regions, k.Region) {
				regions = append(regions, k.Region)
			}
		}
		switch {
		case len(regions) == 0:
			if err := checkRetired(cmd.Context(), s.store, s.region, args[0]); err != nil {
				return err
			}
			return fmt.Errorf("key %q opens no backups in %s: \"roundtable backup keys\" lists those that do", args[0], s.store.URL)
		case len(regions) > 1: // another region may have no other key
			return fmt.Errorf("regions %s use key %s: retire it for each with --source-region, once its nodes have the new key", strings.Join(regions, ", "), args[0])
		}
		if _, err := a.Retire(cmd.Context(), regions[0], args[0], lostIDs); err != nil {
			return err
		}
		if err := checkRetired(cmd.Context(), s.store, regions[0], args[0]); err != nil {
			return err
		}
		return cli.PrintOutcome(cmd, cli.Object{"retired": args[0], "region": regions[0]}, "Key %s no longer opens the backups of %s.", args[0], regions[0])
	})
	cmd.Flags().StringSliceVar(&lostIDs, "lost-region-id", nil, "ID of a region that used the key recently, but is gone for good")
	cli.JSONFlag(cmd)
	return cmd
}

// checkRetired fails unless the store is known to keep no version of an archive key that keyID opens.
func checkRetired(ctx context.Context, c objstore.Config, region, keyID string) error {
	stores, err := objstore.Open(c)
	if err != nil {
		return err
	}
	defer stores.Close()
	versions, err := stores.ArchiveVersions(ctx, archive.KeyPrefix(region))
	if err != nil {
		return fmt.Errorf("key %s may still open the backups: listing the versions of deleted objects, which needs s3:ListBucketVersions, failed: %w", keyID, err)
	}
	var kept strings.Builder
	for _, v := range versions {
		if strings.HasSuffix(v.Key, "/"+keyID) {
			printable.Fprintf(&kept, "\n  --key %s --version-id %s", v.Key, v.ID)
		}
	}
	if kept.Len() > 0 {
		return fmt.Errorf("key %s still opens the backups, because the bucket keeps these versions. Remove them with \"aws s3api delete-object\", once any object lock has ended:%s", keyID, &kept)
	}
	return nil
}
