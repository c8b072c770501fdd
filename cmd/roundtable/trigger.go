package main

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"strings"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/region/destination/trigger"
)

func triggerCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "trigger",
		Short: "Invoke functions with the changes of tables",
		Long: `Manages triggers, which invoke a function with the records of a table's stream. They are the
event source mappings of the Lambda API. Nodes find functions with --function or --lambda-endpoint.`,
	}
	cmd.AddCommand(createTriggerCommand(), listTriggersCommand(), describeTriggerCommand(), updateTriggerCommand(), deleteTriggerCommand())
	return cmd
}

var triggers = destinationKind[trigger.Description]{
	collection: "/triggers", reserved: "./", invalidName: `invalid trigger ID %q: "roundtable trigger list" shows the IDs`,
	showList: showTriggers, show: showTrigger,
}

func triggerOutcome(verb string) func(*trigger.Description) (string, error) {
	return func(d *trigger.Description) (string, error) {
		d.Configuration = cmp.Or(d.Configuration, new(trigger.Configuration)) // the response may have none of its fields
		return fmt.Sprintf("%s trigger %s from table %s to function %s.", verb, d.UUID, d.Table, functionName(*d)), nil
	}
}

func createTriggerCommand() *cobra.Command {
	var request trigger.OperatorCreate
	cmd := &cobra.Command{
		Use:   "create --table TABLE --function FUNCTION",
		Short: "Create a trigger",
		Long: `Invokes a function with the changes of a table, at least once and in order per item. The table
must have a stream. By default, a failed batch is retried until it succeeds.`,
		Example: `  roundtable trigger create --table orders --function notify
  roundtable trigger create --table orders --function notify --filter '{"eventName":["INSERT"]}'`,
	}
	settings := triggerFlags(cmd, true)
	cmd.Flags().StringVar(&request.Table, "table", "", "table whose stream the trigger reads")
	cmd.Flags().StringVar(&request.StartingPosition, "starting-position", "LATEST", "LATEST for new changes only, or TRIM_HORIZON for all that the stream holds")
	return triggers.change(cmd, destinationChange[trigger.Description]{
		request: func() (url.Values, any, error) {
			var err error
			if request.Parameters, err = settings(); err != nil {
				return nil, nil, err
			}
			if request.Table == "" || request.FunctionName == nil {
				return nil, nil, errors.New("--table and --function are required")
			}
			request.StartingPosition = strings.ToUpper(strings.ReplaceAll(request.StartingPosition, "-", "_"))
			return nil, request, nil
		},
		outcome: triggerOutcome("Created"),
	})
}

func listTriggersCommand() *cobra.Command {
	var table string
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the region's triggers",
		Long:    `Lists the region's triggers with their state and the result of their last invocation.`,
		Example: `  roundtable trigger list --table orders`,
	}
	cmd.Flags().StringVar(&table, "table", "", "only the triggers of this table")
	return triggers.list(cmd, func(d trigger.Description) bool { return table != "" && d.Table != table })
}

func describeTriggerCommand() *cobra.Command {
	return triggers.describe(&cobra.Command{
		Use:   "describe ID",
		Short: "Show a trigger's settings, lag, backlog and last error",
		Long: `Shows a trigger's settings and its progress over all shards. The lag is the age of the oldest
record that the function has not handled.`,
		Example: `  roundtable trigger describe ID`,
	})
}

func updateTriggerCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "update ID",
		Short: "Change, pause or resume a trigger",
		Long:  `Changes the settings that are given. The trigger keeps its position in the stream.`,
		Example: `  roundtable trigger update ID --enabled=false
  roundtable trigger update ID --max-retries 5 --bisect-on-error --on-failure failed-batches`,
	}
	settings := triggerFlags(cmd, false)
	return triggers.change(cmd, destinationChange[trigger.Description]{
		action: "update",
		request: func() (url.Values, any, error) {
			s, err := settings()
			if err == nil && reflect.ValueOf(s).IsZero() {
				err = errors.New("nothing to update: give at least one setting")
			}
			return nil, s, err
		},
		outcome: triggerOutcome("Updated"),
	})
}

func deleteTriggerCommand() *cobra.Command {
	return triggers.change(&cobra.Command{
		Use:     "delete ID",
		Short:   "Delete a trigger",
		Long:    `Deletes a trigger. Its backlog is not delivered, and records older than 24 hours that only it retained are deleted.`,
		Example: `  roundtable trigger delete ID`,
	}, destinationChange[trigger.Description]{action: "delete", outcome: triggerOutcome("Deleted")})
}
