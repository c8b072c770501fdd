package process_test

import (
	"crypto/sha256"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestSignedRequestsAfterSuspend(t *testing.T) {
	users := filepath.Join(t.TempDir(), "users")
	must.Succeed(t, os.WriteFile(users, []byte(`{
		"Users": {"key": {"AccessKeys": [{"AccessKeyId": "key", "SecretAccessKey": "secret"}], "Policies": ["all"]}},
		"Policies": {"all": {"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}},
		"Roles": {"app": {"AssumeRolePolicyDocument": {"Statement": {"Effect": "Allow", "Principal": "*", "Action": "sts:AssumeRole"}}}},
		"SessionKeys": ["01234567890123456789012345678901"]}`), 0o600))
	var slept atomic.Int64
	wall := func() time.Time { return time.Now().Add(time.Duration(slept.Load())) }
	o := processtest.Options{Regions: map[string]int{"eu": 3}, Configure: func(c *process.Config) { c.Credentials, c.Node.Now = users, wall }}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		callSTS := func(node string, key aws.Credentials, form string) []byte {
			t.Helper()
			r := must.Get(http.NewRequestWithContext(t.Context(), http.MethodPost, d.At(node).URL, strings.NewReader(form)))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			must.Succeed(t, v4.NewSigner().SignHTTP(t.Context(), key, r, fmt.Sprintf("%x", sha256.Sum256([]byte(form))), "sts", "eu", wall()))
			response := must.Get(d.HTTP.Do(r))
			defer response.Body.Close()
			body := must.Get(io.ReadAll(response.Body))
			if response.StatusCode != http.StatusOK {
				t.Fatalf("%s refused %s: %s", node, form, body)
			}
			return body
		}
		slept.Store(int64(20 * time.Hour))
		var assumed struct {
			Credentials struct {
				AccessKeyID                   string `xml:"AccessKeyId"`
				SecretAccessKey, SessionToken string
				Expiration                    time.Time
			} `xml:"AssumeRoleResult>Credentials"`
		}
		must.Succeed(t, xml.Unmarshal(callSTS("eu-1", aws.Credentials{AccessKeyID: "key", SecretAccessKey: "secret"},
			"Action=AssumeRole&RoleSessionName=test&RoleArn=arn:aws:iam::000000000000:role/app"), &assumed))
		c := assumed.Credentials
		if left := c.Expiration.Sub(wall()); left.Round(time.Minute) != time.Hour {
			t.Errorf("by the client's clock, a new session has %v left", left)
		}
		for _, node := range d.NodesOf("eu") {
			callSTS(node, aws.Credentials{AccessKeyID: c.AccessKeyID, SecretAccessKey: c.SecretAccessKey, SessionToken: c.SessionToken}, "Action=GetCallerIdentity")
			if ahead := time.Until(d.At(node).Node().Now()); ahead.Abs() > time.Second {
				t.Errorf("the time by which %s stores data has jumped by %v", node, ahead)
			}
		}
	})
}
