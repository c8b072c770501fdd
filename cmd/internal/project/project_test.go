package project

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"golang.org/x/text/encoding/unicode"

	"github.com/roundtabledb/roundtable/e2e/must"
)

type files map[string]string

func (f files) write(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range f {
		must.Succeed(t, os.MkdirAll(filepath.Dir(name), 0o700))
		must.Succeed(t, os.WriteFile(name, []byte(text), 0o600))
	}
}

// summary has a line for each table, seed, warning and error.
func summary(p Project, err error) string {
	var lines []string
	for _, t := range p.Tables {
		if err != nil {
			break
		}
		line := t.Name
		for _, a := range t.Create.AttributeDefinitions {
			line += fmt.Sprintf(" %s:%s", aws.ToString(a.AttributeName), a.AttributeType)
		}
		for _, x := range t.Create.GlobalSecondaryIndexes {
			line += " index=" + aws.ToString(x.IndexName)
		}
		for _, tag := range t.Create.Tags {
			line += " " + aws.ToString(tag.Key) + "=" + aws.ToString(tag.Value)
		}
		for _, r := range t.Replicas {
			line += " @" + r.Region
		}
		if t.TTL != "" {
			line += " ttl=" + t.TTL
		}
		lines = append(lines, line)
	}
	for _, s := range p.Seeds {
		lines = append(lines, s.Path+" -> "+s.Table)
	}
	if lines = append(lines, p.Warnings...); err != nil {
		lines = append(lines, "error: "+err.Error())
	}
	return strings.Join(lines, "\n")
}

const (
	keys     = "KeySchema: [{AttributeName: id, KeyType: HASH}], AttributeDefinitions: [{AttributeName: id, AttributeType: S}]"
	jsonKeys = `"KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}], "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]`
	shop     = `Parameters:
  Stage: {Type: String, Default: dev}
Mappings: {Names: {dev: {ttl: no}, prod: {ttl: expires}}}
Conditions: {Prod: !Not [!Equals [!Ref Stage, dev]]}
Resources:
  Queue: {Type: AWS::SQS::Queue, Properties: {QueueName: !ImportValue other}}
  Orders:
    Type: AWS::DynamoDB::Table
    Properties: &common
      TableName: !Sub "orders-${Stage}-${AWS::Region}"
      AttributeDefinitions: [{AttributeName: Y, AttributeType: N}]
      KeySchema: [{AttributeName: Y, KeyType: HASH}]
      TimeToLiveSpecification: {AttributeName: !FindInMap [Names, !Ref Stage, ttl], Enabled: yes}
      Tags:
        - {Key: version, Value: 1.10}
        - !If [Prod, {Key: paged, Value: "café"}, !Ref "AWS::NoValue"]
  Archive:
    Type: AWS::DynamoDB::Table
    Condition: Prod
    Properties:
      TableName: !Join ["-", [archive, !Ref Stage]]
      <<: *common
  Simple: {Type: AWS::Serverless::SimpleTable}
`
)

func resource(kind, properties string) string {
	return "Resources:\n  Orders:\n    Type: AWS::DynamoDB::" + kind + "\n    Properties: {" + keys + ",\n      " + properties + "}\n"
}

func TestTemplateFromAnyEditor(t *testing.T) {
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(shop)
	must.Succeed(t, err)
	const want = "orders-prod-eu-west-1 Y:N version=1.10 paged=café ttl=expires\narchive-prod Y:N version=1.10 paged=café ttl=expires\nSimple id:S"
	for _, text := range []string{shop, "\ufeff" + strings.ReplaceAll(shop, "\n", "\r\n"), wide, "# caf\xe9\n---\n" + shop + "---\n"} {
		files{"t.yaml": text}.write(t)
		if got := summary(Read([]string{"t.yaml"}, Options{Parameters: map[string]string{"Stage": "prod"}, Region: "eu-west-1"})); got != want {
			t.Errorf("%.20q:\n%s", text, got)
		}
	}
}

