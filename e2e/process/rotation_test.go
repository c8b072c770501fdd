package process

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// Access keys, certificates and the key of the disks are changed as the manual says, while clients
// write. They notice nothing.
func TestKeysAreRotatedUnderLoad(t *testing.T) {
	t.Parallel()
	dir := harness.Dir(t)
	access, disks := filepath.Join(dir, "credentials"), filepath.Join(dir, "encryption-key")
	write := func(file string, lines ...string) {
		must(t, os.WriteFile(file+".new", []byte(strings.Join(lines, "\n")+"\n"), 0o600))
		must(t, os.Rename(file+".new", file))
	}
	profile := func(key string) string {
		return fmt.Sprintf("[%s]\naws_access_key_id = %[1]s\naws_secret_access_key = secret", key)
	}
	oldDisk, newDisk := strings.Repeat("1a", 32), strings.Repeat("2b", 32)
	write(access, profile("OLD"))
	write(disks, oldDisk)
	certificate := harness.Certify(t, dir, "us-east-1", time.Hour)
	r := harness.Start(t, local.Options{Credentials: access, Args: append(certificate.Args(), "--encryption-key-file", disks)}).Regions[0]
	ctx := within(t, 4*time.Minute)
	client := func(key string, nodes ...*local.Node) *dynamodb.Client {
		return sdk.Client(r, sdk.Credentials(key, "secret"), byTLS(certificate.Trust, nodes))
	}
	reload := func(key, answer string) {
		for _, n := range r.Nodes {
			must(t, n.Process().Hangup())
			must(t, local.Until(ctx, n.Name()+" to read its credentials", func(ctx context.Context) (bool, error) {
				_, err := client(key, n).ListTables(ctx, nil)
				return sdk.Code(err) == answer && (err == nil) == (answer == ""), err
			}))
		}
	}
	finish := func(counters *sdk.Counters) {
		must(t, counters.Progress(ctx, 3))
		counters.Stop()
		must(t, counters.Check(ctx, client("NEW", r.Nodes...)))
		if n := counters.Failed(); n > 0 {
			t.Errorf("%d writes failed: %v", n, counters)
		}
	}
	must(t, sdk.CreateTable(ctx, client("OLD", r.Nodes...), "counts"))

	before := sdk.StartCounters(ctx, harness.Paced(client("OLD", r.Nodes...)), "counts", "before", 3)
	write(access, profile("OLD"), profile("NEW"))
	reload("NEW", "")
	after := sdk.StartCounters(ctx, harness.Paced(client("NEW", r.Nodes...)), "counts", "after", 3)
	finish(before)
	write(access, profile("NEW"))
	reload("OLD", "UnrecognizedClientException")

	harness.Certify(t, dir, r.Name, 48*time.Hour)
	for _, n := range r.Nodes {
		for _, port := range []string{n.API, n.Peer} {
			must(t, local.Until(ctx, port+" to show the new certificate", func(ctx context.Context) (bool, error) {
				conn, err := (&tls.Dialer{Config: certificate.Trust}).DialContext(ctx, "tcp", port)
				if err != nil {
					return false, err
				}
				defer conn.Close()
				return time.Until(conn.(*tls.Conn).ConnectionState().PeerCertificates[0].NotAfter) > 24*time.Hour, nil
			}))
		}
	}

	write(disks, newDisk, oldDisk)
	must(t, fault.Roll(r.Nodes...).Begin(ctx))
	write(disks, newDisk)
	must(t, fault.Roll(r.Nodes...).Begin(ctx))
	finish(after)
}

// byTLS has a client connect by https, to the next of some nodes that accepts.
func byTLS(trust *tls.Config, nodes []*local.Node) func(*dynamodb.Options) {
	var turn atomic.Int64
	dial := func(ctx context.Context, network, _ string) (conn net.Conn, err error) {
		first := int(turn.Add(1))
		for i := 0; conn == nil && i < len(nodes); i++ {
			conn, err = (&tls.Dialer{Config: trust}).DialContext(ctx, network, nodes[(first+i)%len(nodes)].API)
		}
		return conn, err
	}
	return func(o *dynamodb.Options) {
		o.BaseEndpoint = aws.String("https://" + nodes[0].API)
		o.HTTPClient = &http.Client{Transport: &http.Transport{DialTLSContext: dial, MaxIdleConnsPerHost: 8}}
	}
}
