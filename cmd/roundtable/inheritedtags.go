package main

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/multiregion"
)

func inheritedTagsCommand() *cobra.Command {
	return requestCommand(&cobra.Command{
		Use:   "inherited-tags TABLE",
		Short: "List the tags that a replica has inherited",
		Long: `Lists the tags that this region's replica and its streams have inherited from the table to which the
replica was added. They restrict access like the replica's own tags, but never grant it.
TagResource or UntagResource with the same key removes an inherited tag.

It needs sudo on a node, or the roundtable:ListInheritedTags action.`,
		Example: `  roundtable policy inherited-tags orders`,
		Args:    cobra.ExactArgs(1),
	}, showInheritedTags, func(args []string) operations.Request[multiregion.InheritedTagList] {
		return operations.Get[multiregion.InheritedTagList]("/policies/%s/inherited-tags", args[0])
	})
}

func showInheritedTags(out io.Writer, list multiregion.InheritedTagList) error {
	return cli.PrintList(out, list.Tags, "no inherited tags", "RESOURCE\tKEY\tVALUE", func(t multiregion.InheritedTag) []any {
		return []any{t.Resource, t.Key, t.Value}
	})
}
