package trigger

import (
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/destination/trigger/function"
)

// Config says where triggers invoke functions. The zero value has no functions.
type Config function.Config

func (c *Config) flags() destination.Flags {
	return destination.Flags{
		Add: func(f *pflag.FlagSet) {
			f.StringVar(&c.Endpoint, "lambda-endpoint", "", "URL of the Lambda API through which triggers invoke functions that have no --function")
			f.StringVar(&c.Region, "lambda-region", "", "region to sign for at --lambda-endpoint (default: from its host name or the AWS configuration, or us-east-1)")
			f.StringArrayVar(&c.URLs, "function", nil, "function that triggers invoke with a POST, as name=URL (repeatable)")
			f.StringArrayVar(&c.HeaderFiles, "function-headers", nil, "file of \"Name: value\" lines to send to a --function, as name=path (repeatable)")
			f.DurationVar(&c.Timeout, "function-timeout", function.DefaultTimeout, "how long to wait for a function's response before invoking it again")
		},
		Heading:     "Triggers",
		Help:        "function function-headers function-timeout lambda-endpoint lambda-region",
		Reported:    "function-headers lambda-endpoint lambda-region",
		SecretFiles: func() map[string]string { return destination.NamedFiles("function-headers", c.HeaderFiles) },
	}
}
