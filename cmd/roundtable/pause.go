package main

import (
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/admin"
)

// setPause pauses or resumes replication, and prints what that did. A pause in the other region is
// no error, because scripts resume both sides in either order.
func setPause(cmd *cobra.Command, endpoint, table, region, verb string) error {
	request := operations.Post[admin.PauseOutcome](replicationRoute, table, region, verb)
	outcome, err := request.WithQuery(url.Values{"report": {"true"}}).Do(cmd.Context(), endpoint)
	if err != nil {
		return err
	}
	result := struct {
		Action string `json:"action"`
		Region string `json:"region"`
		Table  string `json:"table"`
		admin.PauseOutcome
	}{verb, region, table, outcome}
	return cli.PrintOutcome(cmd, result, "%s", describePause(outcome, table, region, verb))
}

func describePause(o admin.PauseOutcome, table, region, verb string) string {
	text := fmt.Sprintf("replication of %s with %s ", table, region)
	switch {
	case o == admin.PauseOutcome{}:
		return text + "is " + verb + "d"
	case verb == "pause":
		return text + "is paused already; nothing changed"
	case o.Unchanged:
		text += "was not paused in this region; nothing changed"
	default:
		text += "is no longer paused in this region"
	}
	if o.Refusal != "" {
		text += fmt.Sprintf("\nWarning: replication is still stopped: %s\nTo end a pause of %[2]s, run roundtable replication resume against a node of %[2]s.", o.Refusal, region)
	} else if o.Unconfirmed != "" {
		text += fmt.Sprintf("\nWarning: it is unknown whether %s has paused it: %s", region, o.Unconfirmed)
	}
	return text
}
