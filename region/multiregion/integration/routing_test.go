package integration

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/lambda"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

const routingUsers = `{"Users": {
	"admin": {"AccessKeys": [{"AccessKeyId": "key", "SecretAccessKey": "secret"}],
		"Policies": [{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]}]},
	"office": {"AccessKeys": [{"AccessKeyId": "office", "SecretAccessKey": "secret"}],
		"Policies": [{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*",
			"Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.7/32"}, "Bool": {"aws:SecureTransport": "true"}}}]}]},
	"local": {"AccessKeys": [{"AccessKeyId": "local", "SecretAccessKey": "secret"}],
		"Policies": [{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*",
			"Condition": {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}}]}]}}}`

// officeIP is a host on the simulated network.
const officeIP = "192.0.2.7"

// routingScenario has three regions. "eu" has users and an audit log. "us" and "ap" accept any
// credentials, and "ap" serves TLS.
type routingScenario struct {
	*testing.T
	d   *processtest.Deployment
	dir string
	tls *tls.Config
}

func (s *routingScenario) fails(err error, texts ...string) {
	s.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			s.Errorf("got %v, want an error with %q", err, text)
		}
	}
}

func (s *routingScenario) configure(c *process.Config, log io.Writer) {
	switch c.Node.Region {
	case "eu":
		c.Credentials, c.AuditLog = filepath.Join(s.dir, "users"), filepath.Join(s.dir, "audit")
		c.OperationsOnAPI, c.RequestMemory = true, 64<<20
	case "us":
		c.Logger = slog.New(slog.NewTextHandler(log, nil))
	case "ap":
		authority, err := certs.OpenCA(s.dir, "roundtable")
		must.Succeed(s.T, err)
		certificate, key, err := authority.Issue(s.dir, "ap", "roundtable", []string{"ap-1"}, 365*24*time.Hour)
		must.Succeed(s.T, err)
		c.Certificate, err = certs.Open(certs.Files{Certificate: certificate, Key: key}, c.Logger)
		must.Succeed(s.T, err)
		s.tls = &tls.Config{RootCAs: authority.Roots()}
	}
}

// config is that of a client on the host from, which signs for "eu".
func (s *routingScenario) config(endpoint, from, key, secret string) aws.Config {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return s.d.Net.Dial(ctx, from, address)
	}
	return aws.Config{
		Region: "eu", BaseEndpoint: &endpoint, RetryMaxAttempts: 1, Credentials: credentials.NewStaticCredentialsProvider(key, secret, ""),
		HTTPClient: &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial, TLSClientConfig: s.tls}},
	}
}

func (s *routingScenario) routed() string { return "http://" + s.d.At("us").RoutingAddress() }

func (s *routingScenario) admin() aws.Config { return s.config(s.routed(), officeIP, "key", "secret") }

func (s *routingScenario) file(name string) string {
	text, err := os.ReadFile(filepath.Join(s.dir, name))
	must.Succeed(s.T, err)
	return string(text)
}

