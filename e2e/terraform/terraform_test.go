// Package terraform_test runs OpenTofu and the AWS provider against real processes. It manages global
// tables through the routing endpoint of three regions, and identities with the IAM API.
package terraform_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestTerraform(t *testing.T) {
	findTofu(t)
	d := start(t)
	// The provider mostly sleeps, so the scenarios overlap whatever -parallel is.
	var scenarios sync.WaitGroup
	scenarios.Go(func() { t.Run("example", d.testExample) })
	scenarios.Go(func() { t.Run("create replica blocks", d.testCreateBlocks) })
	scenarios.Go(func() { t.Run("change replica blocks", d.testChangeBlocks) })
	scenarios.Go(func() { t.Run("iam", testIAM) })
	scenarios.Go(func() { t.Run("accounts", testAccounts) })
	scenarios.Wait()
}

// testExample runs the files of deploy/terraform, which use aws_dynamodb_table_replica.
func (d *deployment) testExample(t *testing.T) {
	w := newWorkspace(t, d.routing, example+"/*.tf")
	w.run("fmt", "-check")
	w.apply("20 added, 0 changed, 0 destroyed")
	d.want(t, ap, "PutItem", `{"TableName":"purchases","Item":{"id":{"S":"from-tokyo"},"customer":{"S":"ada"}}}`, "{}")
	for _, region := range []string{us, eu, ap} {
		d.want(t, region, "Scan", `{"TableName":"purchases","IndexName":"by-customer"}`, "from-tokyo")
		d.want(t, region, "DescribeTimeToLive", named("purchases"), `"ENABLED"`, `"expires"`)
		d.wantPITR(t, region, "purchases", "ENABLED")
		d.wantTags(t, region, "purchases", `{"Key":"team","Value":"shop"}`)
		d.wantScaling(t, region, 500)
	}
	d.wantInvocation(t, "from-tokyo")
	w.wantEmptyPlan()

	w.write("terraform.tfvars", `
		replica_regions = ["eu-west-1"]
		max_capacity    = 900
		batch_size      = 10
		tags            = { owner = "billing" }
	`)
	w.apply("0 added, 9 changed, 5 destroyed")
	d.wantDeleted(t, "purchases", ap)
	for _, region := range []string{us, eu} {
		d.wantTags(t, region, "purchases", `{"Key":"owner","Value":"billing"}`)
		d.wantScaling(t, region, 900)
	}
	w.wantEmptyPlan()

	trigger := w.output("trigger_id")
	check(t, os.Remove(filepath.Join(w.dir, "terraform.tfstate")))
	w.importAll(exampleIDs(trigger))
	w.run("destroy", "-auto-approve")
	d.wantDeleted(t, "purchases", us, eu)
}

// wantScaling checks that a region scales the reads and writes of the example's table and index.
func (d *deployment) wantScaling(t *testing.T, region string, maximum int) {
	t.Helper()
	for _, c := range capacities {
		request := fmt.Sprintf(`{"ServiceNamespace":"dynamodb","ScalableDimension":%q,`, c.dimension)
		d.want(t, region, awsjson.AutoScalingPrefix+"DescribeScalableTargets",
			request+fmt.Sprintf(`"ResourceIds":[%q]}`, c.resource), fmt.Sprintf(`"MaxCapacity":%d`, maximum))
		d.want(t, region, awsjson.AutoScalingPrefix+"DescribeScalingPolicies",
			request+fmt.Sprintf(`"ResourceId":%q}`, c.resource), `"PolicyName":"`+c.name+`"`, `"TargetValue":70`)
	}
}

var capacities = []struct{ name, resource, dimension string }{
	{"table-read", "table/purchases", "dynamodb:table:ReadCapacityUnits"},
	{"table-write", "table/purchases", "dynamodb:table:WriteCapacityUnits"},
	{"index-read", "table/purchases/index/by-customer", "dynamodb:index:ReadCapacityUnits"},
	{"index-write", "table/purchases/index/by-customer", "dynamodb:index:WriteCapacityUnits"},
}

// exampleIDs returns the import IDs of the example with one replica, in eu.
func exampleIDs(trigger string) map[string]string {
	ids := map[string]string{
		"aws_dynamodb_table.this":                      "purchases",
		`aws_dynamodb_table_replica.this["eu-west-1"]`: "purchases:us-east-1@eu-west-1",
		"aws_lambda_event_source_mapping.this":         trigger,
	}
	for _, c := range capacities {
		target := "dynamodb/" + c.resource + "/" + c.dimension
		ids[`aws_appautoscaling_target.table["`+c.name+`"]`] = target
		ids[`aws_appautoscaling_policy.table["`+c.name+`"]`] = target + "/" + c.name
		if strings.HasSuffix(c.name, "read") {
			ids[`aws_appautoscaling_target.replica["eu-west-1/`+c.name+`"]`] = target + "@eu-west-1"
			ids[`aws_appautoscaling_policy.replica["eu-west-1/`+c.name+`"]`] = target + "/" + c.name + "@eu-west-1"
		}
	}
	return ids
}

// output reads an output value from the state.
func (w *workspace) output(name string) string {
	text, err := os.ReadFile(filepath.Join(w.dir, "terraform.tfstate"))
	check(w.t, err)
	var state struct {
		Outputs map[string]struct{ Value string }
	}
	check(w.t, json.Unmarshal(text, &state))
	return state.Outputs[name].Value
}
