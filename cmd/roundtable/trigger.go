package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/operations"
	"github.com/roundtabledb/roundtable/region/lambda"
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

// triggerClient holds the flags of every trigger command.
type triggerClient struct{ endpoint string }

func (c *triggerClient) flags(cmd *cobra.Command) {
	endpointFlag(cmd, &c.endpoint)
	jsonFlag(cmd)
}

// post sends a change and reports the resulting trigger.
func (c *triggerClient) post(cmd *cobra.Command, path string, request any, verb string) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), time.Minute)
	defer cancel()
	d := lambda.Description{Configuration: new(lambda.Configuration)}
	if err := operations.Send(ctx, http.MethodPost, c.endpoint, path, request, &d); err != nil {
		return fmt.Errorf("%s: %w", c.endpoint, explain(err))
	}
	return printOutcome(cmd, d, "%s trigger %s from table %s to function %s.", verb, d.UUID, d.Table, functionName(d))
}

func triggerPath(id string) string { return "/triggers/" + url.PathEscape(id) }

func triggerIDArgument(cmd *cobra.Command, args []string) error {
	if len(args) == 1 && strings.Trim(args[0], "./") == "" {
		return fmt.Errorf("invalid trigger ID %q: \"roundtable trigger list\" shows the IDs", args[0])
	}
	return cobra.ExactArgs(1)(cmd, args)
}

func createTriggerCommand() *cobra.Command {
	var c triggerClient
	var request lambda.OperatorCreate
	cmd := &cobra.Command{
		Use:   "create --table TABLE --function FUNCTION",
		Short: "Create a trigger",
		Long: `Invokes a function with the changes of a table, at least once and in order per item. The table
must have a stream. By default, a failed batch is retried until it succeeds.`,
		Example: `  roundtable trigger create --table orders --function notify
  roundtable trigger create --table orders --function notify --filter '{"eventName":["INSERT"]}'`,
		Args: cobra.NoArgs,
	}
	settings := triggerFlags(cmd, true)
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if request.Settings, err = settings(); err != nil {
			return err
		}
		if request.Table == "" || request.FunctionName == nil {
			return errors.New("--table and --function are required")
		}
		request.StartingPosition = strings.ToUpper(strings.ReplaceAll(request.StartingPosition, "-", "_"))
		return c.post(cmd, "/triggers", request, "Created")
	}
	cmd.Flags().StringVar(&request.Table, "table", "", "table whose stream the trigger reads")
	cmd.Flags().StringVar(&request.StartingPosition, "starting-position", "LATEST", "LATEST for new changes only, or TRIM_HORIZON for all that the stream holds")
	c.flags(cmd)
	return cmd
}

func listTriggersCommand() *cobra.Command {
	var c triggerClient
	var table string
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the region's triggers",
		Long:    `Lists the region's triggers with their state and the result of their last invocation.`,
		Example: `  roundtable trigger list --table orders`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var list []lambda.Description
			if err := read(cmd.Context(), http.MethodGet, c.endpoint, "/triggers", &list); err != nil {
				return fmt.Errorf("%s: %w", c.endpoint, err)
			}
			list = slices.DeleteFunc(list, func(d lambda.Description) bool { return table != "" && d.Table != table })
			return printResult(cmd, list, showTriggers)
		},
	}
	cmd.Flags().StringVar(&table, "table", "", "only the triggers of this table")
	c.flags(cmd)
	return cmd
}

func describeTriggerCommand() *cobra.Command {
	var c triggerClient
	cmd := &cobra.Command{
		Use:   "describe ID",
		Short: "Show a trigger's settings, lag, backlog and last error",
		Long: `Shows a trigger's settings and its progress over all shards. The lag is the age of the oldest
record that the function has not handled.`,
		Example: `  roundtable trigger describe ID`,
		Args:    triggerIDArgument,
		RunE: func(cmd *cobra.Command, args []string) error {
			var d lambda.Description
			if err := read(cmd.Context(), http.MethodGet, c.endpoint, triggerPath(args[0]), &d); err != nil {
				return fmt.Errorf("%s: %w", c.endpoint, err)
			}
			return printResult(cmd, d, showTrigger)
		},
	}
	c.flags(cmd)
	return cmd
}

func updateTriggerCommand() *cobra.Command {
	var c triggerClient
	cmd := &cobra.Command{
		Use:   "update ID",
		Short: "Change, pause or resume a trigger",
		Long:  `Changes the settings that are given. The trigger keeps its position in the stream.`,
		Example: `  roundtable trigger update ID --enabled=false
  roundtable trigger update ID --max-retries 5 --bisect-on-error --on-failure failed-batches`,
		Args: triggerIDArgument,
	}
	settings := triggerFlags(cmd, false)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		s, err := settings()
		if err != nil {
			return err
		}
		if reflect.ValueOf(s).IsZero() {
			return errors.New("nothing to update: give at least one setting")
		}
		return c.post(cmd, triggerPath(args[0])+"/update", s, "Updated")
	}
	c.flags(cmd)
	return cmd
}

func deleteTriggerCommand() *cobra.Command {
	var c triggerClient
	cmd := &cobra.Command{
		Use:     "delete ID",
		Short:   "Delete a trigger",
		Long:    `Deletes a trigger. Its backlog is not delivered, and records older than 24 hours that only it retained are deleted.`,
		Example: `  roundtable trigger delete ID`,
		Args:    triggerIDArgument,
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.post(cmd, triggerPath(args[0])+"/delete", nil, "Deleted")
		},
	}
	c.flags(cmd)
	return cmd
}
