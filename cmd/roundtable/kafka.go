package main

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/region/destination/kafka"
)

func kafkaCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "kafka",
		Short: "Send the changes of a table to a Kafka topic",
		Long: `A Kafka destination sends every change of a table to a topic, at least once and in order for
each item. The nodes need --kafka-cluster.`,
		Example: `  roundtable kafka create orders --table Orders --to events --topic orders
  roundtable kafka describe orders`,
	}
	cmd.AddCommand(createKafkaCommand(), listKafkaCommand(), describeKafkaCommand(), skipKafkaCommand(), deleteKafkaCommand())
	return cmd
}

var kafkaDestinations = destinationKind[kafka.Description]{
	collection: "/kafka", reserved: ".", invalidName: "%q is not the name of a Kafka destination", omitEndpoint: true,
	showList: showKafkaDestinations, show: showKafkaDestination,
}

func createKafkaCommand() *cobra.Command {
	var table, cluster, topic string
	var existing bool
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Start sending a table's changes to a topic",
		Long: `Checks that the node can log in and finds the topic, and creates the destination.
Every change after the command has returned is sent.`,
		Example: `  roundtable kafka create orders --table Orders --to events --topic orders
  roundtable kafka create orders --table Orders --to events --topic orders --existing-items`,
	}
	f := cmd.Flags()
	f.StringVar(&table, "table", "", "source table")
	// Not --kafka-cluster, which would take the nodes' URLs from the environment.
	f.StringVar(&cluster, "to", "", "name of a Kafka cluster that is configured on the nodes")
	f.StringVar(&topic, "topic", "", "existing topic that receives the records")
	f.BoolVar(&existing, "existing-items", false, "also send the items that the table already has")
	return kafkaDestinations.change(cmd, destinationChange[kafka.Description]{
		action: "create",
		request: func() (url.Values, any, error) {
			// A URL may have a password, which must not reach the audit log.
			if table == "" || topic == "" || cluster == "" || strings.ContainsAny(cluster, ":@=") {
				return nil, nil, errors.New("set --table, --topic, and --to to the name of a cluster in the nodes' --kafka-cluster")
			}
			return url.Values{"source": {table}, "to": {cluster}, "topic": {topic}, "existing-items": {strconv.FormatBool(existing)}}, nil, nil
		},
		outcome: func(d *kafka.Description) (string, error) {
			what := "changes"
			if existing {
				what = "items and changes"
			}
			return fmt.Sprintf("Created Kafka destination %s. Sending the %s of table %s to topic %s.", d.Name, what, d.Table, d.Topic), nil
		},
	})
}

func listKafkaCommand() *cobra.Command {
	return kafkaDestinations.list(&cobra.Command{
		Use:     "list",
		Short:   "List the region's Kafka destinations",
		Long:    `Lists the region's Kafka destinations with their topics and states. roundtable status shows their lag.`,
		Example: `  roundtable kafka list`,
	}, nil)
}

func describeKafkaCommand() *cobra.Command {
	return kafkaDestinations.describe(&cobra.Command{
		Use:     "describe NAME",
		Short:   "Show a Kafka destination's state, backlog and latest gap",
		Long:    `Shows a Kafka destination's topic, state, backlog and latest gap. roundtable status shows whether it is failing.`,
		Example: `  roundtable kafka describe orders`,
	})
}

func skipKafkaCommand() *cobra.Command {
	var record string
	var all bool
	cmd := &cobra.Command{
		Use:   "skip NAME",
		Short: "Leave out records that are too large for the topic",
		Long: `A destination stops at a record that is too large for its topic, and roundtable status names the
record. This command lets it go on without the record, so the topic then differs from the table.
To lose nothing, raise the topic's max.message.bytes instead.`,
		Example: `  roundtable kafka skip orders --record 0b9f6c1e-5d0a-5c57-9a53-3f0d1c2b7e44
  roundtable kafka skip orders --all`,
	}
	cmd.Flags().StringVar(&record, "record", "", "ID of the record, from roundtable status")
	cmd.Flags().BoolVar(&all, "all", false, "leave out every oversized record that has been written so far")
	return kafkaDestinations.change(cmd, destinationChange[kafka.Description]{
		action: "skip",
		request: func() (url.Values, any, error) {
			if all == (record != "") {
				return nil, nil, errors.New("set either --record or --all")
			}
			return url.Values{"record": {record}, "all": {strconv.FormatBool(all)}}, nil, nil
		},
		outcome: func(d *kafka.Description) (string, error) {
			what := "record " + record + " if it is too large"
			if all {
				what = "the oversized records that have been written so far"
			}
			return fmt.Sprintf("Kafka destination %s will leave out %s. Check with roundtable status that it resumes.", d.Name, what), nil
		},
	})
}

func deleteKafkaCommand() *cobra.Command {
	var discard bool
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Stop sending to a topic",
		Long: `Sends the destination's backlog, and deletes the destination. The topic and its records are kept.
If that takes over 50 seconds, the command fails and the destination keeps sending: run it again.`,
		Example: `  roundtable kafka delete orders
  roundtable kafka delete orders --discard-backlog`,
	}
	cmd.Flags().BoolVar(&discard, "discard-backlog", false, "delete it at once, and give up the changes that it has not sent")
	return kafkaDestinations.change(cmd, destinationChange[kafka.Description]{
		action: "delete",
		request: func() (url.Values, any, error) {
			return url.Values{"discard-backlog": {strconv.FormatBool(discard)}}, nil, nil
		},
		outcome: func(d *kafka.Description) (string, error) {
			line := "Deleted Kafka destination " + d.Name + "."
			if d.Backlog != nil && d.Backlog.Bytes > 0 {
				line += fmt.Sprintf(" Discarded a backlog of %d bytes.", d.Backlog.Bytes)
			}
			if d.Loading {
				line += " Not all existing items may have been sent."
			}
			if d.Gap != "" {
				line += " " + d.Gap + "."
			}
			return line, nil
		},
	})
}

func kafkaState(d kafka.Description) string {
	switch {
	case d.Failure != "":
		return d.State + ": " + d.Failure
	case d.Loading && d.Backlog != nil:
		return fmt.Sprintf("%s, sending existing items: %d%%", d.State, int(100*d.Backlog.Progress))
	case d.Loading && d.State == "ACTIVE":
		return d.State + ", sending existing items"
	}
	return d.State
}

func showKafkaDestinations(out io.Writer, all []kafka.Description) error {
	return cli.PrintList(out, all, "No Kafka destinations.", "NAME\tTABLE\tCLUSTER\tTOPIC\tSTATE", func(d kafka.Description) []any {
		return []any{d.Name, d.Table, d.Cluster, d.Topic, kafkaState(d)}
	})
}

func showKafkaDestination(out io.Writer, d kafka.Description) error {
	var backlog string
	if d.Backlog != nil {
		backlog = fmt.Sprintf("%d bytes", d.Backlog.Bytes)
	} else if d.State == "ACTIVE" {
		backlog = "unknown: a partition did not answer"
	}
	return cli.PrintFields(out, [][2]string{
		{"Name", d.Name}, {"Table", d.Table}, {"Cluster", d.Cluster}, {"Topic", d.Topic}, {"State", kafkaState(d)}, {"Backlog", backlog}, {"Latest gap", d.Gap},
	})
}
