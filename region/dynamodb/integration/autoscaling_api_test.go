package integration

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	aas "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling"
	"github.com/aws/aws-sdk-go-v2/service/applicationautoscaling/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func (f *scalingFixture) refuses(operation, members, want string) {
	f.t.Helper()
	state, revision := f.tables.State(), f.system.revision
	_, err := f.try(operation, members)
	if err == nil {
		f.t.Errorf("%s {%.300s} succeeded", operation, members)
		return
	}
	name, text, _ := strings.Cut(want, ": ")
	if x := awsjson.ExceptionOf(err); x.Name != name+"Exception" || !strings.Contains(x.Message, text) {
		f.t.Errorf("%s {%.300s}: got %s: %s, want %s", operation, members, x.Name, x.Message, want)
	}
	if f.tables.State() != state || f.system.revision != revision {
		f.t.Errorf("%s {%.300s} failed, but changed something", operation, members)
	}
}

func (f *scalingFixture) register(members string) (resourceARN string) {
	f.t.Helper()
	return fmt.Sprintf(`"ResourceARN": %q`, *call[aas.RegisterScalableTargetOutput](f, "RegisterScalableTarget", members).ScalableTargetARN)
}

func manyTags(n int) string {
	var tags []string
	for i := range n {
		tags = append(tags, fmt.Sprintf(`"k%d": "v"`, i))
	}
	return `, "Tags": {` + strings.Join(tags, ",") + `}`
}

func TestInvalidScalableTargets(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		f.register(writes + bounds(5, 50))
		valid := reads + bounds(1, 5) + manyTags(1)
		for members, want := range map[string]string{
			``:                                    "Validation: 3 validation errors",
			reads:                                 "Validation: MinCapacity and MaxCapacity are required",
			writes + `, "MaxCapacity": 4`:         "Validation: Maximum capacity cannot be less than minimum",
			writes + manyTags(1):                  "Validation: Use TagResource",
			valid + `, "MinCapacity": 0`:          "Validation: Minimum capacity cannot be less than 1",
			valid + `, "ServiceNamespace": "ecs"`: "Validation: ServiceNamespace ecs is not supported",
			valid + `, "ServiceNamespace": "x"`:   "Validation: enum value set",
			valid + `, "RoleARN": "admin"`:        "Validation: RoleARN",
			valid + `, "Tags": {"roundtable:throttling": "off"}`: "Validation: set it on the table",
			valid + `, "Tags": {"aws:x": ""}`:                    "Validation: aws:",
			valid + `, "Tags": {"": ""}`:                         "Validation: tags.key",
			valid + manyTags(51):                                 "Validation: 50 tags",

			valid + `, "ScalableDimension": "ecs:service:DesiredCount"`:              "Validation: ecs:service:DesiredCount is not supported",
			valid + `, "ResourceId": "orders"`:                                       "Validation: Unsupported",
			valid + `, "ResourceId": "table/orders/index/by-day"`:                    "Validation: Unsupported",
			valid + `, "ResourceId": "table/orders/index/"`:                          "Validation: Unsupported",
			valid + `, "ResourceId": "table/users"`:                                  "Validation: table does not exist",
			indexReads + bounds(1, 5) + `, "ResourceId": "table/orders/index/local"`: "Validation: index does not exist",
		} {
			f.refuses("RegisterScalableTarget", members, want)
		}
		f.refuses("DeregisterScalableTarget", reads, "ObjectNotFound: No scalable target registered")
		f.change(func(t *catalog.Table) {
			for i := range 63 {
				t.SetScalingTarget(catalog.ScalingTarget{ScalingDimension: catalog.ScalingDimension{Index: fmt.Sprint(i)}})
			}
		})
		f.refuses("RegisterScalableTarget", valid, "LimitExceeded: 64")
		f.change(func(t *catalog.Table) { t.BillingMode = schema.PayPerRequest })
		f.refuses("RegisterScalableTarget", valid, "Validation: PAY_PER_REQUEST")
	})
}

