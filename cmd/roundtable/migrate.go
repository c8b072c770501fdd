package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/internal/migrate"
	"github.com/roundtabledb/roundtable/cmd/internal/project"
	"github.com/roundtabledb/roundtable/region/transfer/format"
)

// consoleFlags adds --json to a command of package migrate, whose text is all on standard error. The
// result is one line, because it may follow the differences that compare prints. It wraps cmd.RunE.
func consoleFlags(cmd *cobra.Command, console *migrate.Console) {
	cli.JSONFlag(cmd)
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var printErr error
		if *console = migrate.NewConsole(cmd.ErrOrStderr()); cli.WantsJSON(cmd) {
			console.OnResult = func(result migrate.Result) { printErr = json.NewEncoder(cmd.OutOrStdout()).Encode(result) }
		}
		err := run(cmd, args)
		return cmp.Or(err, printErr)
	}
}

// migrationFlags adds the flags that export, import, copy and compare share. It wraps cmd.RunE.
func migrationFlags(cmd *cobra.Command, e *migrate.Endpoint, parallel *int, console *migrate.Console) {
	consoleFlags(cmd, console)
	apiFlags(cmd, e)
	cmd.Flags().IntVar(parallel, "parallel", 8, "number of concurrent requests")
	beforeRun(cmd, func() error {
		e.Console = migrate.NewConsole(cmd.ErrOrStderr())
		if *parallel < 1 || *parallel > migrate.MaxParallel {
			return fmt.Errorf("--parallel must be between 1 and %d", migrate.MaxParallel)
		}
		return nil
	})
}

const capacityValues = `: a share such as 50%, units per second, unlimited, or auto (25% of any enforced capacity)`

func readCapacityFlag(cmd *cobra.Command, e *migrate.Endpoint) {
	cmd.Flags().Var(&e.Reads, "read-capacity", "read capacity to use of each table"+capacityValues)
}

func writeCapacityFlag(cmd *cobra.Command, e *migrate.Endpoint) {
	cmd.Flags().Var(&e.Writes, "write-capacity", "write capacity to use of the table and its indexes"+capacityValues)
}

// skipPoliciesFlag has no environment variable, so that a waiver is given for one table at a time.
func skipPoliciesFlag(cmd *cobra.Command, skip *bool, usage string) {
	cmd.Flags().BoolVar(skip, "skip-policies", false, usage)
	ignoreVariable(cmd, "skip-policies")
}

func parseFileFormat(name string) (format.Format, error) {
	switch f := format.Format(strings.ToUpper(name)); f {
	case "JSON":
		return format.JSON, nil
	case "", format.JSON, format.Ion, format.CSV:
		return f, nil
	}
	return "", fmt.Errorf("unknown --format %q: use json, ion or csv", name)
}

func parseDelimiter(text string) (byte, error) {
	switch {
	case text == "":
		return 0, nil
	case text == "tab" || text == `\t`:
		return '\t', nil
	case len(text) != 1 || strings.ContainsAny(text, "\"\r\n"):
		return 0, fmt.Errorf(`invalid --delimiter %q: use one ASCII character other than a quote, or "tab"`, text)
	}
	return text[0], nil
}

func exportCommand() *cobra.Command {
	var job migrate.Export
	var endpoint migrate.Endpoint
	var formatName string
	cmd := &cobra.Command{
		Use:   "export TABLE FILE",
		Short: "Write a table's items to a local file",
		Long: `Scan a table into a file of DynamoDB JSON lines (.json) or Ion text (.ion). A further
.gz or .zst compresses it, and "-" is standard output. The file appears only once it
is complete. It is not a snapshot: writes during the scan may or may not be included.`,
		Example: "  roundtable export orders orders.json.gz",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			job.Table, job.Path, job.Stdout = args[0], args[1], cmd.OutOrStdout()
			if job.Format, err = parseFileFormat(formatName); err != nil {
				return err
			}
			if job.Path == "-" && job.Format == format.Ion && cli.WantsJSON(cmd) {
				return errors.New("--json cannot be used while Ion goes to standard output")
			}
			if job.Source, err = endpoint.Connect(cmd.Context()); err != nil {
				return err
			}
			return job.Run(cmd.Context())
		},
	}
	cmd.Flags().StringVar(&formatName, "format", "", "json or ion (default: by the file's extension)")
	cmd.Flags().BoolVar(&job.Force, "force", false, "replace an existing file")
	cmd.Flags().StringVar(&job.Schema, "schema", "", "also write the table's definition, tags and resource policies to this file, for import --schema")
	ignoreVariable(cmd, "schema") // the variable names the file that import reads
	skipPoliciesFlag(cmd, &job.SkipPolicies, "leave the resource policies out of the --schema file")
	readCapacityFlag(cmd, &endpoint)
	migrationFlags(cmd, &endpoint, &job.Parallel, &job.Console)
	return cmd
}

