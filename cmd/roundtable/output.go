package main

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"
)

// object is a JSON result that has no type of its own.
type object = map[string]any

// jsonFlag adds --json, with which standard output has nothing but JSON.
func jsonFlag(cmd *cobra.Command) {
	cmd.Flags().Bool("json", false, "print the result as JSON, and everything else to standard error")
}

func wantsJSON(cmd *cobra.Command) bool {
	wanted, _ := cmd.Flags().GetBool("json") // false without the flag
	return wanted
}

// printResult prints result as JSON, or as text with show.
func printResult[T any](cmd *cobra.Command, result T, show func(io.Writer, T) error) error {
	if wantsJSON(cmd) {
		return printIndented(cmd.OutOrStdout(), result)
	}
	return show(cmd.OutOrStdout(), result)
}

// printOutcome is printResult for a result whose text is one line.
func printOutcome(cmd *cobra.Command, result any, format string, args ...any) error {
	return printResult(cmd, result, func(out io.Writer, _ any) error {
		_, err := fmt.Fprintf(out, format+"\n", args...)
		return err
	})
}

// narrate runs work that prints text as it goes. With --json, that text goes to standard error, and
// the result is printed unless it is nil. A failed check has both a result and an error.
func narrate(cmd *cobra.Command, work func(text io.Writer) (result any, err error)) error {
	if !wantsJSON(cmd) {
		_, err := work(cmd.OutOrStdout())
		return err
	}
	result, err := work(cmd.ErrOrStderr())
	if result != nil {
		if failed := printIndented(cmd.OutOrStdout(), result); err == nil {
			return failed
		}
	}
	return err
}

func printIndented(out io.Writer, v any) error {
	enc := json.NewEncoder(out)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}
