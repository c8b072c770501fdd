package kafka

import (
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/region/destination"
)

func (c *Config) flags() destination.Flags {
	return destination.Flags{
		Add: func(f *pflag.FlagSet) {
			f.StringArrayVar(&c.URLs, "kafka-cluster", nil, "Kafka cluster that destinations may send to: NAME=kafka://HOST:PORT or NAME=kafka+tls://[USER@]HOST:PORT, with the parameters broker, sasl, ca, cert and key; repeat it for several")
			f.StringArrayVar(&c.PasswordFiles, "kafka-password-file", nil, "NAME=PATH of a file with the SASL password for a Kafka cluster")
		},
		Help:        "kafka-cluster kafka-password-file",
		Reported:    "kafka-password-file",
		SecretFiles: c.SecretFiles,
	}
}
