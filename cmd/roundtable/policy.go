package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

func policyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "policy",
		Short: "Recover from a policy lockout, and list inherited tags",
		Long:  "Removes resource policies and lists inherited tags. Resource policies cannot deny these commands.",
	}
	cmd.AddCommand(removePolicyCommand(), inheritedTagsCommand())
	return cmd
}

func removePolicyCommand() *cobra.Command {
	var stream string
	var yes bool
	cmd := &cobra.Command{
		Use:   "remove TABLE",
		Short: "Remove the resource policy of a table or a stream",
		Long: `Removes a resource policy in this region, whatever it denies. Use it when a policy has locked
everybody out. Identity policies alone decide access afterwards.

It needs sudo on a node, or the roundtable:RemoveResourcePolicy action, and is audited.`,
		Example: `  roundtable policy remove orders --yes
  roundtable policy remove orders --stream 2026-01-31T12:00:00.000 --yes`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&stream, "stream", "", "the label of a stream (the end of its ARN); its table may have been deleted")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm the removal")
	return operatorCommand(cmd, func(endpoint string, args []string) error {
		path, resource := operations.Path("/policies/%s", args[0]), "table "+args[0]
		if stream != "" {
			path, resource = path+operations.Path("/stream/%s", stream), "stream "+stream+" of "+resource
		} else if cmd.Flags().Changed("stream") {
			return errors.New("--stream needs the label of a stream")
		}
		if !yes {
			return fmt.Errorf("this removes the resource policy of %s, including every Deny in it: add --yes to confirm", resource)
		}
		if err := operations.Change(cmd.Context(), endpoint, path+"/remove"); err != nil {
			return err
		}
		return cli.PrintOutcome(cmd, cli.Object{"table": args[0], "stream": stream, "removed": true}, "removed the resource policy of %s", resource)
	})
}
