package main

import (
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/region/process"
)

// destinationFlags adds the flags of the systems that receive the changes of tables.
func destinationFlags(f *pflag.FlagSet, d *process.Destinations) {
	warehouseFlags(f, &d.Warehouses)
	functionFlags(f, &d.Functions)
	kinesisFlags(f, &d.Kinesis)
	kafkaFlags(f, &d.Kafka)
}