func readSchema(path string, parameters []string, job migrate.Import) (_ *project.Table, err error) {
	o := project.Options{Region: job.Target.SDKConfig().Region, Policies: true}
	if o.Parameters, err = project.ParseParameters(parameters); err != nil {
		return nil, err
	}
	table, warnings, err := project.ReadTable(path, job.Table, o)
	job.Console.Warn(warnings)
	return table, err
}

func importCommand() *cobra.Command {
	var job migrate.Import
	var endpoint migrate.Endpoint
	var formatName, delimiter, partitionKey, sortKey, schemaFile string
	var parameters []string
	cmd := &cobra.Command{
		Use:   "import TABLE PATH...",
		Short: "Load local files into a table",
		Long: `Load CSV, plain JSON, DynamoDB JSON, Ion text, the output of "aws dynamodb scan" or
the input of "batch-write-item", uncompressed or compressed with gzip or zstd. A path
is a file, a folder, a downloaded export, or "-" for standard input. All input is
checked first: if any is invalid, or two items have the same key, nothing changes.`,
		Example: `  roundtable import orders orders.csv --partition-key customer --sort-key number:N
  roundtable import orders orders.json.gz --schema orders.schema.json`,
		Args: cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			job.Table, job.Paths, job.Stdin = args[0], args[1:], cmd.InOrStdin()
			switch {
			case partitionKey != "":
				job.Definition, err = migrate.ParseKeys(partitionKey, sortKey)
			case sortKey != "":
				err = errors.New("--sort-key needs --partition-key")
			}
			if len(parameters) > 0 && schemaFile == "" {
				err = errors.New("--parameter needs --schema")
			}
			if err != nil {
				return err
			}
			if job.Options.Format, err = parseFileFormat(formatName); err != nil {
				return err
			}
			if job.Options.Delimiter, err = parseDelimiter(delimiter); err != nil {
				return err
			}
			if job.Target, err = endpoint.Connect(cmd.Context()); err != nil {
				return err
			}
			if schemaFile != "" {
				if job.Schema, err = readSchema(schemaFile, parameters, job); err != nil {
					return err
				}
			}
			return job.Run(cmd.Context())
		},
	}
	f := cmd.Flags()
	f.StringVar(&partitionKey, "partition-key", "", "create the table with this partition key: NAME (a string), NAME:N or NAME:B")
	f.StringVar(&sortKey, "sort-key", "", "sort key of the new table, in the same form")
	f.StringVar(&schemaFile, "schema", "", "create the table from this file of export --schema, template, model, output of describe-table or input of create-table")
	parameterFlag(f, &parameters)
	f.BoolVar(&job.Merge, "merge", false, "add to a table that has items, replacing those with the same key")
	f.BoolVar(&job.KeepLast, "keep-last", false, "allow a key to occur more than once in the input, and keep only its last item")
	ignoreVariable(cmd, "keep-last")
	f.StringVar(&formatName, "format", "", "json, ion or csv (default: detected)")
	f.StringVar(&delimiter, "delimiter", "", `CSV delimiter: one character or "tab" (default: detected)`)
	f.StringSliceVar(&job.Options.Header, "header", nil, "column names for CSV without a header row")
	skipPoliciesFlag(cmd, &job.SkipPolicies, "do not apply or require the resource policies of --schema")
	cmd.MarkFlagsMutuallyExclusive("partition-key", "schema")
	writeCapacityFlag(cmd, &endpoint)
	migrationFlags(cmd, &endpoint, &job.Parallel, &job.Console)
	return cmd
}
