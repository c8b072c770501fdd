package process_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

var probes = []string{awsjson.TargetPrefix + "Probe", awsjson.AutoScalingPrefix + "Probe", awsjson.CloudWatchPrefix + "Probe"}

// probeOperations returns an operation of the same name in each service, about the table games. It
// fails if the request mentions failing.
func probeOperations() (operations access.Operations) {
	handler := func(_ context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
		if strings.Contains(string(r.Body), "fail") {
			return dst, errors.New("broken")
		}
		return append(dst, "{}"...), nil
	}
	for _, target := range probes {
		needs := func([]byte) ([]access.Need, error) {
			return []access.Need{{Service: awsjson.ServiceOf(target).Name, Action: "Probe", Resource: "table/games"}}, nil
		}
		operations = append(operations, access.Declare(target, needs, handler))
	}
	return operations
}

const probeUsers = `{"Users": {
	"admin": {"AccessKeys": [{"AccessKeyId": "admin", "SecretAccessKey": "secret"}], "Policies": [{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}]},
	"dba": {"AccessKeys": [{"AccessKeyId": "dba", "SecretAccessKey": "secret"}], "Policies": [{"Statement": {"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*"}}]},
	"guest": {"AccessKeys": [{"AccessKeyId": "guest", "SecretAccessKey": "secret"}]}}}`

func probeServer(t *testing.T) (url, auditFile string) {
	file, auditFile := filepath.Join(t.TempDir(), "credentials"), filepath.Join(t.TempDir(), "audit")
	logger := slog.New(slog.DiscardHandler)
	errFile := os.WriteFile(file, []byte(probeUsers), 0o600)
	verifier, errAuth := auth.New(auth.Options{File: file, Region: apitest.Region})
	log, errLog := audit.Open(auditFile, logger)
	listener, errListen := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(errFile, errAuth, errLog, errListen); err != nil {
		t.Fatal(err)
	}
	store := apitest.New(t)
	s := startServer(t, process.ServerOptions{
		Options: admin.Options{Region: apitest.Region, Tables: store, Audit: log, Logger: logger},
		API:     listener, Store: store,
		Authenticate: verifier.Verify, Plausible: verifier.Plausible,
		Features: probeOperations(),
	})
	t.Cleanup(func() {
		if err := errors.Join(s.Close(context.Background()), log.Close()); err != nil {
			t.Error(err)
		}
	})
	return "http://" + listener.Addr().String(), auditFile
}

func probe(t *testing.T, url, user, target, signingName, body string) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header = http.Header{"X-Amz-Target": {target}, "Content-Type": {awsjson.ServiceOf(target).ContentType}}
	sum, key := sha256.Sum256([]byte(body)), aws.Credentials{AccessKeyID: user, SecretAccessKey: "secret"}
	if err := v4.NewSigner().SignHTTP(t.Context(), key, r, hex.EncodeToString(sum[:]), signingName, apitest.Region, time.Now()); err != nil {
		t.Fatal(err)
	}
	return send(t, r)
}

var signingNames = []string{"dynamodb", "application-autoscaling", "monitoring"}

func TestSignatureIsForOneService(t *testing.T) {
	url, _ := probeServer(t)
	// A large body is checked before it is read. The path of another service must not matter.
	for _, body := range []string{"{}", "{" + strings.Repeat(" ", 32<<10) + "}"} {
		for _, path := range []string{"/", "/service/GraniteServiceVersion20100801/operation/Probe"} {
			for i, target := range probes {
				for j, name := range signingNames {
					_, got := probe(t, url+path, "admin", target, name, body)
					if i == j && got != "{}" || i != j && !strings.Contains(got, "correct service: '"+signingNames[i]+"'") {
						t.Errorf("%s at %s with %d bytes, signed for %s: %s", target, path, len(body), name, got)
					}
				}
			}
		}
	}
}

func TestServicesHaveTheirOwnErrors(t *testing.T) {
	url, auditFile := probeServer(t)
	for i, want := range []struct{ contentType, body, queryError, eventSource string }{
		{"application/x-amz-json-1.0", `{"__type":"com.amazonaws.dynamodb.v20120810#InternalServerError","message":`, "", "dynamodb.amazonaws.com"},
		{"application/x-amz-json-1.1", `{"__type":"InternalServiceException","Message":`, "", "autoscaling.amazonaws.com"},
		{"application/x-amz-json-1.0", `{"__type":"com.amazonaws.cloudwatch#InternalServiceFault","Message":`, "InternalServiceError;Receiver", "monitoring.amazonaws.com"},
	} {
		response, body := probe(t, url, "admin", probes[i], signingNames[i], `{"fail": true}`)
		if h := response.Header; response.StatusCode != http.StatusInternalServerError || !strings.HasPrefix(body, want.body) ||
			h.Get("Content-Type") != want.contentType || h.Get("X-Amzn-Query-Error") != want.queryError {
			t.Errorf("%s: %d %v %s", probes[i], response.StatusCode, h, body)
		}
		if e := events(t, auditFile)[i]; e.EventSource != want.eventSource || e.Operation != "Probe" {
			t.Errorf("%s was audited as %+v", probes[i], e)
		}
	}
}

func TestDynamoDBPermissionsGrantNoOtherService(t *testing.T) {
	url, _ := probeServer(t)
	createGames(t, userClient(t, url, "admin"))
	grant := `{"ResourceArn": "arn:aws:dynamodb:` + apitest.Region + `:000000000000:table/games",
		"Policy": "{\"Statement\": {\"Effect\": \"Allow\", \"Principal\": {\"AWS\": \"*\"}, \"Action\": \"*\", \"Resource\": \"*\"}}"}`
	if exception, text, _ := callAs(t, url, "admin", awsjson.TargetPrefix+"PutResourcePolicy", grant); exception != "" {
		t.Fatal(exception, text)
	}
	for _, user := range []string{"dba", "guest"} {
		for i, want := range []int{http.StatusOK, http.StatusBadRequest, http.StatusForbidden} {
			service := awsjson.ServiceOf(probes[i]).Name
			response, body := probe(t, url, user, probes[i], signingNames[i], "{}")
			if response.StatusCode != want || i > 0 && !strings.Contains(body, "perform: "+service+":Probe on resource: arn:aws:"+service+":") {
				t.Errorf("%s by %s: %d %s", probes[i], user, response.StatusCode, body)
			}
		}
	}
}

func TestServicesHaveTheirOwnMetricLabels(t *testing.T) {
	targets := probeOperations().Targets()
	want := []string{"Probe", "application-autoscaling:Probe", "cloudwatch:Probe"}
	if got := slices.Sorted(targets.Operations()); !slices.Equal(got, want) {
		t.Errorf("the labels are %q", got)
	}
	var seen awsjson.Observation
	handler := awsjson.NewHandler(awsjson.Options{Targets: targets, Observe: func(_ context.Context, o awsjson.Observation) { seen = o }})
	for i, target := range probes {
		r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader("{}"))
		r.Header = http.Header{"X-Amz-Target": {target}, "Content-Type": {"application/json"}}
		handler.ServeHTTP(httptest.NewRecorder(), r)
		if service, operation := seen.Method(); seen.Operation != want[i] || service != awsjson.ServiceOf(target).ID || operation != "Probe" {
			t.Errorf("%s was observed as %+v", target, seen)
		}
	}
}
