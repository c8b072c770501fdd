package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// plain returns a client with default settings, except for the endpoint and a key, like that of a program that
// knows nothing of Roundtable.
func plain(r *local.Region) *dynamodb.Client {
	return harness.DefaultClient(r.Name, r.Nodes[0].Endpoint(), sdk.Credentials(accessKey, secretKey))
}

// secure is like plain, but uses HTTPS with the region's own CA. The certificate is for the service's short name,
// which the test's machine cannot resolve.
func secure(t *testing.T, r *local.Region, authority string) *dynamodb.Client {
	t.Helper()
	certificate, err := os.ReadFile(authority)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)
	address := r.Nodes[0].API
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, network, address)
		},
	}
	t.Cleanup(transport.CloseIdleConnections)
	return dynamodb.NewFromConfig(aws.Config{
		Region: r.Name, Credentials: credentials.NewStaticCredentialsProvider(accessKey, secretKey, ""), HTTPClient: &http.Client{Transport: transport},
	}, func(o *dynamodb.Options) {
		o.BaseEndpoint = aws.String("https://" + strings.Replace(address, ".svc.cluster.local", "", 1))
	})
}

// load is clients that write and read all the time, of which none may ever see an error.
type load struct {
	t        *testing.T
	client   *dynamodb.Client
	counters *sdk.Counters
	history  *sdk.Registers
	end      context.CancelFunc
	readers  sync.WaitGroup

	mu     sync.Mutex
	reads  int
	failed []error
}

func startLoad(t *testing.T, r *local.Region, table string) *load {
	t.Helper()
	ctx, end := context.WithCancel(t.Context())
	l := &load{t: t, client: plain(r), end: end}
	l.counters = sdk.StartCounters(ctx, plain(r), table, "count", 3)
	l.history = sdk.StartRegisters(ctx, r, table, "history", 1, 1)
	for range 2 {
		l.readers.Go(func() { l.read(ctx, plain(r), table) })
	}
	t.Cleanup(l.stop)
	return l
}

// read reads one item until ctx ends.
func (l *load) read(ctx context.Context, c *dynamodb.Client, table string) {
	for ctx.Err() == nil {
		_, err := c.GetItem(context.WithoutCancel(ctx), &dynamodb.GetItemInput{
			TableName: &table, ConsistentRead: aws.Bool(true),
			Key: map[string]types.AttributeValue{sdk.PK: &types.AttributeValueMemberS{Value: "count-0"}},
		})
		l.mu.Lock()
		if l.reads++; err != nil {
			l.failed = append(l.failed, err)
		}
		l.mu.Unlock()
	}
}

// held checks that nobody has seen an error so far, and that all go on.
func (l *load) held(when string) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
	defer cancel()
	if err := l.counters.Progress(ctx, 10); err != nil {
		l.t.Errorf("%s: %v", when, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.t.Logf("%s: %v; %d reads", when, l.counters, l.reads)
	if n := l.counters.Failed(); n > 0 || len(l.failed) > 0 {
		l.t.Errorf("%s: %d writes and %d reads have failed after all attempts: %v", when, n, len(l.failed), fmt.Sprint(l.failed))
	}
}

// stop ends the clients, and checks what they saw.
func (l *load) stop() {
	if l.end == nil {
		return
	}
	l.end()
	l.end = nil
	l.counters.Stop()
	l.readers.Wait()
	l.history.Stop()
	checked, err := l.history.Check()
	l.t.Log(checked)
	if err != nil {
		l.t.Error(err)
	}
}

// check checks that nothing is lost that was acknowledged.
func (l *load) check(when string) {
	l.t.Helper()
	if err := l.counters.Check(l.t.Context(), l.client); err != nil {
		l.t.Errorf("%s: %v", when, err)
	}
}
