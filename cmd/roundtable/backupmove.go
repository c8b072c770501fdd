package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
)

func confirmMoveCommand() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "confirm-move",
		Short: "Confirm that a region is the original, after it has moved or was copied",
		Long: `A region whose nodes have all moved cannot tell that it is not a copy, so it deletes nothing
from the object store. Neither does a region whose copy has used its store. This command ends that.

Run it only for the original, once every copy is detached or stopped for good. It shows what it
has found, and asks for the region's name. It refuses while other disks are still archiving.`,
		Example: "  roundtable backup confirm-move",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	return operatorCommand(cmd, func(endpoint string, _ []string) error {
		c, err := operations.Get[archiver.Confirmation]("/backups/move").WithoutEndpoint().Do(cmd.Context(), endpoint)
		if err != nil {
			return err
		}
		if c.Needed() {
			showMove(cmd.ErrOrStderr(), c)
			if err := confirmRegion(c.Region, yes, cmd.InOrStdin(), cmd.ErrOrStderr()); err != nil {
				return err
			}
			if c, err = operations.Post[archiver.Confirmation]("/backups/move/confirm").WithoutEndpoint().Do(cmd.Context(), endpoint); err != nil {
				return fmt.Errorf("the confirmation may be incomplete, so run the command again: %w", err)
			}
		}
		if !c.Confirmed {
			return cli.PrintOutcome(cmd, c, "Region %s has nothing to confirm.", c.Region)
		}
		return cli.PrintOutcome(cmd, c, "Region %s is confirmed as the original. Its cleanup resumes within a minute.", c.Region)
	})
}

func showMove(out io.Writer, c archiver.Confirmation) {
	if c.Moved {
		fmt.Fprintf(out, "Region %s is at an unconfirmed location. Its PITR history will replace what other disks have archived since it moved.\n", c.Region)
	}
	if c.Conflict {
		fmt.Fprintf(out, "Another copy of %s was seen running. Make sure that it has stopped, and that it is not the original.\n", c.Region)
	}
	if !c.OtherArchived.IsZero() {
		fmt.Fprintf(out, "Other disks of %s have archived until %s. Their writes can no longer be restored after the confirmation.\n", c.Region, showArchiveTime(c.OtherArchived))
	}
	for _, move := range c.Discards {
		fmt.Fprintf(out, "The PITR history that other disks of %s have archived as move %s will be deleted.\n", c.Region, move)
	}
}