func (s *routingScenario) get(url, authorization string) (status int, body string) {
	r, err := http.NewRequestWithContext(s.Context(), http.MethodGet, url, nil)
	must.Succeed(s.T, err)
	r.Header.Set("Authorization", authorization)
	response, err := s.d.HTTP.Do(r)
	must.Succeed(s.T, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must.Succeed(s.T, err)
	return response.StatusCode, string(text)
}

func (s *routingScenario) protect(c aws.Config, on bool) error {
	_, err := dynamodb.NewFromConfig(c).UpdateTable(s.Context(), &dynamodb.UpdateTableInput{TableName: aws.String("orders"), DeletionProtectionEnabled: &on})
	return err
}

func (s *routingScenario) expectProtection(us, eu bool) {
	s.Helper()
	for region, want := range map[string]bool{"us": us, "eu": eu} {
		out, err := s.d.At(region).Client.DescribeTable(s.Context(), &dynamodb.DescribeTableInput{TableName: aws.String("orders")})
		must.Succeed(s.T, err)
		if got := aws.ToBool(out.Table.DeletionProtectionEnabled); got != want {
			s.Errorf("deletion protection in %s is %v", region, got)
		}
	}
}

func TestRoutingEndpoint(t *testing.T) {
	s := &routingScenario{T: t, dir: t.TempDir()}
	must.Succeed(s.T, os.WriteFile(filepath.Join(s.dir, "users"), []byte(routingUsers), 0o600))
	log, err := os.Create(filepath.Join(s.dir, "log"))
	must.Succeed(s.T, err)
	defer log.Close()
	options := processtest.Options{
		Regions: map[string]int{"us": 1, "eu": 1, "ap": 1}, Partitions: 1, Routing: true,
		Configure: func(c *process.Config) { s.configure(c, log) },
	}
	processtest.Run(t, options, func(t *testing.T, d *processtest.Deployment) {
		s.T, s.d = t, d
		d.At("eu").CreateTable("large")
		d.At("us").CreateTable("orders")
		d.At("us").AddReplicas("orders", "eu")
		must.Succeed(s.T, d.At("us").Replicator().Pause("eu"))
		must.Succeed(s.T, d.At("eu").Replicator().Pause("us"))
		s.tableChanges()
		s.authorization()
		s.otherServices()
		s.largeBodies()
		s.regionDown()
	})
}

func (s *routingScenario) tableChanges() {
	forUS := s.admin()
	forUS.Region = "us"
	must.Succeed(s.T, s.protect(forUS, true))
	s.expectProtection(true, false)
	must.Succeed(s.T, s.protect(s.admin(), true))
	s.expectProtection(true, true)
	must.Succeed(s.T, s.protect(s.admin(), false))
	s.expectProtection(true, false)
	if want := `"source":"` + officeIP + `","operation":"UpdateTable"`; strings.Count(s.file("audit"), want) != 2 {
		s.Errorf("the audit log should have %s twice:\n%s", want, s.file("audit"))
	}

	// The ordinary port changes its own table, and warns of changes only.
	ordinary := s.config(s.d.At("us").URL, officeIP, "key", "secret")
	_, err := dynamodb.NewFromConfig(ordinary).ListTables(s.Context(), &dynamodb.ListTablesInput{})
	must.Succeed(s.T, err)
	if strings.Contains(s.file("log"), "--routing-listen") {
		s.Errorf("unexpected warning:\n%s", s.file("log"))
	}
	must.Succeed(s.T, s.protect(ordinary, false))
	s.expectProtection(false, false)
	must.Succeed(s.T, s.protect(ordinary, true))
	if log := s.file("log"); strings.Count(log, "--routing-listen") != 1 || !strings.Contains(log, "operation=UpdateTable signed_region=eu") {
		s.Errorf("want one warning:\n%s", log)
	}
}

func (s *routingScenario) authorization() {
	secure := "https://" + s.d.At("ap").RoutingAddress()
	for _, c := range []struct{ endpoint, from, key, secret, want string }{
		{s.routed(), officeIP, "key", "wrong", "InvalidSignatureException"},
		{s.routed(), officeIP, "stranger", "secret", "UnrecognizedClientException"},
		{secure, officeIP, "office", "secret", ""},
		{secure, "192.0.2.8", "office", "secret", "AccessDeniedException"},
		{s.routed(), officeIP, "office", "secret", "AccessDeniedException"},
		{s.d.At("eu").URL, "127.0.0.1", "local", "secret", ""},
		{s.routed(), "127.0.0.1", "local", "secret", "AccessDeniedException"},
	} {
		_, err := dynamodb.NewFromConfig(s.config(c.endpoint, c.from, c.key, c.secret)).ListTables(s.Context(), &dynamodb.ListTablesInput{})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			s.Errorf("%+v: got %v", c, err)
		}
	}
	const forEU = "AWS4-HMAC-SHA256 Credential=key/20000101/eu/dynamodb/aws4_request"
	// Metrics exist there, and need a token.
	if status, _ := s.get(s.d.At("eu").URL+"/metrics", forEU); status != http.StatusForbidden {
		s.Errorf("an operations route on the target's API port: status %d", status)
	}
	if status, _ := s.get(s.routed()+"/metrics", forEU); status != http.StatusNotFound {
		s.Errorf("a forwarded request for an operations route: status %d", status)
	}
	if status, _ := s.get(s.routed()+"/healthz", ""); status != http.StatusOK {
		s.Errorf("health check: status %d", status)
	}
}

