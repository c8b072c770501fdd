package sim

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// transportSecurity turns on mTLS between nodes, HTTPS for clients and the encryption of gossip. The other
// workloads check it.
var transportSecurity = &workloadKind{
	name: "TLS", percent: 10,
	build: func(s *simulation) workload {
		issue := sync.OnceValues(s.issueCertificates)
		return workload{configure: func(p *Process, c *process.Config) {
			files, err := issue()
			if err == nil {
				err = p.useTLS(c, files[c.Node.Region])
			}
			if err != nil {
				p.fatal(err)
			}
		}}
	},
}

// issueCertificates returns the files of each region.
func (w *World) issueCertificates() (map[string]certs.Files, error) {
	dir, files := w.options.Dir, map[string]certs.Files{}
	ca, err := certs.OpenCA(dir, deploymentName)
	if err != nil {
		return nil, err
	}
	for _, r := range w.Regions {
		f := certs.Files{CA: filepath.Join(dir, "ca.pem")}
		if f.Certificate, f.Key, err = ca.Issue(dir, r.Name, deploymentName, []string{"localhost"}, Year); err != nil {
			return nil, err
		}
		files[r.Name] = f
	}
	return files, nil
}

func (p *Process) useTLS(c *process.Config, files certs.Files) error {
	roots, err := certs.ReadRoots(files.CA)
	if err != nil {
		return err
	}
	// Clients reconnect after each timeout, so they use the cheapest key exchange.
	p.client.TLSClientConfig = &tls.Config{RootCAs: roots, ServerName: "localhost", CurvePreferences: []tls.CurveID{tls.CurveP256}}
	if c.Certificate, err = certs.Open(files, c.Logger); err != nil {
		return err
	}
	c.Node.Gossip.Key = fmt.Appendf(nil, "%32s", c.Node.Region)
	c.Node.Peers, err = certs.NewPeers(c.Certificate, c.Node.Region, deploymentName, false)
	return err
}

const (
	accessKey, secretKey = "simulated", "simulated-secret"

	credentialsFile = `{
		"Users": {"client": {"AccessKeys": [{"AccessKeyId": "` + accessKey + `", "SecretAccessKey": "` + secretKey + `"}], "Policies": ["all"]}},
		"Policies": {"all": {"Version": "2012-10-17", "Statement": [
			{"Effect": "Allow", "Action": "*", "Resource": "*"},
			{"Effect": "Deny", "Action": "dynamodb:DescribeLimits", "Resource": "*"}]}}}`
)

// authentication makes the nodes verify signatures, evaluate IAM policies and write an audit log. It also creates
// and revokes stored keys.
var authentication = &workloadKind{
	name: "IAM", percent: 20,
	build: func(s *simulation) workload {
		s.signer = v4.NewSigner()
		file := filepath.Join(s.options.Dir, "credentials")
		if err := os.WriteFile(file, []byte(credentialsFile), 0o600); err != nil {
			s.unexpected(err)
		}
		keys := &keyClients{simulation: s}
		return workload{
			configure: func(p *Process, c *process.Config) {
				c.IdentityStore = "simulation"
				c.Credentials, c.AuditLog = file, filepath.Join(s.options.Dir, p.node.host+"-audit.log")
			},
			run: keys.run,
			check: func(ctx context.Context) error {
				if err := keys.check(ctx); err != nil {
					return err
				}
				return s.retry(ctx, func(ctx context.Context) error {
					if err := s.Regions[0].request(ctx, dynamoDB+"DescribeLimits", "{}", nil); !isException(err, "AccessDeniedException") {
						return fmt.Errorf("a request that the policy denies got %v", err)
					}
					return nil
				})
			},
			report: func() int { return len(keys.keys) },
		}
	},
}

// sign uses the correct time, whatever the node's clock says.
func (r *Region) sign(req *http.Request, body string) error {
	if r.world.signer == nil {
		return nil
	}
	service := awsjson.SigningName(req)
	if strings.HasPrefix(req.URL.Path, "/2015-03-31/") {
		service = awsjson.Lambda.SigningName
	} else if req.URL.Path != "" {
		service = opsguard.Service
	}
	key := aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: secretKey}
	return r.world.signer.SignHTTP(req.Context(), key, req, fmt.Sprintf("%x", sha256.Sum256([]byte(body))), service, r.Name, time.Now())
}