func TestInvalidScalingPolicies(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		valid := writes + policy("Write", "")
		f.refuses("PutScalingPolicy", valid, "ObjectNotFound")
		f.register(writes + bounds(5, 50))
		f.do("PutScalingPolicy", valid)
		for members, want := range map[string]string{
			valid + `, "PolicyName": "q"`:                    "Only one",
			valid + `, "PolicyName": "\n"`:                   "policyName",
			valid + `, "PolicyType": "StepScaling"`:          "StepScaling is not supported",
			valid + `, "PolicyType": "PredictiveScaling"`:    "PredictiveScaling is not supported",
			valid + `, "StepScalingPolicyConfiguration": {}`: "StepScalingPolicyConfiguration",
			writes + `, "PolicyName": "p"`:                   "Configuration is required",
			writes + policy("Read", ""):                      "DynamoDBWriteCapacityUtilization",

			writes + policy("Write", `, "TargetValue": 9.9`):                  "between 10 and 90",
			writes + policy("Write", `, "TargetValue": 90.1`):                 "between 10 and 90",
			writes + policy("Write", `, "ScaleInCooldown": -1`):               "negative",
			writes + policy("Write", `, "CustomizedMetricSpecification": {}`): "CustomizedMetricSpecification",
		} {
			f.refuses("PutScalingPolicy", members, "Validation: "+want)
		}
		f.refuses("DeleteScalingPolicy", writes+`, "PolicyName": "q"`, "ObjectNotFound: No scaling policy")
		f.refuses("GetPredictiveScalingForecast", writes, "Validation: not supported")
		f.env.History = disabledHistory{}
		f.api = autoscaling.New(f.env, "eu", "000000000000")
		f.refuses("PutScalingPolicy", valid, "Validation: --metric-history")
	})
}

func TestInvalidScheduledActions(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		valid := writes + action("a", "rate(1 day)", 1, 5)
		f.refuses("PutScheduledAction", valid, "ObjectNotFound")
		f.register(writes + bounds(5, 50))
		for members, want := range map[string]string{
			writes + `, "ScheduledActionName": "a"`:           "required when creating",
			valid + `, "ScheduledActionName": "a/b"`:          "ScheduledActionName",
			valid + `, "Schedule": "cron(0 0 * * *)"`:         "six fields",
			valid + `, "Schedule": "at(9999-12-31T23:59:59)"`: "2199",
			valid + `, "Timezone": "Mars"`:                    "time zone",
			valid + `, "StartTime": 20, "EndTime": 10`:        "before StartTime",
			valid + `, "EndTime": 1e12`:                       "2199",
			valid + `, "ScalableTargetAction": {}`:            "MinCapacity",
			writes + action("a", "rate(1 day)", 5, 1):         "less than minimum",
		} {
			f.refuses("PutScheduledAction", members, "Validation: "+want)
		}
		f.refuses("DeleteScheduledAction", valid, "ObjectNotFound: No scheduled action")
		for i := range 200 {
			f.do("PutScheduledAction", writes+action(fmt.Sprint(i), "rate(1 day)", 1, 5))
		}
		f.refuses("PutScheduledAction", valid, "LimitExceeded: 200")
	})
}

func TestUpdatesKeepWhatTheyOmit(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		const role = "arn:aws:iam::123456789012:role/scaling"
		arn := f.register(writes + bounds(5, 50) + `, "RoleARN": "` + role + `", "SuspendedState": {"DynamicScalingInSuspended": true}`)
		f.do("PutScalingPolicy", writes+policy("Write", ""))
		f.do("PutScheduledAction", writes+action("a", "rate(1 day)", 1, 5)+`, "Timezone": "UTC", "EndTime": 2e9`)
		pass(time.Second)
		again := f.register(writes + `, "MaxCapacity": 60, "SuspendedState": {"DynamicScalingOutSuspended": true}`)
		s := f.orders().Scaling[0]
		if again != arn || s.MinUnits != 5 || s.MaxUnits != 60 || s.RoleARN != role || !s.ScaleInSuspended || !s.ScaleOutSuspended || !s.HasPolicy() {
			t.Errorf("got %+v", s)
		}
		f.do("PutScheduledAction", writes+`, "ScheduledActionName": "a", "Schedule": "rate(2 days)"`)
		a := call[aas.DescribeScheduledActionsOutput](f, "DescribeScheduledActions", writes).ScheduledActions[0]
		if *a.Schedule != "rate(2 days)" || *a.Timezone != "UTC" || *a.ScalableTargetAction.MaxCapacity != 5 || a.EndTime != nil {
			t.Errorf("got %s", awsjson.AppendShape(nil, a))
		}
	})
}