// otherServices covers the Query and REST protocols. Only "eu" knows the user and checks signatures.
func (s *routingScenario) otherServices() {
	identity, err := sts.NewFromConfig(s.admin()).GetCallerIdentity(s.Context(), &sts.GetCallerIdentityInput{})
	must.Succeed(s.T, err)
	if !strings.HasSuffix(*identity.Arn, "user/admin") {
		s.Errorf("caller: %s", *identity.Arn)
	}
	list := &lambda.ListEventSourceMappingsInput{MaxItems: aws.Int32(5)}
	_, err = lambda.NewFromConfig(s.admin()).ListEventSourceMappings(s.Context(), list)
	must.Succeed(s.T, err)
	_, err = lambda.NewFromConfig(s.config(s.routed(), officeIP, "key", "wrong")).ListEventSourceMappings(s.Context(), list)
	s.fails(err, "InvalidSignatureException")
}

func (s *routingScenario) largeBodies() {
	value := strings.Repeat("x", 390<<10)
	var writes []types.WriteRequest
	for i := range 3 {
		item := processtest.Item{"pk": processtest.S(fmt.Sprint(i)), "value": processtest.S(value)}
		writes = append(writes, types.WriteRequest{PutRequest: &types.PutRequest{Item: item}})
	}
	batch := &dynamodb.BatchWriteItemInput{RequestItems: map[string][]types.WriteRequest{"large": writes}}
	_, err := dynamodb.NewFromConfig(s.config(s.routed(), officeIP, "stranger", "secret")).BatchWriteItem(s.Context(), batch)
	s.fails(err, "UnrecognizedClientException")
	client := dynamodb.NewFromConfig(s.admin())
	written, err := client.BatchWriteItem(s.Context(), batch)
	must.Succeed(s.T, err)
	out, err := client.GetItem(s.Context(), &dynamodb.GetItemInput{
		TableName: aws.String("large"), Key: processtest.Item{"pk": processtest.S("2")}, ConsistentRead: aws.Bool(true),
	})
	must.Succeed(s.T, err)
	if got, _ := out.Item["value"].(*types.AttributeValueMemberS); len(written.UnprocessedItems) > 0 || got == nil || got.Value != value {
		s.Error("the large item was not stored")
	}
}

func (s *routingScenario) regionDown() {
	s.d.Net.Cut("us-1", "eu-1")
	s.fails(s.protect(s.admin(), true), "StatusCode: 503", "Region eu is unavailable")
	s.d.Net.HealAll()
	s.d.Await("forwarding to resume", func() bool {
		_, err := sts.NewFromConfig(s.admin()).GetCallerIdentity(s.Context(), &sts.GetCallerIdentityInput{})
		return err == nil
	})
	s.expectProtection(true, false)

	s.d.Stop("eu")
	s.fails(s.protect(s.admin(), false), "StatusCode: 503", "Region eu is unavailable")
	_, err := sts.NewFromConfig(s.admin()).GetCallerIdentity(s.Context(), &sts.GetCallerIdentityInput{})
	s.fails(err, "ServiceUnavailable", "Region eu is unavailable")
	if !s.d.At("us").Record("orders").DeletionProtection {
		s.Error("a request for a region that is down was executed locally")
	}
	_, metrics := s.get(s.d.At("us").OperationsURL+"/metrics", "")
	for _, outcome := range []string{"answered", "unreachable"} {
		if want := `roundtable_forwarded_requests_total{outcome="` + outcome + `",remote_region="eu"}`; !strings.Contains(metrics, want) {
			s.Errorf("missing %s", want)
		}
	}
}
