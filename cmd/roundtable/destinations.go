package main

import (
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/process"
)

// destinationDrivers are the drivers of all kinds of destination, for uses that need no settings.
var destinationDrivers = new(process.Destinations).Drivers()

// destinationFlags adds the flags of the systems that receive the changes of tables.
func destinationFlags(f *pflag.FlagSet, drivers []destination.Driver) {
	for _, d := range drivers {
		d.Flags.Add(f)
	}
}

// destinationFlagGroups returns the headings of those flags in serve --help.
func destinationFlagGroups(drivers []destination.Driver) (groups []flagGroup) {
	shared := flagGroup{title: "Kinesis, Kafka and zero-ETL"}
	for _, d := range drivers {
		if d.Flags.Heading == "" {
			shared.flags += " " + d.Flags.Help
		} else {
			groups = append(groups, flagGroup{d.Flags.Heading, d.Flags.Help})
		}
	}
	return append(groups, shared)
}
