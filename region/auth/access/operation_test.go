package access_test

import (
	"context"
	"testing"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

func TestActionDefaultsToTheOperation(t *testing.T) {
	shared := access.Always(access.Need{}, access.Need{Action: "Scan"})
	all := access.Operations{access.DynamoDB("A", shared, nil), access.DynamoDB("B", shared, nil)}.Needs()
	for _, name := range []string{"A", "B"} {
		if needs, err := all[awsjson.TargetPrefix+name](nil); err != nil || needs[0].Action != name || needs[1].Action != "Scan" {
			t.Errorf("%s needs %+v, %v", name, needs, err)
		}
	}
}

func TestDeferredOperationMustCheckPermissions(t *testing.T) {
	for _, needs := range [][]access.Need{nil, {{Action: "A"}}} {
		o := access.Deferred("S.A", func(ctx context.Context, _ *awsjson.Request, dst []byte) ([]byte, error) {
			return append(dst, "response"...), access.Require(ctx, needs...)
		})
		out, err := access.Operations{o}.Targets()["S.A"](t.Context(), &awsjson.Request{}, nil)
		if checked := needs != nil; (err == nil) != checked || (len(out) > 0) != checked {
			t.Errorf("after checking %v: %q, %v", needs, out, err)
		}
	}
}
