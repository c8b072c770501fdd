package integration

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	ddbtypes "github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	sdk "github.com/aws/aws-sdk-go-v2/service/lambda"
	"github.com/aws/aws-sdk-go-v2/service/lambda/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/destination/kinesis/kinesistest"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/service"
)

// tenant is an account with a table that has a stream.
type tenant struct {
	processtest.Caller
	t      *testing.T
	node   *processtest.Node
	lambda *sdk.Client
	stream string
}

func newTenant(t *testing.T, n *processtest.Node, c processtest.Caller) *tenant {
	a := &tenant{Caller: c, t: t, node: n.As(c), lambda: sdk.NewFromConfig(n.Config(c))}
	a.stream = a.createTable(table)
	return a
}

// createTable returns the ARN of the table's stream.
func (a *tenant) createTable(name string) string {
	a.node.CreateTable(name, func(in *dynamodb.CreateTableInput) {
		in.StreamSpecification = &ddbtypes.StreamSpecification{StreamEnabled: new(true), StreamViewType: ddbtypes.StreamViewTypeNewImage}
	})
	return *must.Get(a.node.Client.DescribeTable(a.t.Context(), &dynamodb.DescribeTableInput{TableName: &name})).Table.LatestStreamArn
}

func (a *tenant) put(key string) { a.node.Put(table, processtest.Item{"pk": processtest.S(key)}) }

// setGrant takes the verb grant or revoke.
func (a *tenant) setGrant(verb, kind, name string) {
	a.t.Helper()
	_, text := a.node.Operate(processtest.Operator, "POST /accounts/"+a.Account+"/"+verb+"?kind="+kind+"&name="+url.QueryEscape(name))
	has(a.t, text, `"quotas"`)
}

func (a *tenant) mapTo(stream, function string) (*sdk.CreateEventSourceMappingOutput, error) {
	return a.lambda.CreateEventSourceMapping(a.t.Context(), &createInput{EventSourceArn: &stream, FunctionName: &function, StartingPosition: types.EventSourcePositionLatest})
}

func (a *tenant) mappings() []types.EventSourceMappingConfiguration {
	return must.Get(a.lambda.ListEventSourceMappings(a.t.Context(), &sdk.ListEventSourceMappingsInput{})).EventSourceMappings
}

// save lists the table's one resource of a kind as a region's backup does, and returns the function that restores it.
func (a *tenant) save(name string) (restore func() (note string)) {
	kinds := service.UseAll[regionrestore.Kind](a.node.Env())
	kind := kinds[slices.IndexFunc(kinds, func(k regionrestore.Kind) bool { return k.Name == name })]
	var saved []byte
	must.Succeed(a.t, kind.List(a.t.Context(), a.node.Node().Catalog().State().Tables, func(t *catalog.Table, _ string, spec any) {
		if t.Member() == a.Account {
			saved = must.Get(json.Marshal(spec))
		}
	}))
	return func() string {
		state, note, err := kind.Restore(a.t.Context(), a.node.Record(table), saved)
		if err != nil || state != regionrestore.Disabled {
			a.t.Fatalf("restore %s: %s, %v", saved, state, err)
		}
		return note
	}
}

func has(t *testing.T, text string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(text, w) {
			t.Errorf("got %s, want %s in it", text, w)
		}
	}
}

// eventLog is a function that keeps its events.
type eventLog struct {
	mu     sync.Mutex
	events string
}

func (l *eventLog) RoundTrip(r *http.Request) (*http.Response, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events += string(must.Get(io.ReadAll(r.Body)))
	return succeed{}.RoundTrip(r)
}

func (l *eventLog) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.events, text)
}

func runTenants(t *testing.T, test func(t *testing.T, d *processtest.Deployment, log *eventLog, shop *tenant)) {
	t.Parallel()
	log, withAccounts := new(eventLog), processtest.WithAccounts(t)
	urls := []string{"notify=http://a.test,other=http://b.test"}
	for i := range trigger.MaxTableMappings {
		urls = append(urls, fmt.Sprintf("f%d=http://c.test", i))
	}
	processtest.Run(t, processtest.Options{Partitions: 1, Configure: func(c *process.Config) {
		withAccounts(c)
		c.Destinations.Functions = trigger.Config{URLs: urls, Transport: log}
	}}, func(t *testing.T, d *processtest.Deployment) {
		test(t, d, log, newTenant(t, d.At("eu"), d.At("eu").CreateAccount("shop")))
	})
}