func TestScalingTags(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		registration := writes + bounds(20, 50) + `, "Tags": {"a": "1", "b": "2"}`
		f.register(registration)
		arn := f.register(registration)
		f.do("TagResource", arn+`, "Tags": {"a": "3", "c": ""}`)
		f.do("UntagResource", arn+`, "TagKeys": ["b", "absent"]`)
		f.refuses("TagResource", arn+manyTags(49), "TooManyTags")
		f.refuses("ListTagsForResource", `"ResourceARN": "table/orders"`, "Validation: pattern")
		if got := call[aas.ListTagsForResourceOutput](f, "ListTagsForResource", arn).Tags; !maps.Equal(got, map[string]string{"a": "3", "c": ""}) {
			t.Errorf("got %v", got)
		}
		f.do("DeregisterScalableTarget", writes)
		f.refuses("ListTagsForResource", arn, "ResourceNotFound")
		if records, _ := f.system.counts(); records != 0 {
			t.Errorf("%d records are left", records)
		}
	})
}

// listing has the members of all Describe responses.
type listing struct {
	ScalableTargets, ScalingPolicies, ScheduledActions, ScalingActivities []entry
	NextToken                                                             *string
}

type entry struct{ ResourceId, ScalableDimension, ScheduledActionName string }

func TestScalingFiltersAndPagination(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		for _, table := range []string{"orders", "orders-2", "users"} {
			f.create(table)
			for target, kind := range map[string]string{reads: "Read", writes: "Write", indexReads: "Read"} {
				target = strings.Replace(target, "orders", table, 1)
				f.register(target + bounds(20, 50))
				f.do("PutScalingPolicy", target+policy(kind, ""))
				f.do("PutScheduledAction", target+action("a", "rate(1 day)", 1, 5))
				f.do("PutScheduledAction", target+action("b c", "rate(1 day)", 1, 5))
			}
		}
		const orders = `, "ResourceId": "table/orders"`
		for _, c := range []struct {
			operation, filter string
			want              int
		}{
			{"ScalableTargets", "", 9},
			{"ScalableTargets", `, "ResourceIds": ["table/users", "table/none", "table/orders/index/by-day"]`, 3},
			{"ScalingPolicies", "", 9},
			{"ScalingPolicies", ", " + writes, 1},
			{"ScalingPolicies", `, "PolicyNames": ["q"]`, 0},
			{"ScheduledActions", "", 18},
			{"ScheduledActions", orders, 4},
			{"ScheduledActions", `, "ScheduledActionNames": ["b c"]`, 9},
			{"ScalingActivities", "", 9},
			{"ScalingActivities", orders, 2},
			{"ScalingActivities", `, "ResourceId": "table/none"`, 0},
		} {
			operation, members := "Describe"+c.operation, dynamodbOnly+c.filter
			for size := 1; size <= 3; size++ {
				seen, total := map[entry]bool{}, 0
				for token, more := "", true; more; more = token != "" {
					out := call[listing](f, operation, fmt.Sprintf(`%s, "MaxResults": %d%s`, members, size, token))
					page := slices.Concat(out.ScalableTargets, out.ScalingPolicies, out.ScheduledActions, out.ScalingActivities)
					if len(page) != min(size, c.want-total) {
						t.Fatalf("%s {%s}: a page of %d after %d, with size %d", operation, members, len(page), total, size)
					}
					for _, e := range page {
						seen[e] = true
					}
					total, token = total+len(page), nextToken(out.NextToken)
				}
				if len(seen) != c.want {
					t.Errorf("%s {%s}: %d distinct results, want %d", operation, members, len(seen), c.want)
				}
			}
			f.refuses(operation, members+`, "NextToken": "abcd"`, "InvalidNextToken")
			f.refuses(operation, members+`, "MaxResults": 51`, "Validation: MaxResults")
			f.refuses(operation, `"ServiceNamespace": "rds"`, "Validation: rds is not supported")
		}
	})
}

func TestActivitiesAreBounded(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		const total = store.MaxActivities + 5
		for i := range total {
			f.register(writes + bounds(100+i, 5000))
		}
		all := f.activities(writes)
		setting := func(a types.ScalingActivity, i int) bool {
			return *a.Description == fmt.Sprintf("Setting write capacity units to %d.", 100+i)
		}
		if records, _ := f.system.counts(); records != 1+2*store.MaxActivities || !setting(all[0], total-1) || !setting(all[len(all)-1], 5) {
			t.Errorf("%d records, and %d activities from %q", records, len(all), *all[0].Description)
		}
		pass(store.ActivityRetention)
		if all := f.activities(writes); len(all) != 0 {
			t.Errorf("%d activities after six weeks", len(all))
		}
	})
}
