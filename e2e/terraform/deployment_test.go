package terraform_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

const (
	us = "us-east-1"
	eu = "eu-west-1"
	ap = "ap-northeast-1"
)

// deployment is three regions of one node each, and the function "notify".
type deployment struct {
	// routing is the routing endpoint, in us.
	routing string
	// endpoints are the regions' ordinary ports, so that checks do not depend on routing.
	endpoints map[string]*dynamo.Endpoint

	mu     sync.Mutex
	events strings.Builder
}

func start(t *testing.T) *deployment {
	d := &deployment{endpoints: map[string]*dynamo.Endpoint{}}
	function := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		event, _ := io.ReadAll(r.Body) // a test that misses an event fails
		d.mu.Lock()
		defer d.mu.Unlock()
		d.events.Write(event)
	}))
	t.Cleanup(function.Close)

	address := harness.ClaimPorts(t).Address(t)
	d.routing = "http://" + address
	nodes := harness.New(t, local.Options{Regions: 3, Nodes: 1, Args: []string{
		"--object-store", "file://" + t.TempDir(), "--function", "notify=" + function.URL,
	}})
	for _, n := range nodes.Nodes() {
		if n.Region == us {
			n.Args = append(n.Args, "--routing-listen", address)
		}
		d.endpoints[n.Region] = &dynamo.Endpoint{
			URL: n.Endpoint(), Region: n.Region, Client: &http.Client{Transport: &http.Transport{}},
			Credentials: aws.Credentials{AccessKeyID: "key", SecretAccessKey: "secret"},
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	check(t, nodes.Start(ctx))
	return d
}

func eventually(t *testing.T, what string, try func(ctx context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	check(t, harness.Until(ctx, what, func(ctx context.Context) (bool, error) {
		err := try(ctx)
		return err == nil, err
	}))
}

// want repeats a request until its response contains all the texts. An operation without a
// prefix is DynamoDB's.
func (d *deployment) want(t *testing.T, region, operation, body string, texts ...string) {
	t.Helper()
	if !strings.Contains(operation, ".") {
		operation = awsjson.TargetPrefix + operation
	}
	eventually(t, operation+" in "+region, func(ctx context.Context) error {
		_, got, err := d.endpoints[region].Call(ctx, operation, body)
		for _, text := range texts {
			if err == nil && !strings.Contains(string(got), text) {
				err = fmt.Errorf("%s is not in %s", text, got)
			}
		}
		return err
	})
}

// wantInvocation waits for an event that contains the text.
func (d *deployment) wantInvocation(t *testing.T, text string) {
	t.Helper()
	eventually(t, "an invocation with "+text, func(context.Context) error {
		d.mu.Lock()
		defer d.mu.Unlock()
		if !strings.Contains(d.events.String(), text) {
			return fmt.Errorf("the function received %q", d.events.String())
		}
		return nil
	})
}

func (d *deployment) wantDeleted(t *testing.T, table string, regions ...string) {
	t.Helper()
	for _, region := range regions {
		d.want(t, region, "DescribeTable", named(table), "ResourceNotFoundException")
	}
}

func (d *deployment) wantTags(t *testing.T, region, table, tags string) {
	t.Helper()
	d.want(t, region, "ListTagsOfResource", fmt.Sprintf(`{"ResourceArn":"arn:aws:dynamodb:%s:000000000000:table/%s"}`, region, table), `"Tags":[`+tags+`]`)
}

func (d *deployment) wantPITR(t *testing.T, region, table, status string) {
	t.Helper()
	d.want(t, region, "DescribeContinuousBackups", named(table), `"PointInTimeRecoveryStatus":"`+status+`"`)
}

// named is a request that only names a table.
func named(table string) string { return fmt.Sprintf(`{"TableName":%q}`, table) }
