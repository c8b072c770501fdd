package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

func (f *importFixture) deleteTable(name string) {
	f.t.Helper()
	_, err := f.node.Client.DeleteTable(f.t.Context(), &dynamodb.DeleteTableInput{TableName: &name})
	must.Succeed(f.t, err)
	f.Await("the deletion of "+name, func() bool { return f.node.Record(name) == nil })
}

func (f *importFixture) refuse(in *dynamodb.ImportTableInput, exception, message string) {
	f.t.Helper()
	_, err := f.node.Client.ImportTable(f.t.Context(), in)
	f.expectError(err, exception, message)
}

// list returns the ARNs of each page.
func (f *importFixture) list(in *dynamodb.ListImportsInput) (pages [][]string) {
	f.t.Helper()
	for p := dynamodb.NewListImportsPaginator(f.node.Client, in); p.HasMorePages(); {
		out, err := p.NextPage(f.t.Context())
		must.Succeed(f.t, err)
		var arns []string
		for _, s := range out.ImportSummaryList {
			arns = append(arns, *s.ImportArn)
		}
		pages = append(pages, arns)
	}
	return pages
}

func TestImportDescription(t *testing.T) {
	runImport(t, processtest.Options{}, func(t *testing.T, f *importFixture) {
		in := withIndex(importRequest("orders"), types.ScalarAttributeTypeB)
		in.ClientToken = aws.String("token")
		started := f.start(in)
		if started.ImportStatus != types.ImportStatusInProgress || started.EndTime != nil || !strings.HasPrefix(*started.ImportArn, *started.TableArn+"/import/") {
			t.Errorf("started as %s, %s", *started.ImportArn, started.ImportStatus)
		}
		d := f.expect(started, "", 0, 0)
		if !reflect.DeepEqual(d.TableCreationParameters, in.TableCreationParameters) || *d.ClientToken != "token" ||
			d.InputCompressionType != types.InputCompressionTypeNone || *d.S3BucketSource.S3BucketOwner != "000000000000" {
			t.Errorf("described as %+v", d)
		}
		out, err := f.node.Client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: aws.String("orders")})
		must.Succeed(f.t, err)
		if table := out.Table; *table.TableId != *started.TableId || table.TableStatus != types.TableStatusActive || table.GlobalSecondaryIndexes[0].IndexStatus != types.IndexStatusActive {
			t.Errorf("the table is %+v", table)
		}
		for _, arn := range []string{*d.ImportArn + "0", strings.Replace(*d.ImportArn, "orders", "others", 1), strings.Replace(*d.ImportArn, ":eu:", ":us:", 1)} {
			_, err := f.node.Client.DescribeImport(t.Context(), &dynamodb.DescribeImportInput{ImportArn: &arn})
			f.expectError(err, "ImportNotFoundException", "")
		}
	})
}

