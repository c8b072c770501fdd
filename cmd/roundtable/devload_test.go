package main

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/cmd/internal/migrate"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// loadedDev is a process of dev that has reported ready.
type loadedDev struct {
	t   *testing.T
	url string
	// stop returns the standard error.
	stop func() string
}

func startLoaded(t *testing.T, args ...string) loadedDev {
	self, err := os.Executable()
	must.Succeed(t, err)
	cmd := exec.CommandContext(t.Context(), self, append([]string{"dev", "--port=0", "--exit-on-stdin-close", "--load=db"}, args...)...)
	var stderr strings.Builder
	cmd.Env, cmd.Stderr = append(os.Environ(), asProgram+"=1"), &stderr
	stdin, err := cmd.StdinPipe()
	must.Succeed(t, err)
	stdout, err := cmd.StdoutPipe()
	must.Succeed(t, err)
	must.Succeed(t, cmd.Start())
	line, _ := bufio.NewReader(stdout).ReadString('\n') // a refusal prints none
	return loadedDev{t, regexp.MustCompile(`http://[\d.:]+`).FindString(line), func() string {
		if err := errors.Join(stdin.Close(), cmd.Wait()); err != nil {
			fmt.Fprint(&stderr, err)
		}
		return stderr.String()
	}}
}

func (d loadedDev) expect(key, region, operation, request string, wants ...string) {
	d.t.Helper()
	e := dynamo.Endpoint{URL: d.url, Region: region, Client: http.DefaultClient, Credentials: aws.Credentials{AccessKeyID: key, SecretAccessKey: "any"}}
	_, body, err := e.Call(d.t.Context(), awsjson.TargetPrefix+operation, request)
	expectParts(d.t, fmt.Sprint(string(body), err), wants...)
}

func expectParts(t *testing.T, text string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
}

func writeProject(t *testing.T, kind, attributes, properties, seed string) {
	must.Succeed(t, os.MkdirAll("db", 0o700))
	must.Succeed(t, os.WriteFile("db/orders.json", []byte(seed), 0o600))
	must.Succeed(t, os.WriteFile("db/template.yaml", fmt.Appendf(nil, `Resources:
  orders:
    Type: AWS::DynamoDB::%s
    Properties:
      BillingMode: PAY_PER_REQUEST
      KeySchema: [{AttributeName: id, KeyType: HASH}]
      AttributeDefinitions: [{AttributeName: id, AttributeType: S}, %s]
      %s
`, kind, attributes, properties), 0o600))
}

const ordersTable = `{"TableName":"orders"}`

func TestLoadAgainKeepsItems(t *testing.T) {
	const us, stream = "us-east-1", "StreamSpecification: {StreamViewType: %s}\n"
	t.Chdir(t.TempDir())
	writeProject(t, "Table", "", fmt.Sprintf(stream, "NEW_IMAGE")+"  x: {Type: AWS::Serverless::SimpleTable}", `[{"id":"a"}]`)
	expectParts(t, startLoaded(t, "--data=data").stop(), "db/template.yaml: line 9: table x: DescribeTable: ValidationException", "nothing was loaded")
	if _, err := os.Stat("data"); err == nil {
		t.Error("a refused definition has changed the data directory")
	}

	writeProject(t, "Table", "", fmt.Sprintf(stream, "NEW_IMAGE"), `[{"id":"a","n":1},{"id":"a","n":2}]`)
	d := startLoaded(t, "--data=data")
	d.expect("k", us, "Scan", ordersTable, `"n":{"N":"2"}`)
	d.expect("k", us, "PutItem", `{"TableName":"orders","Item":{"id":{"S":"a"},"n":{"N":"3"}}}`, "{}")
	expectParts(t, d.stop(), "created table orders with 1 item", "repeats a key")

	writeProject(t, "Table", "{AttributeName: n, AttributeType: N}", fmt.Sprintf(stream, "KEYS_ONLY")+`
      GlobalSecondaryIndexes: [{IndexName: byN, KeySchema: [{AttributeName: n, KeyType: HASH}], Projection: {ProjectionType: ALL}}]
      TimeToLiveSpecification: {AttributeName: expires, Enabled: true}
      PointInTimeRecoverySpecification: {PointInTimeRecoveryEnabled: true}
      Tags: [{Key: team, Value: shop}]
  users: {Type: AWS::Serverless::SimpleTable}`, `[{"id":"a","n":1},{"id":"b","n":4}]`)
	d = startLoaded(t, "--data=data")
	d.expect("k", us, "Scan", `{"TableName":"orders","IndexName":"byN"}`, `"n":{"N":"3"}`, `"n":{"N":"4"}`)
	d.expect("k", us, "DescribeTimeToLive", ordersTable, "expires")
	d.expect("k", us, "DescribeContinuousBackups", ordersTable, `"PointInTimeRecoveryStatus":"ENABLED"`)
	expectParts(t, d.stop(), "added the index byN", "added the tag team=shop", "kept table orders and added 1 item", "created table users",
		"line 2: table orders: the change of the stream from NEW_IMAGE to KEYS_ONLY is not applied")

	d = startLoaded(t, "--data=data")
	if log := d.stop(); strings.Contains(log, "added the") || strings.Contains(log, "index") {
		t.Errorf("the same files have changed something:\n%s", log)
	}
}

