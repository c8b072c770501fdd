// Command roundtable runs Roundtable: a node of a region, a whole deployment to
// try things on, or a look at one that runs.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

func main() {
	// Before anything else: a node that is told to read its credentials again while
	// it starts must not end of it.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := execute(ctx, root(hangups), os.Args); err != nil {
		if !errors.Is(err, errReported) {
			fmt.Fprintln(os.Stderr, "roundtable:", printable.Message(err.Error()))
		}
		os.Exit(exitStatus(err))
	}
}

// execute carries out what was typed.
func execute(ctx context.Context, cmd *cobra.Command, typed []string) error {
	args, err := asTyped(typed)
	if err != nil {
		return err
	}
	cmd.SetArgs(completeBenchJSON(args))
	// Commands print items, names and servers' messages, none of which may act on a terminal.
	cmd.SetOut(printable.NewWriter(cmd.OutOrStdout()))
	cmd.SetErr(printable.NewWriter(cmd.ErrOrStderr()))
	refuseUnknownSubcommands(cmd)
	return cmd.ExecuteContext(ctx)
}

// refuseUnknownSubcommands covers the commands that only group others. Cobra answers any argument
// of theirs with the help text and status 0.
func refuseUnknownSubcommands(root *cobra.Command) {
	root.InitDefaultCompletionCmd()
	for groups := slices.Clone(root.Commands()); len(groups) > 0; groups = groups[1:] {
		group := groups[0]
		groups = append(groups, group.Commands()...)
		if !group.Runnable() {
			group.Args = cobra.NoArgs
			group.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
		}
	}
}

// errReported is an error that the user has been told of already.
var errReported = errors.New("reported")

// root is the command with all its verbs. Hangups come to the one that serves, and
// end the others.
func root(hangups chan os.Signal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "roundtable",
		Short: "A multi-region, DynamoDB-compatible database",
		Long: `Roundtable is a self-hosted, DynamoDB-compatible database. Every region accepts reads
and writes. By default, global tables replicate asynchronously and the last writer
wins. To connect, point any AWS SDK or the AWS CLI at a node's endpoint.`,
		Example: `  roundtable dev                       run a development node on 127.0.0.1:8000
  roundtable demo                      run three regions in one process, with a tour
  roundtable lab cart                  replay a write conflict between two regions
  roundtable chaos                     inject faults and check for lost writes
  roundtable init --help               generate the files of a secure deployment
  roundtable serve --config node.yaml  run a production node
  roundtable status                    show the status of a region`,
		Version:       version(),
		SilenceErrors: true,
		SilenceUsage:  true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Name() == serveName {
				return nil
			}
			signal.Stop(hangups)
			select {
			case <-hangups:
				return errors.New("hangup")
			default:
				return nil
			}
		},
	}
	addGroup(cmd, "Run a node", devCommand(), initCommand(), serveCommand(hangups), certCommand())
	addGroup(cmd, "Monitor", statusCommand(), healthCommand(), topCommand(), adviseCommand(), jobsCommand(), conflictsCommand(), bugReportCommand())
	addGroup(cmd, "Manage nodes and regions", nodeCommand(), regionCommand(), replicationCommand(), upgradeCommand(), backgroundCommand())
	addGroup(cmd, "Manage teams", accountCommand(), iamCommand(), usageCommand())
	addGroup(cmd, "Manage tables", tableCommand(), indexCommand(), triggerCommand(), integrationCommand(), kafkaCommand(), policyCommand(), purgeCommand())
	addGroup(cmd, "Back up and recover", backupCommand(), verifyCommand(), recoverCommand(), detachCommand())
	addGroup(cmd, "Migrate data", importCommand(), exportCommand(), copyCommand(), compareCommand(), cutoverCommand())
	addGroup(cmd, "Explore and test", demoCommand(), tourCommand(), labCommand(), chaosCommand(), benchCommand())
	addGroup(cmd, "Other", versionCommand(), manCommand())
	cmd.SetHelpCommandGroupID("Other")
	cmd.SetCompletionCommandGroupID("Other")
	acceptDays(cmd)
	return cmd
}

// addGroup adds commands under a heading of --help.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
	}
	root.AddCommand(commands...)
}
