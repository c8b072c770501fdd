package integration

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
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
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/process"
)

// The ID is spelled out because it must be the same in every release.
const (
	kmsPrefix = "arn:aws:kms:eu-test-1:000000000000:"
	keyID     = "7965ce68-d722-58d4-b801-85b35e9fea79"
	keyARN    = kmsPrefix + "key/" + keyID
)

const kmsUsers = `{"Users": {
	"admin": {"AccessKeys": [{"AccessKeyId": "admin", "SecretAccessKey": "secret"}], "Policies": [{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}]},
	"dba": {"AccessKeys": [{"AccessKeyId": "dba", "SecretAccessKey": "secret"}], "Policies": [{"Statement": {"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*"}}]},
	"reader": {"AccessKeys": [{"AccessKeyId": "reader", "SecretAccessKey": "secret"}],
		"Policies": [{"Statement": {"Effect": "Allow", "Action": "kms:DescribeKey", "Resource": "` + keyARN + `"}}]}}}`

// serveKMS starts an encrypted node's API, and returns a function that sends it a signed request.
func serveKMS(t *testing.T) func(user, signingName, target, body string) string {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	file := filepath.Join(t.TempDir(), "credentials")
	must(os.WriteFile(file, []byte(kmsUsers), 0o600))
	verifier, err := auth.New(auth.Options{File: file, Region: apitest.Region})
	must(err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	store := apitest.New(t)
	keys := tables.KMSKeys{Region: apitest.Region, Account: cluster.DefaultAccount}
	s, err := processtest.PrepareServer(process.ServerOptions{
		Options: admin.Options{Region: apitest.Region, Tables: store, Logger: slog.New(slog.DiscardHandler)},
		API:     listener, Store: store, Control: tables.New(tables.Options{Region: keys.Region, Tables: store, Encrypted: true}),
		Authenticate: verifier.Verify,
		Features:     tables.NewKMS(keys).Operations(),
	})
	must(err)
	s.Open()
	t.Cleanup(func() { must(s.Close(context.Background())) })
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	return func(user, signingName, target, body string) string {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+listener.Addr().String(), strings.NewReader(body))
		must(err)
		r.Header = http.Header{"X-Amz-Target": {target}, "Content-Type": {"application/x-amz-json-1.0"}}
		if strings.HasPrefix(target, "TrentService.") {
			r.Header.Set("Content-Type", "application/x-amz-json-1.1")
		}
		sum, key := sha256.Sum256([]byte(body)), aws.Credentials{AccessKeyID: user, SecretAccessKey: "secret"}
		must(v4.NewSigner().SignHTTP(t.Context(), key, r, hex.EncodeToString(sum[:]), signingName, apitest.Region, time.Now()))
		response, err := client.Do(r)
		must(err)
		reply, err := io.ReadAll(response.Body)
		must(errors.Join(err, response.Body.Close()))
		return string(reply)
	}
}

func TestDescribeKey(t *testing.T) {
	call := serveKMS(t)
	const (
		found    = `"Arn":"` + keyARN + `","KeyId":"` + keyID + `","Description":"Default key for DynamoDB tables","KeyManager":"AWS","KeyState":"Enabled"`
		notFound = `{"__type":"NotFoundException","message":`
	)
	for _, tc := range []struct{ user, signingName, operation, key, want string }{
		{"reader", "kms", "DescribeKey", "alias/aws/dynamodb", found},
		{"reader", "kms", "DescribeKey", kmsPrefix + "alias/aws/dynamodb", found},
		{"reader", "kms", "DescribeKey", keyID, found},
		{"reader", "kms", "DescribeKey", keyARN, found},
		{"admin", "kms", "DescribeKey", "alias/aws/s3", notFound},
		{"admin", "kms", "DescribeKey", tables.KMSKeys{Region: "us-test-1", Account: "000000000000"}.ID(tables.DefaultKMSAlias), notFound},
		{"admin", "kms", "DescribeKey", strings.Replace(keyARN, "eu-test-1", "us-test-1", 1), notFound},
		{"admin", "kms", "DescribeKey", "", "ValidationException"},
		{"admin", "kms", "DescribeKey", strings.Repeat("k", 2049), "ValidationException"},
		{"admin", "kms", "Encrypt", keyID, `does not support the KMS operation \"Encrypt\"`},
		{"admin", "dynamodb", "DescribeKey", keyID, "correct service: 'kms'"},
		{"nobody", "kms", "DescribeKey", keyID, "UnrecognizedClientException"},
		{"dba", "kms", "DescribeKey", "alias/aws/dynamodb", "not authorized to perform: kms:DescribeKey on resource: " + keyARN},
	} {
		if got := call(tc.user, tc.signingName, "TrentService."+tc.operation, `{"KeyId":"`+tc.key+`"}`); !strings.Contains(got, tc.want) {
			t.Errorf("%s of %.80q by %s: got %s, want %s", tc.operation, tc.key, tc.user, got, tc.want)
		}
	}
	if got := call("admin", "kms", "TrentService.DescribeKey", `{}`); !strings.Contains(got, "KeyId is required") {
		t.Errorf("without KeyId: %s", got)
	}
	got := call("dba", "dynamodb", "DynamoDB_20120810.CreateTable", `{"TableName":"orders","SSESpecification":{"Enabled":true},"BillingMode":"PAY_PER_REQUEST",
		"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"}],"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}]}`)
	if !strings.Contains(got, `"KMSMasterKeyArn":"`+keyARN+`"`) {
		t.Errorf("the table has another key than DescribeKey returns: %s", got)
	}
}
