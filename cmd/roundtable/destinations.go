package main

import (
	"slices"

	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/process"
)

// destinationDrivers are the drivers of all kinds of destination, for uses that need no settings.
var destinationDrivers = new(process.Destinations).Drivers()

// flagsInOrder returns the flags of each driver, in the order of the help and the reference.
func flagsInOrder(drivers []destination.Driver) (all []destination.Flags) {
	for _, d := range drivers {
		if d.Flags.First {
			all = slices.Insert(all, 0, d.Flags)
		} else {
			all = append(all, d.Flags)
		}
	}
	return all
}

// destinationFlags adds the flags of the systems that receive the changes of tables.
func destinationFlags(f *pflag.FlagSet, drivers []destination.Driver) {
	for _, flags := range flagsInOrder(drivers) {
		flags.Add(f)
	}
}

// destinationFlagGroups returns the headings of those flags in serve --help.
func destinationFlagGroups(drivers []destination.Driver) (groups []flagGroup) {
	shared := flagGroup{title: "Zero-ETL, Kinesis and Kafka"}
	for _, flags := range flagsInOrder(drivers) {
		if flags.Heading == "" {
			shared.flags += " " + flags.Help
		} else {
			groups = append(groups, flagGroup{flags.Heading, flags.Help})
		}
	}
	return append(groups, shared)
}
