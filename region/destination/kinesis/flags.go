package kinesis

import (
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/region/destination"
)

func (c *Config) flags() destination.Flags {
	return destination.Flags{
		Add: func(f *pflag.FlagSet) {
			f.StringVar(&c.Endpoint, "kinesis-endpoint", "", "URL of the Kinesis service that streaming destinations send to (default: none, and they cannot be enabled)")
			f.StringVar(&c.Region, "kinesis-region", "", "AWS region for which Kinesis requests are signed (default: this region's name)")
			f.StringSliceVar(&c.Streams, "kinesis-streams", nil, "names of the Kinesis streams that tables may send to, with * as a wildcard (default: all)")
			f.BoolVar(&c.InstanceRole, "kinesis-instance-role", false, "ask the EC2 instance metadata service for Kinesis credentials if there are no others")
			f.BoolVar(&c.Unordered, "kinesis-unordered", false, "let Kinesis destinations that are enabled from now on deliver an item's changes in any order, as DynamoDB does, which is faster for hot items")
		},
		Help:     "kinesis-endpoint kinesis-region kinesis-streams kinesis-instance-role kinesis-unordered",
		Reported: "kinesis-endpoint kinesis-region kinesis-streams",
	}
}
