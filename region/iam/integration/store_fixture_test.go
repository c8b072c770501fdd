package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

const (
	arnPrefix = "arn:aws:iam::000000000000:"
	readOnly  = "arn:aws:iam::aws:policy/AmazonDynamoDBReadOnlyAccess"

	adminEntry = `"admin": {"AccessKeys": [{"AccessKeyId": "key", "SecretAccessKey": "secret"}],
		"Policies": [{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}]}`
	sessionKeys = `"SessionKeys": ["the first of all keys, long enough"]`
	onlyAdmin   = `{"Users": {` + adminEntry + `}, ` + sessionKeys + `}`

	// The outcomes of works.
	ok      = "ok"
	denied  = "AccessDeniedException"
	unknown = "UnrecognizedClientException"
)

var admin = aws.Credentials{AccessKeyID: "key", SecretAccessKey: "secret"}

func statement(effect, action, resource, rest string) string {
	return fmt.Sprintf(`{"Effect":%q,"Action":%q,"Resource":%q%s}`, effect, action, resource, rest)
}

func policyOf(statements ...string) *string {
	return new(`{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`)
}

func allow(action string) *string { return policyOf(statement("Allow", action, "*", "")) }

func trusting(principal string) *string {
	return policyOf(`{"Effect":"Allow","Action":"sts:AssumeRole","Principal":` + principal + `}`)
}

// world is a deployment whose nodes each have a credentials file and an audit log.
type world struct {
	*processtest.Deployment
	t   *testing.T
	dir string
}

// runIdentityStore gives each node the file, and the store "shop" unless o.Configure changes that.
func runIdentityStore(t *testing.T, o processtest.Options, file string, test func(*world)) {
	w, configure := &world{dir: t.TempDir()}, o.Configure
	o.Configure = func(c *process.Config) {
		c.Credentials, c.AuditLog, c.IdentityStore = w.path(string(c.Node.ID), "json"), w.path(string(c.Node.ID), "audit"), "shop"
		if _, err := os.Stat(c.Credentials); err != nil {
			must.Succeed(t, os.WriteFile(c.Credentials, []byte(file), 0o600))
		}
		if configure != nil {
			configure(c)
		}
	}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		w.Deployment, w.t = d, t
		test(w)
	})
}

func (w *world) path(node, extension string) string { return filepath.Join(w.dir, node+"."+extension) }

func (w *world) replaceFile(file string, nodes ...string) {
	for _, name := range nodes {
		must.Succeed(w.t, os.WriteFile(w.path(name, "json"), []byte(file), 0o600))
		must.Succeed(w.t, w.At(name).Reload())
	}
}

func (w *world) config(node string, as aws.Credentials) aws.Config {
	n := w.At(node)
	return aws.Config{Region: n.Region, BaseEndpoint: &n.URL, HTTPClient: w.HTTP, RetryMaxAttempts: 1, Credentials: credentials.StaticCredentialsProvider{Value: as}}
}

func (w *world) iamAs(node string, as aws.Credentials) *iam.Client {
	return iam.NewFromConfig(w.config(node, as))
}

func (w *world) iam(node string) *iam.Client { return w.iamAs(node, admin) }

func code(err error) string {
	if x, isAPI := errors.AsType[smithy.APIError](err); isAPI {
		return x.ErrorCode()
	} else if err != nil {
		return err.Error()
	}
	return ok
}

// outcome takes the results of a call.
func outcome[T any](_ T, err error) string { return code(err) }

func (w *world) want(got, want string) {
	w.t.Helper()
	if got != want {
		w.t.Errorf("got %s, want %s", got, want)
	}
}

func (w *world) works(node string, as aws.Credentials) string {
	return outcome(dynamodb.NewFromConfig(w.config(node, as)).ListTables(w.t.Context(), &dynamodb.ListTablesInput{}))
}

func (w *world) wantAt(as aws.Credentials, want string, nodes ...string) {
	w.t.Helper()
	for _, node := range nodes {
		if got := w.works(node, as); got != want {
			w.t.Errorf("%s at %s: got %s, want %s", as.AccessKeyID, node, got, want)
		}
	}
}

