package integration

import (
	"context"
	"fmt"
	"strings"
	"testing"

	aas "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	iam "github.com/roundtabledb/roundtable/region/protocol/policy"
)

func TestTagChangeIsAuthorizedAgainstTheEditedRecord(t *testing.T) {
	d := must.Get(iam.Parse([]byte(`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"Null": {"aws:ResourceTag/team": true}}}}`)))
	for operation, change := range map[string]string{"TagResource": `"Tags": {"team": "staff"}`, "UntagResource": `"TagKeys": ["team"]`} {
		runScaling(t, func(t *testing.T, f *scalingFixture) {
			arn := *call[aas.RegisterScalableTargetOutput](f, "RegisterScalableTarget", writes+bounds(1, 5)).ScalableTargetARN
			target, resource, operations := awsjson.AutoScalingPrefix+operation, `"ResourceARN": "`+arn+`", `, f.api.Operations()
			guard, raced := &access.Guard{Region: "eu", Account: "000000000000", Needs: operations.Needs()}, false
			guarded := must.Get(guard.Operations(awsjson.Targets{target: func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
				raced = true
				f.do("TagResource", resource+`"Tags": {"team": "shop"}`)
				return operations.Targets()[target](ctx, r, dst)
			}}))
			r := &awsjson.Request{Target: target, Operation: operation, Caller: &iam.Principal{Policies: []*iam.Document{d}}, Body: []byte("{" + resource + change + "}")}
			if _, err := guarded[target](t.Context(), r, nil); !raced || !strings.Contains(fmt.Sprint(err), "not authorized to perform: application-autoscaling:"+operation) {
				t.Errorf("%s: raced %t, %v", operation, raced, err)
			}
		})
	}
}
