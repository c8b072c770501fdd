package integration

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// lateTags gives a mapping its tag only as an update begins, after the request was authorized.
type lateTags struct{ trigger.Triggers }

func (lateTags) Get(_ context.Context, uuid string) (trigger.Mapping, error) {
	return trigger.Mapping{UUID: uuid}, nil
}

func (lateTags) Update(_ context.Context, uuid string, change trigger.Change) (trigger.Mapping, error) {
	m := trigger.Mapping{UUID: uuid}
	m.Tags = map[string]string{"team": "shop"}
	return m, change.Check(m)
}

func TestTagChangeIsAuthorizedAgainstTheEditedMapping(t *testing.T) {
	operations := trigger.NewAPI(trigger.APIOptions{Region: "eu", Account: "000000000000", Triggers: lateTags{}}).Operations()
	guard := &access.Guard{Region: "eu", Account: "000000000000", Needs: operations.Needs()}
	targets, err := guard.Operations(operations.Targets())
	must.Succeed(t, err)
	d, err := policy.Parse([]byte(`{"Statement":` + allow("*", "*", `{"Null":{"aws:ResourceTag/team":true}}`) + `}`))
	must.Succeed(t, err)
	for operation, change := range map[string]string{"TagResource": `"Tags":{"team":"staff"}`, "UntagResource": `"TagKeys":["team"]`} {
		r := &awsjson.Request{
			Target: awsjson.LambdaPrefix + operation, Operation: operation, Caller: &policy.Principal{Policies: []*policy.Document{d}},
			Body: []byte(`{"Resource":"arn:aws:lambda:eu:000000000000:event-source-mapping:a",` + change + `}`),
		}
		if _, err := targets[r.Target](t.Context(), r, nil); !strings.Contains(fmt.Sprint(err), "not authorized to perform: lambda:"+operation) {
			t.Errorf("%s: %v", operation, err)
		}
	}
}