// addUser creates a user with a key and an inline policy.
func (w *world) addUser(node, name string, policy *string) aws.Credentials {
	c, ctx := w.iam(node), w.t.Context()
	must.Get(c.CreateUser(ctx, &iam.CreateUserInput{UserName: &name}))
	must.Get(c.PutUserPolicy(ctx, &iam.PutUserPolicyInput{UserName: &name, PolicyName: new("own"), PolicyDocument: policy}))
	return w.addKey(node, name)
}

func (w *world) addKey(node, user string) aws.Credentials {
	key := must.Get(w.iam(node).CreateAccessKey(w.t.Context(), &iam.CreateAccessKeyInput{UserName: &user})).AccessKey
	return aws.Credentials{AccessKeyID: *key.AccessKeyId, SecretAccessKey: *key.SecretAccessKey}
}

func (w *world) deleteKey(node, user string, key aws.Credentials) string {
	return outcome(w.iam(node).DeleteAccessKey(w.t.Context(), &iam.DeleteAccessKeyInput{UserName: &user, AccessKeyId: &key.AccessKeyID}))
}

func (w *world) setActive(node, user string, key aws.Credentials, active bool) {
	in := &iam.UpdateAccessKeyInput{UserName: &user, AccessKeyId: &key.AccessKeyID, Status: "Inactive"}
	if active {
		in.Status = "Active"
	}
	must.Get(w.iam(node).UpdateAccessKey(w.t.Context(), in))
}

// addRole creates a role that may list tables, and that any user may assume who is allowed to.
func (w *world) addRole(node, path, name string) {
	c, ctx := w.iam(node), w.t.Context()
	must.Get(c.CreateRole(ctx, &iam.CreateRoleInput{RoleName: &name, Path: &path, AssumeRolePolicyDocument: trusting(`{"AWS":"000000000000"}`)}))
	must.Get(c.PutRolePolicy(ctx, &iam.PutRolePolicyInput{RoleName: &name, PolicyName: new("own"), PolicyDocument: allow("*")}))
}

func (w *world) assume(node string, as aws.Credentials, role string) (aws.Credentials, error) {
	out, err := sts.NewFromConfig(w.config(node, as)).AssumeRole(w.t.Context(), &sts.AssumeRoleInput{RoleArn: new(arnPrefix + role), RoleSessionName: new("test")})
	if err != nil {
		return aws.Credentials{}, err
	}
	c := out.Credentials
	return aws.Credentials{AccessKeyID: *c.AccessKeyId, SecretAccessKey: *c.SecretAccessKey, SessionToken: *c.SessionToken}, nil
}

func (w *world) users(node string) (names []string) {
	for pages := iam.NewListUsersPaginator(w.iam(node), &iam.ListUsersInput{}); pages.HasMorePages(); {
		for _, u := range must.Get(pages.NextPage(w.t.Context())).Users {
			names = append(names, *u.UserName)
		}
	}
	return names
}

// operate calls an operator route, and returns the response whatever its status.
func (w *world) operate(node, method, path string) string {
	request := must.Get(http.NewRequestWithContext(w.t.Context(), method, w.At(node).OperationsURL+path, nil))
	request.Host = "localhost"
	response := must.Get(w.HTTP.Do(request))
	defer response.Body.Close()
	return fmt.Sprint(response.StatusCode, " ", string(must.Get(io.ReadAll(response.Body))))
}

func (w *world) wantText(got string, parts ...string) {
	w.t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			w.t.Errorf("no %s in %s", part, got)
		}
	}
}

// problems returns the codes and subjects of the problems with identities.
func (w *world) problems(node string) string {
	var found []string
	for _, p := range w.At(node).Status(w.t.Context()).Problems {
		if strings.HasPrefix(p.Code, "identit") {
			found = append(found, strings.TrimSpace(p.Code+" "+string(p.Subject.Node)+p.Subject.RemoteRegion))
		}
	}
	slices.Sort(found)
	return strings.Join(found, ", ")
}

func (w *world) wantNoSecret(key aws.Credentials, what string, value any) {
	w.t.Helper()
	if strings.Contains(string(must.Get(json.Marshal(value))), key.SecretAccessKey) {
		w.t.Errorf("%s has a secret", what)
	}
}

func (w *world) separate(a, b string) {
	for _, x := range w.NodesOf(a) {
		for _, y := range w.NodesOf(b) {
			w.Net.Cut(x, y)
		}
	}
}

func (w *world) heal() {
	w.Net.HealAll()
	time.Sleep(20 * time.Second)
}
