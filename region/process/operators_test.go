package process_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestWhoMayMonitor(t *testing.T) {
	user := func(name, action, resource string) string {
		return fmt.Sprintf(`%q: {"AccessKeys": [{"AccessKeyId": %[1]q, "SecretAccessKey": "secret"}],
			"Policies": [{"Statement": {"Effect": "Allow", "Action": %q, "Resource": %q}}]}`, name, action, resource)
	}
	users := []string{user("admin", "*", "*"), user("app", "dynamodb:DescribeTable", "arn:aws:dynamodb:*:*:table/*"), user("monitor", "roundtable:Get*", "*")}
	credentials, token := filepath.Join(t.TempDir(), "credentials"), filepath.Join(t.TempDir(), "token")
	must.Succeed(t, errors.Join(os.WriteFile(credentials, []byte(`{"Users": {`+strings.Join(users, ",")+`}}`), 0o600), os.WriteFile(token, []byte("the-first-long-token"), 0o600)))
	o := processtest.Options{Durable: true, Configure: func(c *process.Config) { c.Credentials, c.MetricsTokenFile = credentials, token }}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		for name, policy := range map[string]*string{"orders": nil, "layoffs": aws.String(`{"Statement": {"Effect": "Deny",
			"Principal": {"AWS": "arn:aws:iam::000000000000:user/app"}, "Action": "dynamodb:DescribeTable", "Resource": "*"}}`)} {
			must.Get(n.ClientAs("admin", "secret").CreateTable(t.Context(), &dynamodb.CreateTableInput{
				TableName: &name, BillingMode: types.BillingModePayPerRequest, ResourcePolicy: policy,
				AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("k"), AttributeType: types.ScalarAttributeTypeS}},
				KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("k"), KeyType: types.KeyTypeHash}},
			}))
		}
		time.Sleep(5 * time.Second)
		expect := func(client *http.Client, caller, path string, code int, orders, layoffs bool) {
			t.Helper()
			r := must.Get(http.NewRequestWithContext(t.Context(), http.MethodGet, n.OperationsURL+path, nil))
			if r.Host = "localhost"; strings.HasPrefix(caller, "Bearer ") {
				r.Header.Set("Authorization", caller)
			} else if key := (aws.Credentials{AccessKeyID: caller, SecretAccessKey: "secret"}); caller != "" {
				must.Succeed(t, v4.NewSigner().SignHTTP(t.Context(), key, r, fmt.Sprintf("%x", sha256.Sum256(nil)), opsguard.Service, "eu", time.Now()))
			}
			response := must.Get(client.Do(r))
			defer response.Body.Close()
			body := string(must.Get(io.ReadAll(response.Body)))
			if response.StatusCode != code || strings.Contains(body, "orders") != orders || strings.Contains(body, "layoffs") != layoffs {
				t.Errorf("%s as %q: %s %.2000s", path, caller, response.Status, body)
			}
		}
		for _, path := range []string{"/status", "/metrics"} {
			expect(d.Stranger, "", path, http.StatusForbidden, false, false)
			expect(d.Stranger, "unknown", path, http.StatusForbidden, false, false)
			expect(d.Stranger, "monitor", path, http.StatusOK, true, true)
			expect(d.HTTP, "", path, http.StatusOK, true, true)
		}
		expect(d.Stranger, "app", "/status", http.StatusOK, true, false)
		expect(d.Stranger, "app", "/metrics", http.StatusForbidden, false, false)
		expect(d.Stranger, "", "/readyz", http.StatusOK, false, false)
		expect(d.Stranger, "Bearer the-first-long-token", "/metrics", http.StatusOK, true, true)

		keyFile := filepath.Join(n.Dir(), opsguard.KeyFileName)
		key := string(must.Get(os.ReadFile(keyFile)))
		must.Succeed(t, errors.Join(os.WriteFile(token, []byte("the-second-long-token"), 0o600), n.Reload(), os.Remove(keyFile), n.Refresh()))
		expect(d.Stranger, "Bearer the-first-long-token", "/metrics", http.StatusForbidden, false, false)
		expect(d.Stranger, "Bearer the-second-long-token", "/metrics", http.StatusOK, true, true)
		if string(must.Get(os.ReadFile(keyFile))) != key {
			t.Error("the key file was not restored")
		}
		d.Stop("eu")
		if d.Start("eu"); string(must.Get(os.ReadFile(keyFile))) == key {
			t.Error("the key has outlived a restart")
		}
	})
}
