package main

import (
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

// destinationKind builds the commands for one kind of destination, which nodes describe with a T. Its
// routes are GET collection, GET collection/NAME and POST collection/NAME/ACTION.
type destinationKind[T any] struct {
	collection string
	// A name that has only the characters of reserved cannot be a segment of a path. invalidName formats that error.
	reserved, invalidName string
	omitEndpoint          bool
	showList              func(io.Writer, []T) error
	show                  func(io.Writer, T) error
}

// destinationChange is a command that changes a destination, and prints one line about the result.
type destinationChange[T any] struct {
	// action is the last segment of the route. Without it, the command takes no name, and posts to the collection.
	action string
	// request, if set, checks the flags and returns the parameters.
	request func() (query url.Values, body any, err error)
	outcome func(d *T) (string, error)
}

func (k destinationKind[T]) checkName(cmd *cobra.Command, args []string) error {
	if len(args) == 1 && strings.Trim(args[0], k.reserved) == "" {
		return fmt.Errorf(k.invalidName, args[0])
	}
	return cobra.ExactArgs(1)(cmd, args)
}

// list makes cmd list the destinations, except those that omit reports, if it is set.
func (k destinationKind[T]) list(cmd *cobra.Command, omit func(T) bool) *cobra.Command {
	cmd.Args = cobra.NoArgs
	return operatorCommand(cmd, func(endpoint string, _ []string) error {
		r := operations.Get[[]T](k.collection)
		r.OmitEndpoint = k.omitEndpoint
		all, err := r.Do(cmd.Context(), endpoint)
		if err != nil {
			return err
		}
		if omit != nil {
			all = slices.DeleteFunc(all, omit)
		}
		return cli.PrintResult(cmd, all, k.showList)
	})
}

func (k destinationKind[T]) describe(cmd *cobra.Command) *cobra.Command {
	cmd.Args = k.checkName
	return requestCommand(cmd, k.show, func(args []string) operations.Request[T] {
		r := operations.Get[T](k.collection+"/%s", args[0])
		r.OmitEndpoint = k.omitEndpoint
		return r
	})
}

func (k destinationKind[T]) change(cmd *cobra.Command, c destinationChange[T]) *cobra.Command {
	route := k.collection
	if cmd.Args = cobra.NoArgs; c.action != "" {
		cmd.Args, route = k.checkName, route+"/%s/"+c.action
	}
	return operatorCommand(cmd, func(endpoint string, args []string) (err error) {
		r := operations.Post[T](route, args...)
		r.OmitEndpoint = k.omitEndpoint
		var query url.Values
		if c.request != nil {
			if query, r.Body, err = c.request(); err != nil {
				return err
			}
		}
		d, err := r.WithQuery(query).Do(cmd.Context(), endpoint)
		if err != nil {
			return err
		}
		line, err := c.outcome(&d)
		if err != nil {
			return err
		}
		return cli.PrintOutcome(cmd, d, "%s", line)
	})
}