func TestImportClientToken(t *testing.T) {
	withToken := func(table string) *dynamodb.ImportTableInput {
		in := importRequest(table)
		in.ClientToken = aws.String("token")
		return in
	}
	runGated(t, threeNodes, func(t *testing.T, f *importFixture, g *gate) {
		f.put("orders/1", lines(0, 1))
		g.closeAt(0)
		var wg sync.WaitGroup
		for _, name := range f.NodesOf("eu") {
			wg.Go(func() {
				if _, err := f.At(name).Client.ImportTable(t.Context(), withToken("orders")); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		g.awaitReader(f)
		otherPrefix := withToken("orders")
		otherPrefix.S3BucketSource.S3KeyPrefix = aws.String("other")
		d := f.start(otherPrefix)
		f.refuse(withToken("others"), "ImportConflictException", "Duplicate request detected with conflicting parameters")
		f.refuse(withIndex(withToken("orders"), types.ScalarAttributeTypeS), "ImportConflictException", "")

		g.open()
		f.expect(d, "", 1, 0)
		f.refuse(withToken("orders"), "ResourceInUseException", "Table already exists: orders")
		f.deleteTable("orders")
		if again := f.start(withToken("orders")); *again.ImportArn != *d.ImportArn || again.ImportStatus != types.ImportStatusCompleted {
			t.Errorf("after DeleteTable: %s is %s", *again.ImportArn, again.ImportStatus)
		}
		if got := f.list(&dynamodb.ListImportsInput{}); !reflect.DeepEqual(got, [][]string{{*d.ImportArn}}) {
			t.Errorf("the imports are %v", got)
		}
	})
}

func TestListImports(t *testing.T) {
	runImport(t, processtest.Options{}, func(t *testing.T, f *importFixture) {
		if got := f.list(&dynamodb.ListImportsInput{}); len(got) != 1 || got[0] != nil {
			t.Errorf("a new region has %v", got)
		}
		var arns []string
		var last *importDescription
		for i := range 12 {
			last = f.expect(f.start(importRequest(fmt.Sprint("table", i%6))), "", 0, 0)
			f.deleteTable(*last.TableCreationParameters.TableName)
			arns = slices.Insert(arns, 0, *last.ImportArn)
			time.Sleep(time.Millisecond)
		}
		for name, c := range map[string]struct {
			in   dynamodb.ListImportsInput
			want [][]string
		}{
			"default":    {dynamodb.ListImportsInput{}, [][]string{arns[:10], arns[10:]}},
			"full pages": {dynamodb.ListImportsInput{PageSize: aws.Int32(6)}, [][]string{arns[:6], arns[6:]}},
			"one table":  {dynamodb.ListImportsInput{TableArn: last.TableArn, PageSize: aws.Int32(1)}, [][]string{{arns[0]}, {arns[6]}}},
		} {
			if got := f.list(&c.in); !reflect.DeepEqual(got, c.want) {
				t.Errorf("%s: got %v, want %v", name, got, c.want)
			}
		}
	})
}

func TestImportConcurrencyLimit(t *testing.T) {
	runImport(t, processtest.Options{}, func(t *testing.T, f *importFixture) {
		f.setOutage(objstore.OpList)
		var last *importDescription
		for i := range 50 {
			last = f.start(importRequest(fmt.Sprint("table", i)))
		}
		refused := importRequest("refused")
		refused.ClientToken = aws.String("token")
		f.refuse(refused, "LimitExceededException", "50")
		if got := f.list(&dynamodb.ListImportsInput{PageSize: aws.Int32(25)}); len(got) != 2 {
			t.Errorf("got %d pages, want 2", len(got))
		}
		f.cancel(last)
		f.end(last)
		refused.TableCreationParameters.TableName = aws.String("accepted")
		f.start(refused)
	})
}

func TestImportObjectLimit(t *testing.T) {
	runImport(t, processtest.Options{}, func(t *testing.T, f *importFixture) {
		for i := range 50_000 {
			f.put(fmt.Sprint("orders/", i), lines(i, i+1))
		}
		f.expect(f.start(importRequest("orders")), "", 50_000, 0)
		f.put("orders/one-more", "")
		in := importRequest("orders")
		in.TableCreationParameters.TableName = aws.String("refused")
		f.expectAborted(f.start(in), "LimitExceeded", "more than 50000 objects")
	})
}

func TestImportSourceIsConfined(t *testing.T) {
	configure := func(c *process.Config) { c.ObjectStore.Buckets = []string{bucket + "/orders"} }
	runImport(t, processtest.Options{Configure: configure}, func(t *testing.T, f *importFixture) {
		f.put("orders/1", lines(0, 1))
		f.put("secret/1", lines(0, 1))
		f.refuse(importRequest("secret"), "AccessDeniedException", "--object-store-buckets")
		in := importRequest("orders")
		in.S3BucketSource.S3KeyPrefix = aws.String("orders/../secret/")
		f.refuse(in, "ValidationException", `".."`)
		f.expect(f.start(importRequest("orders")), "", 1, 0)
	})
}

func TestImportWithoutObjectStore(t *testing.T) {
	runImport(t, processtest.Options{Configure: func(c *process.Config) { c.ObjectStore = objstore.Config{} }}, func(t *testing.T, f *importFixture) {
		f.refuse(importRequest("orders"), "ValidationException", "--object-store")
	})
}

func TestImportPermissions(t *testing.T) {
	const (
		table   = "arn:aws:dynamodb:*:*:table/orders"
		objects = "arn:aws:s3:::data/orders/*"
	)
	grants := map[string]string{
		"dynamodb:ImportTable": table, "dynamodb:DescribeImport": table + "/import/*", "dynamodb:ListImports": table,
		"s3:ListBucket": "arn:aws:s3:::data", "s3:GetObject": objects,
	}
	// Each user lacks one action.
	user := func(lacks string) string { return strings.ReplaceAll(lacks, ":", "") }
	var users []string
	for _, lacks := range []string{"nothing", "dynamodb:ImportTable", "dynamodb:DescribeImport", "dynamodb:ListImports", "s3:ListBucket", "s3:GetObject"} {
		statements := []string{`{"Effect":"Allow","Action":"dynamodb:*","Resource":"` + table + `2*"}`}
		for action, resource := range grants {
			if action != lacks {
				statements = append(statements, fmt.Sprintf(`{"Effect":"Allow","Action":%q,"Resource":%q}`, action, resource))
			}
		}
		users = append(users, fmt.Sprintf(`%q:{"AccessKeys":[{"AccessKeyId":%[1]q,"SecretAccessKey":"something-long-and-random"}],"Policies":[{"Statement":[%s]}]}`, user(lacks), strings.Join(statements, ",")))
	}
	file := filepath.Join(t.TempDir(), "credentials.json")
	if err := os.WriteFile(file, []byte(`{"Users":{`+strings.Join(users, ",")+`}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	runImport(t, processtest.Options{Configure: func(c *process.Config) { c.Credentials = file }}, func(t *testing.T, f *importFixture) {
		const denied = "AccessDeniedException"
		lack := func(action string) { f.node.Client = f.node.ClientAs(user(action), "something-long-and-random") }
		f.put("orders/1", lines(0, 1))
		for _, action := range []string{"dynamodb:ImportTable", "s3:ListBucket", "s3:GetObject"} {
			lack(action)
			f.refuse(importRequest("orders"), denied, action)
		}
		lack("nothing")
		f.refuse(importRequest("others"), denied, "dynamodb:ImportTable")
		wider := importRequest("orders")
		wider.S3BucketSource.S3KeyPrefix = aws.String("orders")
		f.refuse(wider, denied, "s3:GetObject")
		d := f.expect(f.start(importRequest("orders")), "", 1, 0)
		f.list(&dynamodb.ListImportsInput{TableArn: d.TableArn})
		_, err := f.node.Client.ListImports(t.Context(), &dynamodb.ListImportsInput{})
		f.expectError(err, denied, "dynamodb:ListImports")

		lack("dynamodb:ListImports")
		_, err = f.node.Client.ListImports(t.Context(), &dynamodb.ListImportsInput{TableArn: d.TableArn})
		f.expectError(err, denied, "dynamodb:ListImports")
		lack("dynamodb:DescribeImport")
		_, err = f.node.Client.DescribeImport(t.Context(), &dynamodb.DescribeImportInput{ImportArn: d.ImportArn})
		f.expectError(err, denied, "dynamodb:DescribeImport")

		lack("nothing")
		f.put("orders/1", "confidential")
		invalid := importRequest("orders")
		invalid.TableCreationParameters.TableName = aws.String("orders2")
		d = f.expect(f.start(invalid), "ItemValidationError", 0, 1)
		for action, quoted := range map[string]bool{"nothing": true, "s3:GetObject": false} {
			lack(action)
			out, err := f.node.Client.DescribeImport(t.Context(), &dynamodb.DescribeImportInput{ImportArn: d.ImportArn})
			must.Succeed(f.t, err)
			if message := *out.ImportTableDescription.FailureMessage; strings.Contains(message, "confidential") != quoted {
				t.Errorf("a caller who lacks %s sees %q", action, message)
			}
		}
	})
}

func TestTargetIsNotJudgedByItsPredecessor(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials.json")
	const users = `{"Users": {"anna": {"AccessKeys": [{"AccessKeyId": "anna", "SecretAccessKey": "something-long-and-random"}], "Policies": [{"Statement": [
		{"Effect": "Allow", "NotAction": "dynamodb:ImportTable", "Resource": "*"},
		{"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"StringEquals": {"aws:ResourceTag/team": "shop"}}}]}]}}}`
	if err := os.WriteFile(file, []byte(users), 0o600); err != nil {
		t.Fatal(err)
	}
	runImport(t, processtest.Options{Configure: func(c *process.Config) { c.Credentials = file }}, func(t *testing.T, f *importFixture) {
		f.node.Client = f.node.ClientAs("anna", "something-long-and-random")
		in := importRequest("orders")
		p := in.TableCreationParameters
		_, err := f.node.Client.CreateTable(t.Context(), &dynamodb.CreateTableInput{
			TableName: p.TableName, KeySchema: p.KeySchema, AttributeDefinitions: p.AttributeDefinitions, BillingMode: types.BillingModePayPerRequest,
			Tags: []types.Tag{{Key: aws.String("team"), Value: aws.String("shop")}},
		})
		must.Succeed(f.t, err)
		f.refuse(in, "AccessDeniedException", "dynamodb:ImportTable")
	})
}
