package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/destination/kafka"
	"github.com/roundtabledb/roundtable/region/service"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

// queueConfig is a small kind of destination.
type queueConfig struct{ name string }

func (c *queueConfig) Driver() destination.Driver {
	rows := func() []regionstatus.Destination { return []regionstatus.Destination{{Kind: "queue", Name: c.name}} }
	return destination.Driver{
		Name:    "queue",
		Feature: func(*service.Env) (service.Service, error) { return service.Service{Destinations: rows}, nil },
		Flags: destination.Flags{
			Add:     func(f *pflag.FlagSet) { f.StringVar(&c.name, "queue", "", "name of the queue") },
			Heading: "Queues", Help: "queue",
		},
		State: func(d regionstatus.Destination) string { return "sending to " + d.Name },
	}
}

func TestOneFieldRegistersADestination(t *testing.T) {
	var configs struct { // in place of process.Destinations
		Kafka kafka.Config
		Queue queueConfig
	}
	cmd := &cobra.Command{Use: "serve", Run: func(*cobra.Command, []string) {}}
	destinationFlags(cmd.Flags(), destination.Drivers(&configs))
	groupFlags(cmd, destinationFlagGroups(destination.Drivers(&configs)))
	if help := helpOf(t, cmd); !strings.Contains(help, "\nQueues:\n      --queue string   name of the queue\n") {
		t.Errorf("the help lacks the flag under its heading:\n%s", help)
	}

	must.Succeed(t, cmd.Flags().Parse([]string{"--queue", "orders"}))
	drivers := destination.Drivers(&configs)
	s, err := drivers[1].Feature(nil)
	must.Succeed(t, err)
	if state := destination.State(s.Destinations()[0], drivers); state != "sending to orders" {
		t.Errorf("the state of the feature's row is %q", state)
	}
}