func TestMappingsBelongToTheirAccount(t *testing.T) {
	runTenants(t, func(t *testing.T, d *processtest.Deployment, log *eventLog, shop *tenant) {
		n, ctx := d.At("eu"), t.Context()
		bank, management := newTenant(t, n, n.CreateAccount("bank")), newTenant(t, n, processtest.Operator)
		for _, name := range []string{"notify", "missing"} {
			_, err := shop.mapTo(shop.stream, name)
			refused(t, err, "403 AccessDeniedException", "roundtable account grant "+shop.Account+" function")
		}
		shop.setGrant("grant", "function", "not*")
		bank.setGrant("grant", "function", "notify")
		m := must.Get(shop.mapTo(shop.stream, "notify"))
		has(t, *m.FunctionArn+*m.EventSourceMappingArn, shop.Account+":function:notify", shop.Account+":event-source-mapping:")
		shop.put("first")
		d.Await("the event", func() bool { return log.has(`"eventSourceARN":"` + arn.Table("eu", shop.Account, table) + "/stream/") })

		for _, other := range []*tenant{bank, management} {
			own := must.Get(other.mapTo(other.stream, "notify"))
			if all := other.mappings(); len(all) != 1 || *all[0].UUID != *own.UUID {
				t.Errorf("account %s lists %d mappings", other.Account, len(all))
			}
			_, get := other.lambda.GetEventSourceMapping(ctx, &sdk.GetEventSourceMappingInput{UUID: m.UUID})
			_, update := other.lambda.UpdateEventSourceMapping(ctx, &sdk.UpdateEventSourceMappingInput{UUID: m.UUID, Enabled: new(false)})
			_, remove := other.lambda.DeleteEventSourceMapping(ctx, &sdk.DeleteEventSourceMappingInput{UUID: m.UUID})
			_, tags := other.lambda.ListTags(ctx, &sdk.ListTagsInput{Resource: new(strings.Replace(*own.EventSourceMappingArn, *own.UUID, *m.UUID, 1))})
			for _, err := range []error{get, update, remove, tags} {
				refused(t, err, "404 ResourceNotFoundException", "does not exist")
			}
			for _, stream := range []string{shop.stream, strings.Replace(shop.stream, shop.Account+":table/", other.Account+":table/"+shop.Account+":", 1)} {
				_, err := other.mapTo(stream, "notify")
				refused(t, err, "400 InvalidParameterValueException", "must be a DynamoDB stream")
			}
		}

		update := func(in sdk.UpdateEventSourceMappingInput) error {
			in.UUID = m.UUID
			_, err := shop.lambda.UpdateEventSourceMapping(ctx, &in)
			return err
		}
		refused(t, update(sdk.UpdateEventSourceMappingInput{FunctionName: new("other")}), "403 AccessDeniedException", "no grant for function")
		shop.setGrant("grant", "bucket", "failures/shop/*")
		refused(t, update(sdk.UpdateEventSourceMappingInput{DestinationConfig: onFailure("arn:aws:s3:::failures/shop2")}), "403 AccessDeniedException", "no grant for bucket")
		must.Succeed(t, update(sdk.UpdateEventSourceMappingInput{DestinationConfig: onFailure("arn:aws:s3:::failures/shop")}))

		// A revocation pauses delivery, and loses nothing.
		shop.setGrant("revoke", "function", "not*")
		shop.put("second")
		d.Await("the problem", func() bool {
			return strings.Contains(*shop.mappings()[0].LastProcessingResult, "roundtable account grant")
		})
		if log.has("second") {
			t.Error("the function was invoked without a grant")
		}
		must.Succeed(t, update(sdk.UpdateEventSourceMappingInput{Enabled: new(false)}))
		refused(t, update(sdk.UpdateEventSourceMappingInput{Enabled: new(true)}), "403 AccessDeniedException", "no grant for function")
		shop.setGrant("grant", "function", "notify")
		must.Succeed(t, update(sdk.UpdateEventSourceMappingInput{Enabled: new(true)}))
		d.Await("the held event", func() bool { return log.has("second") })

		restore := shop.save("trigger")
		must.Get(shop.lambda.DeleteEventSourceMapping(ctx, &sdk.DeleteEventSourceMappingInput{UUID: m.UUID}))
		restore()
		restored := shop.mappings()[0]
		if *restored.EventSourceArn != shop.stream || *restored.FunctionArn != *m.FunctionArn {
			t.Errorf("restored a mapping from %s to %s", *restored.EventSourceArn, *restored.FunctionArn)
		}

		// Operators manage all mappings, by the qualified names of their tables.
		operate := func(path, body string) string {
			_, text := n.Send(processtest.Operator, opsguard.Service, "POST "+n.OperationsURL+path, http.Header{}, body)
			return text
		}
		has(t, operate("/triggers/"+*restored.UUID+"/update", `{"Enabled": true}`), `"Enabled"`, shop.Account+":orders", shop.Account+":event-source-mapping:")
		create := `{"Table": "` + shop.Account + `:orders", "FunctionName": "other", "StartingPosition": "LATEST"}`
		has(t, operate("/triggers", create), "no grant for function")
		shop.setGrant("grant", "function", "other")
		has(t, operate("/triggers", create), shop.stream, shop.Account+":function:other")
	})
}

