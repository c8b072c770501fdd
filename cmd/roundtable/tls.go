package main

import (
	"cmp"
	"errors"
	"log/slog"

	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/region/process"
)

// tlsSettings holds the certificate files, and the settings for their use.
type tlsSettings struct {
	nodes, api certs.Files
	mixed      bool
	operators  bool
	keepers    []*certs.Reloader
	// operatorsByDefault means that no setting has asked for operators.
	operatorsByDefault bool
}

func (s *tlsSettings) peerFlags(f *pflag.FlagSet) {
	f.StringVar(&s.nodes.CA, "tls-ca", "", "CA certificate file for mTLS between nodes; see roundtable cert")
	f.StringVar(&s.nodes.Certificate, "tls-cert", "", "the region's certificate file for mTLS between nodes")
	f.StringVar(&s.nodes.Key, "tls-key", "", "private key file for --tls-cert")
	f.BoolVar(&s.mixed, "tls-mixed", false, "also allow plaintext connections between nodes, during a rolling migration to mTLS")
}

func (s *tlsSettings) flags(f *pflag.FlagSet) {
	s.peerFlags(f)
	f.StringVar(&s.api.Certificate, "api-tls-cert", "", "certificate file that enables HTTPS for the DynamoDB API")
	f.StringVar(&s.api.Key, "api-tls-key", "", "private key file for --api-tls-cert")
	f.BoolVar(&s.operators, "ops-tls", false, "enable HTTPS on the operations port, using --api-tls-cert (default: true with --credentials and --api-tls-cert)")
}

// apply reads the files.
func (s *tlsSettings) apply(c *process.Config) error {
	if n := s.nodes; n != (certs.Files{}) {
		if n.CA == "" || n.Certificate == "" || n.Key == "" {
			return errors.New("set --tls-ca, --tls-cert and --tls-key together")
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
		return errors.New("--tls-mixed requires --tls-ca, --tls-cert and --tls-key")
	}
	if a := s.api; a != (certs.Files{}) {
		if a.Certificate == "" || a.Key == "" {
			return errors.New("set --api-tls-cert and --api-tls-key together")
		}
		keeper, err := s.apiKeeper(c.Logger)
		if err != nil {
			return err
		}
		c.Certificate, c.OperationsTLS = keeper, s.operators
	} else if s.operators {
		return errors.New("--ops-tls requires --api-tls-cert and --api-tls-key")
	}
	return nil
}

// apiKeeper shares the node's certificate if the API uses the same files. A replacement that the
// other nodes reject is then kept from clients too, which most likely trust the same CA.
func (s *tlsSettings) apiKeeper(logger *slog.Logger) (*certs.Reloader, error) {
	if s.api.Certificate == s.nodes.Certificate && s.api.Key == s.nodes.Key {
		return s.keepers[0], nil
	}
	keeper, err := certs.Open(s.api, logger)
	if err == nil {
		s.keepers = append(s.keepers, keeper)
	}
	return keeper, err
}

// refresh reloads and checks the certificates, which otherwise waits for a new connection.
func (s *tlsSettings) refresh() {
	for _, k := range s.keepers {
		k.Refresh()
	}
}
