package integration

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/controller"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// The operations by their resource. The last removes the target.
var (
	onNothing = strings.Fields("DescribeScalableTargets DescribeScalingPolicies DescribeScheduledActions DescribeScalingActivities GetPredictiveScalingForecast")
	onTags    = strings.Fields("TagResource UntagResource ListTagsForResource")
	onTarget  = strings.Fields("RegisterScalableTarget PutScheduledAction DeleteScheduledAction PutScalingPolicy DeleteScalingPolicy DeregisterScalableTarget")
)

func scalingUsers() []byte {
	var all []string
	add := func(name string, statements ...string) {
		all = append(all, fmt.Sprintf(`%q: {"AccessKeys": [{"AccessKeyId": %[1]q, "SecretAccessKey": "secret"}], "Policies": [{"Statement": [%s]}]}`,
			name, strings.Join(statements, ",")))
	}
	allow := func(action, resource string) string {
		return fmt.Sprintf(`{"Effect": "Allow", "Action": %q, "Resource": %q}`, action, resource)
	}
	update := allow("dynamodb:UpdateTable", "arn:aws:dynamodb:*:*:table/orders")
	add("key", allow("*", "*"))
	add("no-update", allow("application-autoscaling:*", "*"), allow("dynamodb:UpdateTable", ordersARN+"-2"))
	add("local", allow("application-autoscaling:*", "*"), allow("dynamodb:UpdateTable", ordersARN))
	add("reads", update, `{"Effect": "Allow", "Action": "application-autoscaling:*", "Resource": "*",
		"Condition": {"StringEquals": {"application-autoscaling:scalable-dimension": "dynamodb:table:ReadCapacityUnits"}}}`)
	add("shop", update,
		`{"Effect": "Allow", "Action": "application-autoscaling:*", "Resource": "*", "Condition": {"StringEquals": {"aws:ResourceTag/team": "shop"}}}`,
		`{"Effect": "Allow", "Action": "application-autoscaling:*", "Resource": "*",
			"Condition": {"StringEquals": {"aws:RequestTag/team": "shop"}, "Null": {"aws:ResourceTag/team": true}}}`,
		`{"Effect": "Deny", "Action": "*", "Resource": "*", "Condition": {"ForAnyValue:StringEquals": {"aws:TagKeys": "locked"}}}`)
	for _, name := range slices.Concat(onNothing, onTags, onTarget) {
		add("only-"+name, allow("application-autoscaling:"+name, "*"), update)
		add("except-"+name, `{"Effect": "Allow", "NotAction": "application-autoscaling:`+name+`", "Resource": "*"}`)
	}
	return []byte(`{"Users": {` + strings.Join(all, ",") + `}}`)
}

type auditedNode struct {
	t   *testing.T
	d   *processtest.Deployment
	log string
}

// call returns a request's audit event.
func (a auditedNode) call(user, operation, members string) (e audit.Event) {
	a.t.Helper()
	n := a.d.At("eu")
	endpoint := dynamo.Endpoint{URL: n.URL, Region: n.Region, Client: a.d.HTTP, Credentials: aws.Credentials{AccessKeyID: user, SecretAccessKey: "secret"}}
	if _, _, err := endpoint.Call(a.t.Context(), awsjson.AutoScalingPrefix+operation, "{"+members+"}"); err != nil {
		a.t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(must.Get(os.ReadFile(a.log)))), "\n")
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &e); err != nil || e.AccessKey != user || e.Operation != operation {
		a.t.Fatalf("%s by %s was not audited: %+v, %v", operation, user, e, err)
	}
	return e
}

func (a auditedNode) want(user, operation, members string, denied bool) {
	a.t.Helper()
	if e := a.call(user, operation, members); denied && e.Outcome != "AccessDeniedException" || !denied && e.Outcome != "success" {
		a.t.Errorf("%s by %s: %s", operation, user, e.Outcome)
	}
}

