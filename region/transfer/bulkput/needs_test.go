package bulkput_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestPermissions(t *testing.T) {
	const (
		arns      = "arn:aws:dynamodb:eu:000000000000:"
		orders    = arns + "table/" + table
		someItems = `, "Condition": {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": "mine"}}`
	)
	statement := func(effect, action, resource, condition string) string {
		return fmt.Sprintf(`{"Effect": %q, "Action": %q, "Resource": %q%s}`, effect, action, resource, condition)
	}
	all := statement("Allow", "*", "*", "")
	start := statement("Allow", "dynamodb:StartBulkOperation", arns+"bulk-operation/*", "")
	write := statement("Allow", "dynamodb:BulkPutItems", orders, "")
	list := statement("Allow", "s3:ListBucket", "arn:aws:s3:::data", "")
	read := statement("Allow", "s3:GetObject", "arn:aws:s3:::data/in/*", "")
	report := statement("Allow", "s3:PutObject", "arn:aws:s3:::data/out/*", "")
	users := map[string]struct {
		lacks      string
		statements []string
	}{
		"key":             {"", []string{all}},
		"minimal":         {"", []string{start, write, list, read, report}},
		"by-table-policy": {"", []string{start, list, read, report}},
		"no-start":        {"dynamodb:StartBulkOperation", []string{write, list, read, report}},
		"no-write":        {"dynamodb:BulkPutItems", []string{start, list, read, report, statement("Allow", "dynamodb:PutItem", orders, "")}},
		"no-list":         {"s3:ListBucket", []string{start, write, read, report}},
		"no-read":         {"s3:GetObject", []string{start, write, list, report}},
		"no-report":       {"s3:PutObject", []string{start, write, list, read}},
		"some-items":      {"dynamodb:BulkPutItems", []string{start, list, read, report, statement("Allow", "dynamodb:*", orders, someItems)}},
		"denied-put":      {"dynamodb:PutItem", []string{all, statement("Deny", "dynamodb:PutItem", orders, someItems)}},
		"denied-get":      {"dynamodb:GetItem", []string{all, statement("Deny", "dynamodb:GetItem", orders, someItems)}},
		"denied-by-name":  {"dynamodb:StartBulkPutItems", []string{all, statement("Deny", "dynamodb:StartBulkPutItems", "*", "")}},
	}
	var entries []string
	for name, u := range users {
		entries = append(entries, fmt.Sprintf(`%q: {"AccessKeys": [{"AccessKeyId": %[1]q, "SecretAccessKey": "secret"}], "Policies": [{"Statement": [%s]}]}`,
			name, strings.Join(u.statements, ",")))
	}
	credentials := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(credentials, []byte(`{"Users": {`+strings.Join(entries, ",")+`}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	configure := func(c *process.Config) { c.Credentials, c.ObjectStore.Buckets = credentials, []string{"data"} }
	run(t, processtest.Options{Configure: configure}, func(t *testing.T, f *fixture) {
		policy := statement("Allow", "dynamodb:BulkPutItems", orders, `, "Principal": {"AWS": "arn:aws:iam::000000000000:user/by-table-policy"}`)
		_, err := f.node.Client.PutResourcePolicy(t.Context(), &dynamodb.PutResourcePolicyInput{
			ResourceArn: aws.String(orders), Policy: aws.String(`{"Version": "2012-10-17", "Statement": [` + policy + `]}`),
		})
		f.must(err)
		for name, u := range users {
			out, err := f.node.ClientAs(name, "secret").StartBulkPutItems(t.Context(), request())
			if u.lacks != "" {
				f.expectError(err, "AccessDeniedException", "user/"+name+" is not authorized to perform: "+u.lacks)
				continue
			}
			f.must(err)
			f.expect(out.BulkOperationDescription, 0, 0)
		}
		input, output := request(), request()
		input.InputS3Configuration.S3Bucket, output.OutputS3Configuration.S3Bucket = aws.String("other"), aws.String("other")
		for _, in := range []*dynamodb.StartBulkPutItemsInput{input, output} {
			_, err := f.node.Client.StartBulkPutItems(t.Context(), in)
			f.expectError(err, "AccessDeniedException", "--object-store-buckets")
		}
	})
}