func TestDefinitions(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"defaults":      {shop, "orders-dev-us-east-1 Y:N version=1.10 ttl=no\nSimple id:S\nt: line 17: Archive is skipped, because its condition Prod is false"},
		"global":        {resource("GlobalTable", "BillingMode: PAY_PER_REQUEST, Replicas: [{Region: !Ref 'AWS::Region'}, {Region: b}]"), "Orders id:S @us-east-1 @b"},
		"misspelt":      {resource("Table", "TimeToLive: x"), "Orders id:S\nt: line 5: TimeToLive is not applied: a table has no such member"},
		"other service": {resource("Table", "SSESpecification: {KMSMasterKeyId: !GetAtt Key.Arn}"), "Orders id:S\nt: line 5: SSESpecification is not applied"},
		"unknown tag": {resource("Table", "Tags: [{Key: a, Value: !GetAtt A.B}, {Key: b, Value: c}]"),
			"Orders id:S b=c\nt: line 5: Value: Fn::GetAtt is not supported; a tag is not applied"},
		"unknown name": {resource("Table", "TableName: !ImportValue x"), "error: t: line 5: TableName: Fn::ImportValue is not supported"},
		"no default": {resource("Table", "TableName: !Ref Name") + "Parameters: {Name: {Type: String}}",
			"error: t: line 5: TableName: the parameter Name has no default: pass --parameter Name=VALUE"},
		"stored parameter": {resource("Table", "TableName: !Ref Name") + "Parameters: {Name: {Type: 'AWS::SSM::Parameter::Value<String>', Default: path}}",
			"error: t: line 5: TableName: the parameter Name is stored in Systems Manager: pass --parameter Name=VALUE"},
		"wrong type": {resource("Table", "ProvisionedThroughput: {ReadCapacityUnits: five}"), `error: t: line 5: ReadCapacityUnits must be a whole number, not "five"`},
		"Latin-1":    {resource("Table", "TableName: caf\xe9"), "error: t: line 5: TableName: " + notText},
		"cyclic condition": {resource("Table", "TableName: !If [A, x, y]") + "Conditions: {A: !Or [!Condition A, !Condition A]}",
			"error: t: line 6: TableName: " + endless},
		"twice": {resource("Table", "TableName: a") + resource("Table", "TableName: b"),
			"b id:S\nt: line 1: Resources is not applied, because it appears again in line 6"},
		"untyped key": {resource("Table", "GlobalSecondaryIndexes: [{KeySchema: [{AttributeName: x}]}]"),
			`error: t: line 5: the key attribute "x" has no type in AttributeDefinitions`},
		"key type":      {strings.Replace(resource("Table", ""), "Type: S", "Type: String", 1), `error: t: line 4: AttributeType must be S, N or B, not "String"`},
		"comment":       {"// tables\n{" + jsonKeys + "}", "error: t: line 1: invalid JSON: invalid character '/' looking for beginning of value"},
		"cyclic alias":  {"KeySchema: &a [*a, *a]", "error: t: line 1: the YAML is nested too deeply, or its aliases expand without end"},
		"two documents": {resource("Table", "") + "---\na: b", "error: t: line 7: the file has more than one YAML document"},
		"broken JSON":   {"{\n" + jsonKeys + "\n\"TableName\": \"a\"}", `error: t: line 3: invalid JSON: invalid character '"' after object key:value pair`},
		"create-table":  {"[{\t\"TableName\": \"a\\/b\", " + jsonKeys + `, "TimeToLiveSpecification": {"AttributeName": "t", "Enabled": true}}]`, "a/b id:S ttl=t"},
		"description":   {`{"Table": {"TableName": "orders", "ItemCount": 1, ` + jsonKeys + "}}", "orders id:S"},
		"Workbench": {`{"ModelName": "m", "DataModel": [{"TableName": "songs", "KeyAttributes": {"PartitionKey": {"AttributeName": "id", "AttributeType": "S"}},
			"GlobalSecondaryIndexes": [{"IndexName": "byYear", "KeyAttributes": {"PartitionKey": {"AttributeName": "year", "AttributeType": "N"},
			"SortKey": {"AttributeName": "id", "AttributeType": "S"}}}], "TableFacets": [{"TableData": [{"id": {"S": "a"}}]}]}]}`,
			"songs id:S year:N index=byYear\nt -> songs"},
	} {
		files{"t": c.text}.write(t)
		if got := summary(Read([]string{"t"}, Options{})); got != c.want {
			t.Errorf("%s:\n%s\nwant:\n%s", name, got, c.want)
		}
	}
}

func TestServerlessVariables(t *testing.T) {
	t.Setenv("SHOP_SUFFIX", "x")
	const config = "service: shop\nprovider: {name: aws}\nparams: {default: {size: small}}\n" +
		"custom:\n  names: ${file(names.json)}\n  loop: a${self:custom.loop}\nresources:\n  - ${file(./db/tables.yml)}\n"
	for variable, want := range map[string]string{
		"${self:service}-${opt:stage, self:provider.stage}":      "shop-prod id:S",
		"${self:custom.names.${sls:stage}}-${env:SHOP_SUFFIX}":   "live-x id:S",
		"${opt:missing, ${env:SHOP_MISSING, 'a,b'}}${sls:stage}": "a,bprod id:S",
		"${param:size}-${aws:region}":                            "small-us-east-1 id:S",
		"${env:SHOP_MISSING}":                                    "db/tables.yml: line 5: TableName: ${env:SHOP_MISSING} has no value: pass --parameter env:SHOP_MISSING=VALUE",
		"${ssm:/name}":                                           "${ssm:/name} has no value",
		"${file(names.js):name}":                                 "code is never run",
		"${self:custom.loop}":                                    endless,
	} {
		files{"serverless.yml": config, "names.json": `{"prod": "live"}`, "db/tables.yml": resource("Table", `TableName: "`+variable+`"`)}.write(t)
		got := summary(Read([]string{"."}, Options{Parameters: map[string]string{"stage": "prod"}}))
		if !strings.Contains(got, want) || strings.Contains(got, "error") == strings.HasSuffix(want, "id:S") {
			t.Errorf("%s:\n%s\nwant %s", variable, got, want)
		}
	}
}

