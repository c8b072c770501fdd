package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// encrypted encrypts the volumes of a running region, one after the other.
func encrypted(t *testing.T, y *commandRunner, eu *local.Region) {
	t.Helper()
	y.follow("Encrypt the volumes")
	for node := 2; node >= 0; node-- {
		// A node is next once it has the key and refuses its unencrypted data.
		y.run(fmt.Sprintf(`until kubectl -n eu get pod roundtable-%[1]d -o jsonpath='{.spec.containers[0].args}' | grep -q encryption-key-file &&
    kubectl -n eu get pod roundtable-%[1]d -o jsonpath='{.status.containerStatuses[0].restartCount}' | grep -q '[1-9]'; do sleep 1; done
kubectl -n eu delete pvc data-roundtable-%[1]d --wait=false
kubectl -n eu delete pod roundtable-%[1]d
until kubectl -n eu wait --for=condition=Ready pod/roundtable-%[1]d --timeout=3m; do sleep 1; done`, node))
	}
	settled(t, eu, 3)
	s, err := eu.Nodes[0].Status(signed(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range s.Nodes {
		if n.Disk.Key == "" {
			t.Errorf("the disk of node %s is not encrypted: %+v", n.ID, n.Disk)
		}
	}
}

// restricted gives a region users with policies by its Secret, which its nodes notice.
func restricted(t *testing.T, y *commandRunner, eu *local.Region, authority string) {
	t.Helper()
	y.write("credentials", `{"Users": {
  "all": {"AccessKeys": [{"AccessKeyId": "`+accessKey+`", "SecretAccessKey": "`+secretKey+`"}],
    "Policies": [{"Statement": {"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*"}}]},
  "reader": {"AccessKeys": [{"AccessKeyId": "READER", "SecretAccessKey": "reads"}],
    "Policies": [{"Statement": {"Effect": "Allow", "Action": "dynamodb:DescribeTable", "Resource": "arn:aws:dynamodb:*:*:table/orders"}}]}}}`)
	y.run(`kubectl -n eu patch secret roundtable-keys --patch "{\"data\": {\"credentials\": \"$(base64 -w 0 credentials)\"}}"`)
	reader := func(o *dynamodb.Options) {
		o.Credentials = credentials.NewStaticCredentialsProvider("READER", "reads", "")
	}
	client := secure(t, eu, authority)
	describe := func(table string) error {
		_, err := client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: aws.String(table)}, reader)
		return err
	}
	// A Secret reaches pods within two minutes, and nodes read it half a minute later.
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	err := local.Until(ctx, "the new user to do what the policy allows", func(context.Context) (bool, error) {
		err := describe("orders")
		return err == nil, err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, table := range []string{"parts", "carts"} {
		var refused smithy.APIError
		if err := describe(table); !errors.As(err, &refused) || refused.ErrorCode() != "AccessDeniedException" {
			t.Errorf("the new user asks for the table %s: %v", table, err)
		}
	}
}
