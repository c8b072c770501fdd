package main

import (
	"cmp"
	"errors"

	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/cluster/certs"
	"github.com/roundtabledb/roundtable/region/process"
)

// tlsSettings are the files with certificates, and what they are for.
type tlsSettings struct {
	nodes, api certs.Files
	mixed      bool
	operators  bool
	keepers    []*certs.Keeper
}

func (s *tlsSettings) peerFlags(f *pflag.FlagSet) {
	f.StringVar(&s.nodes.Authority, "tls-ca", "", "certificate of the authority that nodes trust; see roundtable cert")
	f.StringVar(&s.nodes.Certificate, "tls-cert", "", "certificate of the region, by which other nodes know this one")
	f.StringVar(&s.nodes.Key, "tls-key", "", "its key")
	f.BoolVar(&s.mixed, "tls-mixed", false, "connect with nodes without certificates, too, while they get theirs one after the other")
}

func (s *tlsSettings) flags(f *pflag.FlagSet) {
	s.peerFlags(f)
	f.StringVar(&s.api.Certificate, "api-tls-cert", "", "certificate for clients, who then connect by https")
	f.StringVar(&s.api.Key, "api-tls-key", "", "its key")
	f.BoolVar(&s.operators, "ops-tls", false, "have operators connect by https, too, with the certificate for clients")
}

// apply reads the files.
func (s *tlsSettings) apply(c *process.Config) error {
	if n := s.nodes; n != (certs.Files{}) {
		if n.Authority == "" || n.Certificate == "" || n.Key == "" {
			return errors.New("nodes need --tls-ca, --tls-cert and --tls-key together")
		}
		keeper, err := certs.Open(n, c.Logger)
		if err != nil {
			return err
		}
		s.keepers = append(s.keepers, keeper)
		c.Node.Peers, err = certs.NewPeers(keeper, c.Node.Region, cmp.Or(c.Cluster, defaultDeployment), s.mixed)
		if err != nil {
			return err
		}
	} else if s.mixed {
		return errors.New("--tls-mixed is for nodes that have a certificate: give --tls-ca, --tls-cert and --tls-key")
	}
	if a := s.api; a != (certs.Files{}) {
		if a.Certificate == "" || a.Key == "" {
			return errors.New("clients need --api-tls-cert and --api-tls-key together")
		}
		keeper, err := certs.Open(a, c.Logger)
		if err != nil {
			return err
		}
		s.keepers = append(s.keepers, keeper)
		c.Certificate, c.OperationsTLS = keeper, s.operators
	} else if s.operators {
		return errors.New("--ops-tls takes the certificate for clients: give --api-tls-cert and --api-tls-key")
	}
	return nil
}

// refresh reloads and checks the certificates, which otherwise waits for a new connection.
func (s *tlsSettings) refresh() {
	for _, k := range s.keepers {
		k.Refresh()
	}
}
