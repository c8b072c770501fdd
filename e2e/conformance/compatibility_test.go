package conformance

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/e2e/clients/known"
)

var rewrite = flag.Bool("rewrite", false, "write docs/COMPATIBILITY.md anew")

const compatibilityFile = "../../docs/COMPATIBILITY.md"

// operation is one of the API's, as the AWS SDK knows it.
type operation struct {
	name       string
	parameters []string
}

// operations is all operations of both APIs in order of name.
func operations(t *testing.T) []operation {
	t.Helper()
	return append(operationsOf(reflect.TypeFor[*dynamodb.Client]()), operationsOf(reflect.TypeFor[*dynamodbstreams.Client]())...)
}

func operationsOf(client reflect.Type) []operation {
	var all []operation
	for i := range client.NumMethod() {
		m := client.Method(i)
		if m.Type.NumIn() != 4 || m.Type.In(1) != reflect.TypeFor[context.Context]() || m.Type.In(2).Kind() != reflect.Pointer {
			continue
		}
		in := m.Type.In(2).Elem()
		if in.Name() != m.Name+"Input" {
			continue
		}
		op := operation{name: m.Name}
		for f := range in.Fields() {
			if f.IsExported() && !f.Anonymous {
				op.parameters = append(op.parameters, f.Name)
			}
		}
		slices.Sort(op.parameters)
		all = append(all, op)
	}
	return all
}

// has reports whether the endpoint has an operation. One that it does not have it has
// to name.
func has(t *testing.T, name string) bool {
	t.Helper()
	_, body, err := endpoint.Call(t.Context(), name, `{}`)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(body), "UnknownOperationException") {
		return true
	}
	if !strings.Contains(string(body), "Roundtable does not support "+name+" yet") {
		t.Errorf("%s is not there, and is answered %s", name, body)
	}
	return false
}

// shown is the parameters that cases use, by operation and parameter.
func shown(t *testing.T) map[string]bool {
	t.Helper()
	used := map[string]bool{}
	for _, script := range readScripts(t) {
		for _, c := range script.Cases {
			for _, step := range c.Steps {
				var members map[string]json.RawMessage
				used[step.Operation] = true
				// What is no JSON shows no parameter.
				_ = json.Unmarshal([]byte(previous.ReplaceAllString(step.Body, "0")), &members)
				for name := range members {
					used[step.Operation+"."+name] = true
				}
			}
		}
	}
	// TestTableLife deletes; what regions share needs two of them, which the
	// tests of region/process and e2e/clients have.
	for _, at := range []string{"DeleteTable", "DeleteTable.TableName", "UpdateTable.ReplicaUpdates", "CreateTable.GlobalTableSettingsReplicationMode"} {
		used[at] = true
	}
	return used
}

// TestCompatibility holds docs/COMPATIBILITY.md to the truth: every operation
// and parameter of the SDK has a row; what is called supported is shown by a
// case; what is called not yet is refused; and the file says all of it.
func TestCompatibility(t *testing.T) {
	if os.Getenv("ENDPOINT") != "" {
		t.Skip("what is compared is this tree")
	}
	table := Table{Name: "conf-refused", Keys: []Key{{"pk", "S"}}}
	if err := endpoint.Create(t.Context(), table); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := endpoint.Drop(context.Background(), table); err != nil {
			t.Error(err)
		}
	})
	used, unread := shown(t), maps.Clone(Notes)
	note := func(at string, there bool) Note {
		n, ok := Notes[at]
		delete(unread, at)
		if !ok && there {
			n.Support = Supported
		} else if !ok {
			n.Support = NotYet
		}
		return n
	}
	var text strings.Builder
	text.WriteString(compatibilityHead)
	counts := map[Support]int{}
	all := operations(t)
	for _, op := range all {
		there := has(t, op.name)
		n := note(op.name, there)
		counts[n.Support]++
		if n.Support != NotYet && !there {
			t.Errorf("%s is called %s and is not there", op.name, n.Support)
		}
		if there && !used[op.name] {
			t.Errorf("no case shows %s", op.name)
		}
		fmt.Fprintf(&text, "| %s | | %s | %s |\n", op.name, n.Support, n.Text)
		if !there || passedOver[op.name] {
			continue
		}
		for _, parameter := range op.parameters {
			at := op.name + "." + parameter
			n := note(at, true)
			if n.Support != NotYet && !used[at] {
				t.Errorf("no case shows %s", at)
			}
			if n.Refused != "" {
				refused(t, at, op.name, n.Refused)
			} else if n.Support == NotYet {
				t.Errorf("%s is called not yet, and no request shows it", at)
			}
			fmt.Fprintf(&text, "| | %s | %s | %s |\n", parameter, n.Support, n.Text)
		}
	}
	for at := range unread {
		t.Errorf("a note is about %s, which the API does not have", at)
	}
	fmt.Fprintf(&text, "\nOf %d operations, %d are supported, %d differ and %d are not implemented yet.\n",
		len(all), counts[Supported], counts[Differs], counts[NotYet])
	writeNotPortable(&text)
	text.WriteString(lambdaSection + kmsSection)
	writeClients(t, &text)
	if *rewrite {
		if err := os.WriteFile(compatibilityFile, []byte(text.String()), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	written, err := os.ReadFile(compatibilityFile)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Split(string(written), "\n"), strings.Split(text.String(), "\n")); diff != "" {
		t.Errorf("docs/COMPATIBILITY.md is not what is true; go test ./e2e/conformance -run TestCompatibility -rewrite writes it (-written +true):\n%s", diff)
	}
}

