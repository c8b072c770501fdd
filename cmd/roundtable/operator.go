package main

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

// operatorCommand makes cmd a client of the operations port, with the connection flags and --json. It calls
// run with the endpoint of the node that it has chosen.
func operatorCommand(cmd *cobra.Command, run func(endpoint string, args []string) error) *cobra.Command {
	var endpoint string
	cmd.RunE = func(_ *cobra.Command, args []string) error { return run(endpoint, args) }
	endpointFlag(cmd, &endpoint)
	cli.JSONFlag(cmd)
	return cmd
}

// requestCommand is an operatorCommand that sends one request, and prints the response.
func requestCommand[T any](cmd *cobra.Command, show func(io.Writer, T) error, request func(args []string) operations.Request[T]) *cobra.Command {
	return operatorCommand(cmd, func(endpoint string, args []string) error {
		response, err := request(args).Do(cmd.Context(), endpoint)
		if err != nil {
			return err
		}
		return cli.PrintResult(cmd, response, show)
	})
}

// narratedCommand is an operatorCommand that prints text as it goes. See cli.Narrate.
func narratedCommand(cmd *cobra.Command, run func(endpoint string, args []string, text io.Writer) (result any, err error)) *cobra.Command {
	return operatorCommand(cmd, func(endpoint string, args []string) error {
		return cli.Narrate(cmd, func(text io.Writer) (any, error) { return run(endpoint, args, text) })
	})
}
