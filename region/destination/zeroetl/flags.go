package zeroetl

import (
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/region/destination"
)

func (c *Config) flags() destination.Flags {
	return destination.Flags{
		Add: func(f *pflag.FlagSet) {
			f.StringArrayVar(&c.URLs, "warehouse", nil, "database that integrations may write to: NAME=postgres://USER@HOST/DATABASE or NAME=redshift://...; repeat it for several")
			f.StringArrayVar(&c.PasswordFiles, "warehouse-password-file", nil, "NAME=PATH of a file with a warehouse's password (default: PGPASSWORD or ~/.pgpass)")
		},
		Help:        "warehouse warehouse-password-file",
		Reported:    "warehouse-password-file",
		SecretFiles: func() map[string]string { return destination.NamedFiles("warehouse-password-file", c.PasswordFiles) },
	}
}
