package main

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/region/printable"
)

type inheritedTags struct {
	Tags []struct {
		Resource string `json:"resource"`
		Key      string `json:"key"`
		Value    string `json:"value"`
	} `json:"tags"`
}

func inheritedTagsCommand() *cobra.Command {
	var endpoint string
	cmd := &cobra.Command{
		Use:   "inherited-tags TABLE",
		Short: "List the tags that a replica has inherited",
		Long: `Lists the tags that this region's replica and its streams have inherited from the table to which the
replica was added. They restrict access like the replica's own tags, but never grant it.
TagResource or UntagResource with the same key removes an inherited tag.

It needs sudo on a node, or the roundtable:ListInheritedTags action.`,
		Example: `  roundtable policy inherited-tags orders`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var list inheritedTags
			if err := read(cmd.Context(), http.MethodGet, endpoint, "/policies/"+url.PathEscape(args[0])+"/inherited-tags", &list); err != nil {
				return fmt.Errorf("%s: %w", endpoint, err)
			}
			return printResult(cmd, list, showInheritedTags)
		},
	}
	endpointFlag(cmd, &endpoint)
	jsonFlag(cmd)
	return cmd
}

func showInheritedTags(out io.Writer, list inheritedTags) error {
	if len(list.Tags) == 0 {
		_, err := fmt.Fprintln(out, "no inherited tags")
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "RESOURCE\tKEY\tVALUE")
	for _, tag := range list.Tags {
		printable.Fprintf(w, "%s\t%s\t%s\n", tag.Resource, tag.Key, tag.Value)
	}
	return w.Flush()
}