func TestLoadAgainKeepsDeletions(t *testing.T) {
	const us, deleteA = "us-east-1", `{"TableName":"orders","Key":{"id":{"S":"a"}}}`
	for _, mode := range []string{"--isolate-access-keys=false", "--isolate-access-keys"} {
		t.Chdir(t.TempDir())
		start := func(seed string, count int) loadedDev {
			writeProject(t, "Table", "", "", seed)
			d := startLoaded(t, "--data=data", mode)
			d.expect("k", us, "Scan", ordersTable, fmt.Sprintf(`"Count":%d`, count))
			return d
		}
		d := start(`[{"id":"a"},{"id":"b"}]`, 2)
		d.expect("k", us, "DeleteItem", deleteA, "{}")
		d.stop()

		const edited = `[{"id":"a"},{"id":"b","n":1},{"id":"c"}]`
		d = start(edited, 2)
		d.expect("k", us, "DeleteTable", ordersTable, "TableDescription")
		expectParts(t, d.stop(), "kept table orders and added 1 item", "the change of 1 item in its seeds is not applied")
		expectParts(t, start(edited, 3).stop(), "created table orders with 3 items")
	}
}

func TestLoadAgainNamesChanges(t *testing.T) {
	const index = "GlobalSecondaryIndexes: [{IndexName: byID, KeySchema: [{AttributeName: id, KeyType: HASH}], Projection: {ProjectionType: ALL}, "
	const table = "Properties: {KeySchema: [{AttributeName: id, KeyType: HASH}], AttributeDefinitions: [{AttributeName: id, AttributeType: S}], "
	t.Chdir(t.TempDir())
	start := func(n int, recovery bool, tags string) loadedDev {
		writeProject(t, "Table", "", fmt.Sprintf(`OnDemandThroughput: {MaxReadRequestUnits: %[1]d}
      WarmThroughput: {ReadUnitsPerSecond: 1300%[1]d}
      PointInTimeRecoverySpecification: {PointInTimeRecoveryEnabled: true, RecoveryPeriodInDays: %[1]d}
      Tags: [%[3]s]
      `+index+`OnDemandThroughput: {MaxWriteRequestUnits: %[1]d}, WarmThroughput: {WriteUnitsPerSecond: 500%[1]d}}]
  fixed: {Type: AWS::DynamoDB::Table, `+table+`ProvisionedThroughput: {ReadCapacityUnits: 1, WriteCapacityUnits: 1},
    PointInTimeRecoverySpecification: {PointInTimeRecoveryEnabled: %[2]v}, `+index+`ProvisionedThroughput: {ReadCapacityUnits: %[1]d, WriteCapacityUnits: 1}}]}}
  plain: {Type: AWS::Serverless::SimpleTable}`, n, recovery, tags), `{"id":"a"}`)
		return startLoaded(t, "--data=data")
	}
	const tag, us = "{Key: k, Value: v}", "us-east-1"
	expectParts(t, start(5, true, tag).stop(), "created table plain")
	if log := start(5, true, tag).stop(); strings.Contains(log, "not applied") || strings.Contains(log, "added the") || !strings.Contains(log, "kept table plain") {
		t.Errorf("the same files:\n%s", log)
	}
	d := start(5, true, tag)
	d.expect("k", us, "UpdateTable", `{"TableName":"plain","DeletionProtectionEnabled":true}`, "TableDescription")
	d.expect("k", us, "UpdateTimeToLive", `{"TableName":"plain","TimeToLiveSpecification":{"AttributeName":"t","Enabled":true}}`, "Enabled")
	d.expect("k", us, "UpdateContinuousBackups", `{"TableName":"plain","PointInTimeRecoverySpecification":{"PointInTimeRecoveryEnabled":true}}`, "ENABLED")
	d.stop()
	expectParts(t, start(7, false, "").stop(), "protection from true to false", "TTL from t to none", "table plain: the change of point-in-time",
		"of MaxReadRequestUnits from 5 to 7", "ReadUnitsPerSecond from 13005 to 13007",
		"RecoveryPeriodInDays from 5 to 7", "the removal of the tag k=v", "MaxWriteRequestUnits of the index byID from 5 to 7", "byID from 5005 to 5007",
		"recovery from enabled to disabled", "the capacity of the index byID from 5 RCU")
}

