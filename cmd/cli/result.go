// Package cli is the output layer of the command line. It prints a command's result as text or, with
// --json, as JSON, and keeps users' text from acting on the terminal or breaking a table.
package cli

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"
)

// Object is a JSON result that has no type of its own.
type Object = map[string]any

// JSONFlag adds --json, with which standard output has nothing but JSON.
func JSONFlag(cmd *cobra.Command) {
	cmd.Flags().Bool("json", false, "print the result as JSON, and everything else to standard error")
}

// WantsJSON reports whether --json is set.
func WantsJSON(cmd *cobra.Command) bool {
	wanted, _ := cmd.Flags().GetBool("json") // false without the flag
	return wanted
}

// PrintResult prints result as JSON, or as text with show.
func PrintResult[T any](cmd *cobra.Command, result T, show func(io.Writer, T) error) error {
	if WantsJSON(cmd) {
		return PrintJSON(cmd.OutOrStdout(), result)
	}
	return show(cmd.OutOrStdout(), result)
}

// PrintOutcome is PrintResult for a result whose text is one line.
func PrintOutcome(cmd *cobra.Command, result any, format string, args ...any) error {
	return PrintResult(cmd, result, func(out io.Writer, _ any) error {
		_, err := fmt.Fprintf(out, format+"\n", args...)
		return err
	})
}

// Narrate runs work that prints text as it goes. With --json, that text goes to standard error, and
// the result is printed unless it is nil. A failed check has both a result and an error.
func Narrate(cmd *cobra.Command, work func(text io.Writer) (result any, err error)) error {
	if !WantsJSON(cmd) {
		_, err := work(cmd.OutOrStdout())
		return err
	}
	result, err := work(cmd.ErrOrStderr())
	if result != nil {
		if failed := PrintJSON(cmd.OutOrStdout(), result); err == nil {
			return failed
		}
	}
	return err
}

// PrintJSON prints v as an indented document.
func PrintJSON(out io.Writer, v any) error {
	enc := json.NewEncoder(out)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// PrintJSONLines prints each value on one line: as the only member of an object, unless member is empty.
func PrintJSONLines[T any](out io.Writer, member string, values ...T) error {
	lines := json.NewEncoder(out)
	for _, v := range values {
		var line any = v
		if member != "" {
			line = Object{member: v}
		}
		if err := lines.Encode(line); err != nil {
			return err
		}
	}
	return nil
}