func TestScalingAuthorizationAndAuditOnAGlobalTable(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "users"), scalingUsers(), 0o600); err != nil {
		t.Fatal(err)
	}
	operations := slices.Concat(onNothing, onTags, onTarget)
	if served := autoscaling.New(controller.Env{}, "", "").Operations().Targets(); len(served) != len(operations) {
		t.Fatalf("%d operations are served, and %d tested", len(served), len(operations))
	}
	configure := func(c *process.Config) {
		c.Credentials, c.AuditLog, c.MetricHistory = filepath.Join(dir, "users"), filepath.Join(dir, c.Node.Region), true
	}
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		a, n := auditedNode{t, d, filepath.Join(dir, "eu")}, d.At("eu")
		n.CreateTable("orders", provisioned(1))
		arn, _ := scaleWrites(t, scalingClient(d, n))
		a.want("local", "RegisterScalableTarget", writes, false)
		n.AddReplicas("orders", "us")
		a.want("local", "RegisterScalableTarget", writes, true)
		a.want("reads", "RegisterScalableTarget", writes, true)
		a.want("only-RegisterScalableTarget", "RegisterScalableTarget", reads+bounds(1, 5)+manyTags(1), true)
		a.want("local", "RegisterScalableTarget", reads+bounds(1, 5), false)
		a.want("reads", "RegisterScalableTarget", reads, false)

		scheduleBounds(t, scalingClient(d, n), time.Second, 30, 40)
		d.Await("the scheduled capacity in the other region", func() bool { return d.At("us").Record("orders").WriteUnits == 30 })

		members := writes + policy("Write", "") + action("a", "at(2100-01-01T00:00:00)", 1, 5) + `, "Tags": {}, "TagKeys": [], "ResourceARN": "` + *arn + `"`
		for _, name := range operations {
			resource, related, outcome := *arn, "", "success"
			switch {
			case slices.Contains(onTarget, name):
				related = ordersARN
				a.want("no-update", name, members, true)
			case name == "GetPredictiveScalingForecast":
				resource, outcome = "*", "ValidationException"
			case slices.Contains(onNothing, name):
				resource = "*"
			}
			a.want("except-"+name, name, members, true)
			if e := a.call("only-"+name, name, members); e.Outcome != outcome || e.Resource != resource || e.RelatedResource != related {
				t.Errorf("audited as %+v", e)
			}
		}
	})
}

func TestScalingAuthorizationByTags(t *testing.T) {
	keys, log := filepath.Join(t.TempDir(), "users"), filepath.Join(t.TempDir(), "audit")
	if err := os.WriteFile(keys, scalingUsers(), 0o600); err != nil {
		t.Fatal(err)
	}
	configure := func(c *process.Config) { c.Credentials, c.AuditLog, c.MetricHistory = keys, log, true }
	processtest.Run(t, processtest.Options{Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		a := auditedNode{t, d, log}
		d.At("eu").CreateTable("orders", provisioned(1))
		a.want("shop", "RegisterScalableTarget", writes+bounds(1, 5), true)
		a.want("shop", "RegisterScalableTarget", writes+bounds(1, 5)+`, "Tags": {"team": "shop"}`, false)
		target := `"ResourceARN": "` + a.call("key", "RegisterScalableTarget", writes).Resource + `"`
		a.want("shop", "RegisterScalableTarget", writes+bounds(1, 6), false)
		a.want("shop", "ListTagsForResource", target, false)
		a.want("shop", "TagResource", target+`, "Tags": {"locked": "no"}`, true)
		a.want("shop", "UntagResource", target+`, "TagKeys": ["locked"]`, true)
		a.want("shop", "TagResource", target+`, "Tags": {"team": "staff"}`, false)
		a.want("shop", "ListTagsForResource", target, true)
		a.want("shop", "DeregisterScalableTarget", writes, true)
	})
}