func TestOneAccountCannotUseUpTheMappings(t *testing.T) {
	runTenants(t, func(t *testing.T, d *processtest.Deployment, _ *eventLog, shop *tenant) {
		bank := newTenant(t, d.At("eu"), d.At("eu").CreateAccount("bank"))
		shop.setGrant("grant", "function", "*")
		bank.setGrant("grant", "function", "notify")
		stream := shop.stream
		for i := 1; i <= trigger.MaxMemberMappings; i++ {
			if must.Get(shop.mapTo(stream, fmt.Sprint("f", i%trigger.MaxTableMappings))); i%trigger.MaxTableMappings == 0 {
				stream = shop.createTable(fmt.Sprint("table", i))
			}
		}
		_, err := shop.mapTo(stream, "notify")
		refused(t, err, "400 InvalidParameterValueException", "A member account can have at most")
		must.Get(bank.mapTo(bank.stream, "notify"))
	})
}

func TestMappingsOfAClosedAccountAreDeleted(t *testing.T) {
	runTenants(t, func(t *testing.T, d *processtest.Deployment, _ *eventLog, shop *tenant) {
		n := d.At("eu")
		bank := newTenant(t, n, n.CreateAccount("bank"))
		for _, a := range []*tenant{shop, bank} {
			a.setGrant("grant", "function", "notify")
			must.Get(a.mapTo(a.stream, "notify"))
			must.Get(a.node.Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: new(table)}))
		}
		d.Await("the closing", func() bool {
			status, _ := n.Operate(processtest.Operator, "POST /accounts/"+shop.Account+"/close")
			return status == http.StatusOK
		})
		listed := func() bool {
			_, text := n.Operate(processtest.Operator, "GET /triggers")
			has(t, text, bank.stream)
			return strings.Contains(text, shop.stream)
		}
		if time.Sleep(time.Minute); !listed() {
			t.Error("the mapping was deleted while a closing could still be refused")
		}
		if time.Sleep(2*time.Minute + 10*time.Second); listed() {
			t.Error("the closed account still has its mapping")
		}
	})
}

