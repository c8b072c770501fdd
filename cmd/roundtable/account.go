package main

import (
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// accountSettings are text, because an account ID may have leading zeros.
type accountSettings struct {
	id      string
	aliases []string
}

func (s *accountSettings) flags(f *pflag.FlagSet) {
	f.StringVar(&s.id, "account-id", cluster.DefaultAccount, "account ID in ARNs, the same in all regions; it cannot change once the data directory is in use")
	f.StringSliceVar(&s.aliases, "account-id-aliases", nil, "other account IDs that policies and requests may use for the same account")
}

func (s *accountSettings) check() error {
	return policy.Account{ID: s.id, Aliases: splitList(s.aliases...)}.Validate()
}
