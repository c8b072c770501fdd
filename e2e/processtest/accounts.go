package processtest

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/iam/accounts"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Caller is a key with its account.
type Caller struct{ Account, Key, Secret, Token string }

// Operator is the administrator of the management account in a deployment WithAccounts. Node.Client has its key.
var Operator = Caller{Account: cluster.DefaultAccount, Key: "key", Secret: "secret"}

// WithAccounts returns an Options.Configure for nodes that check credentials, and share an identity store.
func WithAccounts(t T) func(*process.Config) {
	file := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(file, []byte(`{"SessionKeys": ["a session key that only tests use"], "Users": {"operator": {
		"AccessKeys": [{"AccessKeyId": "key", "SecretAccessKey": "secret"}],
		"Policies": [{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]}]}}}`), 0o600); err != nil {
		t.Fatalf("%v", err)
	}
	return func(c *process.Config) { c.Credentials, c.IdentityStore = file, "shared" }
}

// CreateAccount creates a member account, and returns its administrator.
func (n *Node) CreateAccount(name string) Caller {
	n.d.t.Helper()
	var a accounts.Description
	if _, text := n.Operate(Operator, "POST /accounts?name="+url.QueryEscape(name)); json.Unmarshal([]byte(text), &a) != nil {
		n.d.t.Fatalf("create account %s: %s", name, text)
	}
	return Caller{Account: a.ID, Key: a.AccessKeyID, Secret: a.SecretAccessKey}
}

// Config returns the settings of an SDK client of any service that calls this node, and does not retry.
func (n *Node) Config(c Caller) aws.Config {
	return aws.Config{
		Region: n.Region, BaseEndpoint: aws.String(n.URL), HTTPClient: n.d.HTTP, RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider(c.Key, c.Secret, c.Token),
	}
}

// As returns the node with a caller's Client and tables.
func (n *Node) As(c Caller) *Node {
	own := *n
	own.Client = dynamodb.NewFromConfig(n.Config(c))
	if own.member = c.Account; c.Account == Operator.Account {
		own.member = ""
	}
	return &own
}

// qualified returns the catalog's name of a table, which may be qualified already.
func (n *Node) qualified(table string) string {
	if strings.Contains(table, ":") {
		return table
	}
	return schema.QualifiedName(n.member, table)
}

// Call sends a JSON request to the API, and returns the status and the body. A target without a dot is one of DynamoDB.
func (n *Node) Call(c Caller, target, body string) (int, string) {
	n.d.t.Helper()
	if !strings.Contains(target, ".") {
		target = awsjson.TargetPrefix + target
	}
	service := awsjson.ServiceOf(target)
	return n.Send(c, service.SigningName, "POST "+n.URL, http.Header{"X-Amz-Target": {target}, "Content-Type": {service.ContentType}}, body)
}

// Operate sends a signed request, such as "GET /status", to the operations port.
func (n *Node) Operate(c Caller, request string) (int, string) {
	n.d.t.Helper()
	return n.Send(c, opsguard.Service, strings.Replace(request, " ", " "+n.OperationsURL, 1), http.Header{}, "")
}

// Send signs a request for a service, and sends it. request is a method and a URL.
func (n *Node) Send(c Caller, service, request string, header http.Header, body string) (int, string) {
	n.d.t.Helper()
	method, address, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(n.d.t.Context(), method, address, strings.NewReader(body))
	n.d.must(err)
	r.Header = header
	sum, key := sha256.Sum256([]byte(body)), aws.Credentials{AccessKeyID: c.Key, SecretAccessKey: c.Secret, SessionToken: c.Token}
	n.d.must(v4.NewSigner().SignHTTP(r.Context(), key, r, hex.EncodeToString(sum[:]), service, n.Region, time.Now()))
	response, err := n.d.Stranger.Do(r)
	n.d.must(err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	n.d.must(err)
	return response.StatusCode, string(text)
}