func TestKinesisNeedsAGrant(t *testing.T) {
	t.Parallel()
	runKinesis(t, processtest.Options{Partitions: 1, Configure: processtest.WithAccounts(t)}, func(r *kinesisRig) {
		t, n := r.t, r.n
		shop := newTenant(t, n, n.CreateAccount("shop"))
		call := func(c processtest.Caller, verb, table, stream string) string {
			_, text := n.Call(c, verb+"KinesisStreamingDestination", `{"TableName": "`+table+`", "StreamArn": "`+kinesistest.ARNPrefix+stream+`"}`)
			return text
		}
		for _, stream := range []string{"changes", "missing"} {
			has(t, call(shop.Caller, "Enable", table, stream), "AccessDeniedException", "roundtable account grant "+shop.Account+" kinesis")
		}
		shop.setGrant("grant", "kinesis", "changes")
		has(t, call(shop.Caller, "Enable", table, "changes"), `"TableName":"orders"`, "ENABLING")
		r.n, r.stream = shop.node, "changes"
		r.await(ddbtypes.DestinationStatusActive)
		if others := r.destinations(n); len(others) > 0 {
			t.Errorf("the management account's table has %v", others)
		}
		has(t, call(processtest.Operator, "Disable", shop.Account+":orders", "changes"), "ValidationException", "tableName")
		shop.put("first")
		r.d.Await("the record", func() bool { return len(r.service.Records("changes")) == 1 })
		has(t, string(r.service.Records("changes")[0].Data), `"tableName":"orders","tableArn":"`+arn.Table("eu", shop.Account, table)+`"`)

		shop.setGrant("revoke", "kinesis", "changes")
		shop.put("second")
		time.Sleep(5 * time.Second)
		if has(t, r.await(ddbtypes.DestinationStatusActive), "paused", "roundtable account grant"); len(r.service.Records("changes")) != 1 {
			t.Error("a record was sent without a grant")
		}
		shop.setGrant("grant", "kinesis", "*")
		r.d.Await("the held record", func() bool { return len(r.service.Records("changes")) == 2 })

		restore := shop.save("kinesis")
		r.disable()
		has(t, restore(), "--table-name orders ", "in account "+shop.Account)
	})
}

func TestOperatorSendsAMembersTableToKafka(t *testing.T) {
	t.Parallel()
	runKafka(t, processtest.Options{Partitions: 1, Configure: processtest.WithAccounts(t)}, func(r *kafkaRig) {
		t, n := r.t, r.n
		shop := newTenant(t, n, n.CreateAccount("shop"))
		path := "/kafka/events/create?to=main&topic=changes&source=" + shop.Account + "%3Aorders"
		_, text := n.Operate(shop.Caller, "POST "+path)
		has(t, text, "only the management account")

		// An operator who may read only the management account's tables is refused.
		users, name := iam.NewFromConfig(n.Config(processtest.Operator)), new("limited")
		must.Get(users.CreateUser(t.Context(), &iam.CreateUserInput{UserName: name}))
		must.Get(users.PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{UserName: name, PolicyName: name, PolicyDocument: new(
			`{"Version": "2012-10-17", "Statement": [` + allow("roundtable:*", "*") + "," + allow("dynamodb:*", arn.Table("eu", processtest.Operator.Account, "*")) + `]}`)}))
		key := must.Get(users.CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: name})).AccessKey
		_, text = n.Operate(processtest.Caller{Key: *key.AccessKeyId, Secret: *key.SecretAccessKey}, "POST "+path)
		has(t, text, "dynamodb:Scan on resource: "+arn.Table("eu", shop.Account, table))

		resource := new(arn.Table("eu", shop.Account, table))
		must.Get(shop.node.Client.PutResourcePolicy(t.Context(), &dynamodb.PutResourcePolicyInput{ResourceArn: resource, Policy: new(
			`{"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Principal": "*", "Action": "dynamodb:Query", "Resource": "` + *resource + `"}]}`)}))
		_, text = n.Operate(processtest.Operator, "POST "+path)
		has(t, text, "explicit deny in a resource-based policy")
		must.Get(shop.node.Client.DeleteResourcePolicy(t.Context(), &dynamodb.DeleteResourcePolicyInput{ResourceArn: resource}))

		r.request(http.MethodPost, path)
		r.put("of the management account", 0)
		r.n = shop.node
		r.write()
		r.expectDelivery()
	})
}

func TestOperatorCopiesAMembersTableToAWarehouse(t *testing.T) {
	runZeroETL(t, processtest.Options{Partitions: 1, Configure: processtest.WithAccounts(t)}, func(r *zeroETLRig) {
		shop := newTenant(r.T, r.node, r.node.CreateAccount("shop"))
		must.Get(r.node.Backups().EnablePITR(r.Context(), shop.Account+":orders", 0))
		_, text := r.node.Operate(processtest.Operator, "POST /integrations/copy/create?warehouse=reports&source="+shop.Account+"%3Aorders")
		has(r.T, text, `"_`+shop.Account+`_orders"`)
		r.put("management", "a")
		r.node = shop.node
		r.put("shop", "a", "b")
		r.sync()
	})
}