func TestLoadSplitsBatchesAndItems(t *testing.T) {
	t.Chdir(t.TempDir())
	const put = `":[{"PutRequest":{"Item":{"id":{"S":"a"}}}}]}`
	writeProject(t, "Table", "", "\n  users: {Type: AWS::Serverless::SimpleTable}", `{"orders`+put+`{"id":"b"}[{"users`+put+"]")
	expectParts(t, startLoaded(t, "--in-memory").stop(), "created table orders with 2 items", "created table users with 1 item")
}

func TestLoadFillsEveryKeyAndFollowsReset(t *testing.T) {
	t.Chdir(t.TempDir())
	writeProject(t, "GlobalTable", "", "Replicas: [{Region: a}, {Region: b, PointInTimeRecoverySpecification: {PointInTimeRecoveryEnabled: true}}, {Region: c}]", `{"id":"seed"}`)
	d := startLoaded(t, "--regions=a,b", "--isolate-access-keys")
	d.expect("one", "b", "DescribeContinuousBackups", ordersTable, `"PointInTimeRecoveryStatus":"ENABLED"`)
	d.expect("one", "b", "DeleteItem", `{"TableName":"orders","Key":{"id":{"S":"seed"}},"ReturnValues":"ALL_OLD"}`, "seed")
	response, err := http.Post(d.url+"/dev/reset", "", strings.NewReader(`{"accessKeyId":"one"}`))
	must.Succeed(t, err)
	must.Succeed(t, response.Body.Close())
	d.expect("one", "b", "Scan", ordersTable, "seed")
	expectParts(t, d.stop(), "created table orders in a, b with 1 item", "it has no replica in c")
}

func TestLoadIsNotThrottled(t *testing.T) {
	t.Chdir(t.TempDir())
	var seed strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&seed, `{"id":"%d"}`, i)
	}
	writeProject(t, "Table", "", "OnDemandThroughput: {MaxWriteRequestUnits: 1}", seed.String())
	d := startLoaded(t, "--in-memory", "--throttling=enforce")
	large := `{"TableName":"orders","Item":{"id":{"S":"a"},"text":{"S":"` + strings.Repeat("x", 300_000) + `"}}}`
	d.expect("k", "us-east-1", "PutItem", large, "{}")
	d.expect("k", "us-east-1", "PutItem", large, "ThrottlingException")
	expectParts(t, d.stop(), "created table orders with 1000 items")
}

// failingListener has no connection, but does not wait for one.
type failingListener struct{ net.Listener }

func (failingListener) Accept() (net.Conn, error) { return nil, net.ErrClosed }
func (failingListener) Close() error              { return nil }

func TestLoadHoldsClientsBack(t *testing.T) {
	for _, content := range []*migrate.Load{nil, {}} {
		synctest.Test(t, func(t *testing.T) {
			c, accepted := process.Config{API: failingListener{}}, make(chan error, 1)
			(&devLoad{content: content}).hold(&c)
			go func() {
				_, err := c.API.Accept()
				accepted <- err
			}()
			if synctest.Wait(); (len(accepted) == 0) != (content != nil) {
				t.Errorf("with the load %v, Accept has returned %d times", content, len(accepted))
			}
			must.Succeed(t, c.API.Close())
			<-accepted
		})
	}
}