func writeNotPortable(text *strings.Builder) {
	text.WriteString(notPortableHead)
	for _, n := range notPortable {
		fmt.Fprintf(text, "| %s | %s |\n", n.where, n.accepted)
	}
}

const notPortableHead = `
## Not portable

Roundtable accepts these requests and does what they ask. DynamoDB rejects them, so avoid them in code that must also run on AWS.

| where | accepted |
|---|---|
`

// kmsSection has no cases, because they call only DynamoDB. Package region/kms tests it.
const kmsSection = `
## KMS

The API port answers one KMS operation, DescribeKey, for the default key that ` + "`SSEDescription` names (`alias/aws/dynamodb`)" + `.
[Terraform](terraform.md) calls it for a table replica. See [encryption](encryption.md).
`

// writeClients writes which clients are known to work, which e2e/clients shows.
func writeClients(t *testing.T, text *strings.Builder) {
	t.Helper()
	text.WriteString(clientsHead)
	for _, c := range known.Clients {
		version, err := c.Version("../clients")
		if err != nil {
			t.Error(err)
		}
		fmt.Fprintf(text, "| %s | %s | %s | [%s](../e2e/clients/%[4]s) |\n", c.Language, c.Name, version, c.Shown)
	}
	text.WriteString(terraformNote)
}

// terraformNote is not among known.Clients, because e2e/terraform runs it.
const terraformNote = `
[Terraform's AWS provider](terraform.md) is tested separately, with OpenTofu: [e2e/terraform](../e2e/terraform) applies, changes, imports
and destroys a global table in three regions.
`

// lambdaSection has no cases, because Lambda's protocol is REST. Package region/lambda tests it.
const lambdaSection = `
## Lambda event source mappings

The API port also serves the part of Lambda's API that manages [triggers](triggers.md). The event source must be a DynamoDB
stream of this region. The tests in [region/lambda](../region/lambda) call it with the AWS SDK. Functions cannot be created here.

| operation | support | notes |
|---|---|---|
| CreateEventSourceMapping | differs | the operator configures the function; the caller's permissions replace the execution role; the on-failure destination must be a bucket; tumbling windows, ` + "`KMSKeyArn` and `MetricsConfig`" + ` are rejected |
| UpdateEventSourceMapping | differs | see CreateEventSourceMapping |
| GetEventSourceMapping | supported |  |
| ListEventSourceMappings | supported |  |
| DeleteEventSourceMapping | supported |  |
| ListTags, TagResource, UntagResource | differs | only for event source mappings |
`

const clientsHead = `
## Tested clients

` + "`make clients-test`" + ` installs these clients and runs them against ` + "`roundtable dev`" + `.
They are also part of ` + "`make test-integration`" + `. Where no version is given, the tests use
the one in go.mod or the one that is installed. The Kinesis Client Library runs against a region whose shards split.

| language | client | version | test |
|---|---|---|---|
`

// refused asks for what is not there yet.
func refused(t *testing.T, at, operation, body string) {
	t.Helper()
	_, answer, err := endpoint.Call(t.Context(), operation, body)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(answer), "Roundtable does not support") {
		t.Errorf("%s is called not yet, and is answered %s", at, answer)
	}
}

const compatibilityHead = `# Compatibility with DynamoDB

This page lists every operation of DynamoDB and DynamoDB Streams, and the parameters
of those that Roundtable implements. The cases in [e2e/conformance](../e2e/conformance)
test them; ` + "`make conformance ENDPOINT=…`" + ` runs the cases against any endpoint.

The page is generated, and a test fails if it is out of date. To regenerate it, run
` + "`go test ./e2e/conformance -run TestCompatibility -rewrite`" + `.

## All tables

- Throughput settings are enforced only on tables with [throttling](throttling.md). Account quotas never are.
- Data is encrypted at rest only on nodes that have an [encryption key](encryption.md).
- The account ID is 000000000000. With authentication, ARNs of other accounts or
  regions are rejected. Without it, they are treated as local.
- Signatures can be in the header or the query string. Requests can use gzip;
  responses use gzip or deflate if the client accepts it.
- TableThroughputMode, the newer name of BillingMode that SDKs do not have yet, is
  accepted and returned.
- Table settings apply immediately. The response says UPDATING where DynamoDB's does,
  and the table is ACTIVE right afterwards.

## Global and strong tables

The cases also run against [global tables](global-tables.md) and [strong tables](strong-tables.md).
The responses differ from those of a regional table only by these restrictions, which
DynamoDB has too. A request that violates one gets ValidationException.

| table | restriction |
|---|---|
| global, eventually consistent | the stream cannot be disabled |
| strong | no transactions: TransactWriteItems, TransactGetItems, ExecuteTransaction |
| strong | no local secondary indexes (LSIs) |
| strong | no TTL |
| strong | no further replicas or witnesses can be added |

## Operations and parameters

- *supported*: behaves as in DynamoDB.
- *differs*: works, with the difference given.
- *not yet*: rejected with an error that names it, UnknownOperationException for an
  operation and ValidationException for a parameter.

| operation | parameter | support | notes |
|---|---|---|---|
`
