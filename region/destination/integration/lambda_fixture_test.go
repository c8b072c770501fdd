package integration

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	ddbtypes "github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	sdk "github.com/aws/aws-sdk-go-v2/service/lambda"
	"github.com/aws/aws-sdk-go-v2/service/lambda/types"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/process"
)

const functionPrefix = "arn:aws:lambda:eu:000000000000:function:"

// lambdaRig is one node with the functions "notify", "index" and "other", and the user "admin".
type lambdaRig struct {
	*processtest.Deployment
	t        *testing.T
	node     *processtest.Node
	auditLog string
}

type succeed struct{}

func (succeed) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("null"))}, nil
}

// runLambdaAPI starts a region. users maps names, which are also access keys, to policy statements.
func runLambdaAPI(t *testing.T, users map[string][]string, test func(*testing.T, *lambdaRig)) {
	entries := []string{userEntry("admin", allow("*", "*"))}
	for name, statements := range users {
		entries = append(entries, userEntry(name, statements...))
	}
	keys, auditLog := filepath.Join(t.TempDir(), "users.json"), filepath.Join(t.TempDir(), "audit.json")
	must.Succeed(t, os.WriteFile(keys, []byte(`{"Users":{`+strings.Join(entries, ",")+`}}`), 0o600))
	processtest.Run(t, processtest.Options{Partitions: 1, Configure: func(c *process.Config) {
		c.Credentials, c.AuditLog, c.OperationsOnAPI = keys, auditLog, true
		c.Destinations.Functions = trigger.Config{URLs: []string{"notify=http://a.test,index=http://b.test,other=http://c.test"}, Transport: succeed{}}
	}}, func(t *testing.T, d *processtest.Deployment) {
		r := &lambdaRig{Deployment: d, t: t, node: d.At("eu"), auditLog: auditLog}
		r.node.Client = r.node.ClientAs("admin", "secret")
		test(t, r)
	})
}

func userEntry(name string, statements ...string) string {
	return fmt.Sprintf(`%q:{"AccessKeys":[{"AccessKeyId":%[1]q,"SecretAccessKey":"secret"}],"Policies":[{"Statement":[%s]}]}`, name, strings.Join(statements, ","))
}

func allow(action, resource string, condition ...string) string {
	s := fmt.Sprintf(`{"Effect":"Allow","Action":%q,"Resource":%q`, action, resource)
	for _, c := range condition {
		s += `,"Condition":` + c
	}
	return s + "}"
}

func deny(action, resource string, condition ...string) string {
	return strings.Replace(allow(action, resource, condition...), "Allow", "Deny", 1)
}

func (r *lambdaRig) as(user string) *sdk.Client {
	return sdk.New(sdk.Options{
		Region: "eu", BaseEndpoint: &r.node.URL, HTTPClient: r.HTTP, RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider(user, "secret", ""),
	})
}

// stream creates a table, and returns the ARN of its stream.
func (r *lambdaRig) stream(table string, view ddbtypes.StreamViewType) string {
	r.node.CreateTable(table, func(in *dynamodb.CreateTableInput) {
		in.StreamSpecification = &ddbtypes.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: view}
	})
	out, err := r.node.Client.DescribeTable(r.t.Context(), &dynamodb.DescribeTableInput{TableName: &table})
	must.Succeed(r.t, err)
	return *out.Table.LatestStreamArn
}

type createInput = sdk.CreateEventSourceMappingInput

func (r *lambdaRig) create(user, stream, function string, changes ...func(*createInput)) (*sdk.CreateEventSourceMappingOutput, error) {
	in := &createInput{EventSourceArn: &stream, FunctionName: &function, StartingPosition: types.EventSourcePositionLatest}
	for _, change := range changes {
		change(in)
	}
	return r.as(user).CreateEventSourceMapping(r.t.Context(), in)
}

// remove deletes a mapping, and waits until the user can see that it is gone.
func (r *lambdaRig) remove(user string, uuid *string) {
	r.t.Helper()
	out, err := r.as(user).DeleteEventSourceMapping(r.t.Context(), &sdk.DeleteEventSourceMappingInput{UUID: uuid})
	if must.Succeed(r.t, err); *out.State != "Deleting" {
		r.t.Errorf("state after delete: %s", *out.State)
	}
	r.Await("the mapping is deleted", func() bool {
		_, err := r.as(user).GetEventSourceMapping(r.t.Context(), &sdk.GetEventSourceMappingInput{UUID: uuid})
		return errors.As(err, new(*types.ResourceNotFoundException))
	})
}

func onFailure(arn string) *types.DestinationConfig {
	return &types.DestinationConfig{OnFailure: &types.OnFailure{Destination: &arn}}
}

// refused checks an error's status and name, as in "404 ResourceNotFoundException", and its message.
func refused(t *testing.T, err error, want, text string) {
	t.Helper()
	api, _ := errors.AsType[smithy.APIError](err)
	response, _ := errors.AsType[*smithyhttp.ResponseError](err)
	if api == nil || response == nil || fmt.Sprint(response.HTTPStatusCode(), " ", api.ErrorCode()) != want || !strings.Contains(api.ErrorMessage(), text) {
		t.Errorf("got %v, want %s with %q", err, want, text)
	}
}
