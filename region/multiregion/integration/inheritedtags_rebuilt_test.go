package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

func (w tagsRig) rebuild(region string) {
	time.Sleep(10 * time.Second) // until the other regions have its settings
	w.Stop(region + "-1")
	w.Wipe(region + "-1")
	w.Start(region + "-1")
	w.Await("the replica", func() bool { return w.At(region).Record("orders") != nil })
}

func (w tagsRig) setPITR(region string, on bool) {
	spec := &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: &on}
	if on {
		spec.RecoveryPeriodInDays = new(int32(9))
	}
	must.Get(w.At(region).Client.UpdateContinuousBackups(w.t.Context(), &dynamodb.UpdateContinuousBackupsInput{TableName: new("orders"), PointInTimeRecoverySpecification: spec}))
}

func TestRebuiltReplicaKeepsItsProtection(t *testing.T) {
	for name, replicate := range map[string]func(w tagsRig){
		"global": func(w tagsRig) { w.At("eu").AddReplicas("orders", "us") },
		"strong": func(w tagsRig) { w.At("eu").MakeStrong("orders", "us", "ap") },
	} {
		t.Run(name, func(t *testing.T) {
			runInheritedTags(t, func(w tagsRig) {
				replicate(w)
				w.tag("eu", w.stream("eu"), "team", "shop")
				for arn, action := range map[string]string{ordersARN("eu"): "PutItem", w.stream("eu"): "DescribeStream"} {
					text := fmt.Sprintf(`{"Statement": {"Effect": "Deny", "Principal": {"AWS": "arn:aws:iam::000000000000:user/shop"}, "Action": "dynamodb:%s", "Resource": %q}}`, action, arn)
					must.Get(w.At("eu").Client.PutResourcePolicy(w.t.Context(), &dynamodb.PutResourcePolicyInput{ResourceArn: &arn, Policy: &text}))
				}
				w.setPITR("eu", true)
				must.Get(w.At("eu").Client.UpdateTable(w.t.Context(), &dynamodb.UpdateTableInput{TableName: new("orders"), DeletionProtectionEnabled: new(true)}))

				w.rebuild("eu")
				if got := w.At("eu").Record("orders"); len(got.Policies) != 2 || !got.DeletionProtection {
					w.t.Errorf("the replica was created as %+v", got.Table)
				}
				w.At("eu").AwaitActive("orders")
				w.expect(w.put("eu", "shop"), "resource-based policy")
				w.expect(w.describeStream("eu", "shop", w.stream("eu")), "resource-based policy")
				w.expect(w.put("eu", "denied"), denied)
				w.expect(w.describeStream("eu", "denied", w.stream("eu")), denied)
				w.expect(w.put("eu", "key"), "")
				w.expectInherited("eu", "")
				w.Await("PITR", func() bool { got := w.At("eu").Record("orders"); return got.PITR != nil && got.PITR.Days == 9 })
				if got := w.At("us").Record("orders"); len(got.Policies)+got.PendingPITRDays > 0 || got.DeletionProtection || got.PITR != nil {
					w.t.Errorf("another replica has %+v", got)
				}
			})
		})
	}
}

func TestStatusReportsPITRThatCannotBeRestored(t *testing.T) {
	hasStore := true
	runInheritedTags(t, func(w tagsRig) {
		w.At("eu").AddReplicas("orders", "us")
		w.setPITR("eu", true)
		hasStore = false
		w.rebuild("eu")
		w.At("eu").AwaitActive("orders")
		reported := func() bool {
			return strings.Contains(fmt.Sprint(w.At("eu").Status(w.t.Context()).Problems), "rebuilt replica or a restored table: table orders: Point-in-time recovery is unavailable")
		}
		w.Await("the problem", reported)
		w.setPITR("eu", false)
		w.Await("the end of the problem", func() bool { return !reported() })
	}, func(c *process.Config) {
		if !hasStore {
			c.ObjectStore = objstore.Config{}
		}
	})
}