func TestFolders(t *testing.T) {
	const template = `{"Resources": {"Orders0A1B2C3D": {"Type": "AWS::DynamoDB::Table", "Properties": {"TableName": "shop", ` + jsonKeys + `}}}}`
	files{
		"app/cdk.out/cdk.out": "{}", "app/cdk.out/tree.json": "{}", "app/cdk.out/asset.1/a.template.json": "KeySchema: [",
		"app/cdk.out/A.template.json": template, "app/cdk.out/assembly-B/B.template.json": template, "app/node_modules/x.yml": "KeySchema: [",
		"app/orders.csv": "id\na", "app/users.json": `[{"id": "u"}]`, "app/z.json": `{"Orders": [{"PutRequest": {"Item": {"id": {"S": "b"}}}}]}`,
		"other.json": strings.ReplaceAll(template, `"S"`, `"N"`), "stray.json": `{"users": [{"PutRequest": {"Item": {}}}]}`,
	}.write(t)
	const loaded = "shop id:S\napp/orders.csv -> shop\napp/z.json -> shop\n" +
		"app/cdk.out/assembly-B/B.template.json: line 1: the table shop is created once: app/cdk.out/A.template.json defines it too\n"
	for arguments, want := range map[string]string{
		"app":                       loaded + "skipped app/users.json: it defines no table and is not named after one",
		"app orders=app/users.json": "app/users.json -> shop",
		"app users=app/users.json":  "error: app/users.json: the table users is not defined",
		"app other.json":            "error: other.json: line 1: the table shop has another definition at app/cdk.out/A.template.json: line 1",
		"app stray.json":            "error: stray.json: line 1: the table users is not defined",
		"app/users.json":            "error: app/users.json: it defines no table",
		"app/node_modules":          "error: app/node_modules/x.yml: line 1: invalid YAML",
	} {
		if got := summary(Read(strings.Fields(arguments), Options{})); !strings.Contains(got, want) || strings.Contains(got, "error") != strings.HasPrefix(want, "error") {
			t.Errorf("%s:\n%s\nwant:\n%s", arguments, got, want)
		}
	}
}

// A file of --schema need not be tidy, or name its table.
func TestReadTableWarnsOfWhatItIgnores(t *testing.T) {
	files{"t.json": `{"BillingMode": "x", "BillingMode": "PAY_PER_REQUEST", "Comment": "caf` + "\xe9" + `", "TimeToLiveSpecification": "t", ` + jsonKeys + "}"}.write(t)
	table, warnings, err := ReadTable("t.json", "any", Options{})
	if must.Succeed(t, err); table.Create.BillingMode != "PAY_PER_REQUEST" || len(warnings) != 3 {
		t.Errorf("%+v, %q", table, warnings)
	}
}

