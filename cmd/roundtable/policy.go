package main

import (
	"errors"
	"fmt"
	"net/url"

	"github.com/spf13/cobra"
)

func policyCommand() *cobra.Command {
	var endpoint, stream string
	var yes bool
	remove := &cobra.Command{
		Use:   "remove TABLE",
		Short: "Remove the resource policy of a table or a stream",
		Long: `Removes a resource policy in this region, whatever it denies. Use it when a policy has locked
everybody out. Identity policies alone decide access afterwards.

It needs sudo on a node, or the roundtable:RemoveResourcePolicy action, and is audited.`,
		Example: `  roundtable policy remove orders --yes
  roundtable policy remove orders --stream 2026-01-31T12:00:00.000 --yes`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, resource := "/policies/"+url.PathEscape(args[0]), "table "+args[0]
			if stream != "" {
				path, resource = path+"/stream/"+url.PathEscape(stream), "stream "+stream+" of "+resource
			} else if cmd.Flags().Changed("stream") {
				return errors.New("--stream needs the label of a stream")
			}
			if !yes {
				return fmt.Errorf("this removes the resource policy of %s, including every Deny in it: add --yes to confirm", resource)
			}
			if err := change(cmd.Context(), endpoint, path+"/remove"); err != nil {
				return err
			}
			return printOutcome(cmd, object{"table": args[0], "stream": stream, "removed": true}, "removed the resource policy of %s", resource)
		},
	}
	endpointFlag(remove, &endpoint)
	jsonFlag(remove)
	remove.Flags().StringVar(&stream, "stream", "", "the label of a stream (the end of its ARN); its table may have been deleted")
	remove.Flags().BoolVar(&yes, "yes", false, "confirm the removal")
	cmd := &cobra.Command{
		Use:   "policy",
		Short: "Recover from a policy lockout, and list inherited tags",
		Long:  "Removes resource policies and lists inherited tags. Resource policies cannot deny these commands.",
	}
	cmd.AddCommand(remove, inheritedTagsCommand())
	return cmd
}