func TestFilesThatResembleOthers(t *testing.T) {
	const tables = `[{"TableName": "ttt", ` + jsonKeys + `}, {"TableName": "uuu", ` + jsonKeys + `}]`
	batch := func(table string) string { return `{"` + table + `": [{"PutRequest": {"Item": {"id": {"S": "a"}}}}]}` }
	mixed := batch("ttt") + `{"id": "b"}` + batch("uuu")
	for _, c := range []struct{ name, text, want string }{
		{"ttt.json", `{"id": "1", "service": "mail", "provider": {}}`, "ttt.json -> ttt"},
		{"ttt.json", `{"id": "1", "service": "mail", "provider": {}, "resources": 1}`, "ttt.json -> ttt"},
		{"ttt.json", `{"id": "1", "Resources": {"cpu": 1}}`, "ttt.json -> ttt"},
		{"ttt.json", `[{"id": "1", "KeySchema": "x"}]`, "ttt.json -> ttt"},
		{"ttt.json", `{"Resources": {}}`, "skipped ttt.json: it defines no table, and lacks the partition key of ttt"},
		{"ttt.json", "[" + batch("uuu") + "]", "ttt.json -> uuu"},
		{"ttt.json", mixed, "ttt.json -> ttt\nttt.json -> uuu\nttt.json -> ttt"},
		{"x.json", mixed, "error: x.json: it has batches for several tables, and items that name none: move those to a file named after their table"},
		{"x.json", `{"TableName": "x", "service": "a", "provider": {}, ` + jsonKeys + "}", "x id:S\nx.json: line 1: service is not applied: a table has no such member\n" +
			"x.json: line 1: provider is not applied: a table has no such member"},
		{"x.yaml", resource("Table", "ProvisionedThroughput: {ReadCapacityUnits: 5.5}"), "Orders id:S\nx.yaml: line 5: the fraction of ReadCapacityUnits is not applied: it is 5"},
		{"x.yaml", resource("Table", "") + "Resources: {}", "x.yaml: line 1: Resources is not applied, because it appears again in line 6"},
		{"x.yaml", resource("Table", "") + "Resources:", "x.yaml: line 1: Resources is not applied, because it appears again in line 6"},
		{"ttt.txt.gz", "", "skipped ttt.txt.gz: its extension is unknown; if it has items, load it as TABLE=PATH"},
		{"notes.txt", "", ""},
		{"ttt.test.ts", "", ""},
		{"events.json", "[" + batch("other") + "]", "skipped events.json: the table other is not defined"},
		{"batch.json", batch("other"), "error: batch.json: line 1: the table other is not defined: the files define ttt, uuu"},
		{"ttt.json", "[" + batch("other") + "]", "error: ttt.json: line 1: the table other is not defined: the files define ttt, uuu"},
	} {
		files{"a.json": tables, c.name: c.text}.write(t)
		if got := strings.TrimSpace(strings.TrimPrefix(summary(Read([]string{"."}, Options{})), "ttt id:S\nuuu id:S")); !strings.HasSuffix(got, c.want) ||
			got != c.want && !strings.HasPrefix(c.want, "error") {
			t.Errorf("%s with %s:\n%s\nwant:\n%s", c.name, c.text, got, c.want)
		}
	}
}

func TestBrokenDefinitionIsNoSeed(t *testing.T) {
	const keyed = `{"TableName": "%s", "KeySchema": [{"AttributeName": "TableName", "KeyType": "HASH"}],
		"AttributeDefinitions": [{"AttributeName": "TableName", "AttributeType": "%s"}]}`
	files{"a.json": fmt.Sprintf(keyed, "ttt", "S"), "b.json": fmt.Sprintf(keyed, "uuu", "X")}.write(t)
	if _, err := Read([]string{"a.json", "b.json"}, Options{}); !strings.HasPrefix(fmt.Sprint(err), "b.json: line") {
		t.Errorf("got %v", err)
	}
}

func TestBrokenLinkIsSkipped(t *testing.T) {
	files{"t.yaml": resource("Table", "")}.write(t)
	must.Succeed(t, os.Symlink("missing", "x.json"))
	if got := summary(Read([]string{"."}, Options{})); got != "Orders id:S\nskipped x.json: it is a broken link" {
		t.Error(got)
	}
}

func TestRecursionTakesLittleMemory(t *testing.T) {
	for _, text := range []string{
		"service: s\nprovider: {}\ncustom:\n  big: " + strings.Repeat("x", 60_000) +
			"\n  a: ['y${self:custom.big}', '${self:custom.a}', '${self:custom.a}']\nresources: {Resources: '${self:custom.a}'}",
		"Mappings: {a: {b: {c: [!FindInMap [a, b, c], !FindInMap [a, b, c]" + strings.Repeat(", 1", 5000) + "]}}}\n" + resource("Table", "TableName: !FindInMap [a, b, c]"),
		"Parameters: {L: {Type: CommaDelimitedList, Default: '" + strings.Repeat(",", 10_000) + "'}}\n" + resource("Table", "TableName: !Sub '"+strings.Repeat("${L}", 1000)+"'"),
	} {
		files{"t.yaml": text}.write(t)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Read([]string{"t.yaml"}, Options{})
		if runtime.ReadMemStats(&after); err == nil || after.TotalAlloc-before.TotalAlloc > 4*maxCost {
			t.Errorf("%.30q: %v after %d MiB", text, err, (after.TotalAlloc-before.TotalAlloc)>>20)
		}
	}
}

func TestSurveyKeepsOneItem(t *testing.T) {
	const items = `[{"id": "a"}, {"id": "b"}, {"id": "c"}]`
	for _, text := range []string{items, `{"Items": ` + items + "}"} {
		outline, err := new(file).findSections([]byte(text))
		if must.Succeed(t, err); len(outline.elements())+len(outline.get("Items").elements()) != 1 {
			t.Errorf("%s: %+v", text, outline)
		}
	}
}
