package items

import (
	"bytes"
	"context"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/region/dynamodb/admission"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service/usage"
)

// sheddable has the operations on one table, and whether they write. Others cost much more than a new connection.
var sheddable = map[string]bool{"GetItem": false, "Query": false, "Scan": false, "PutItem": true, "UpdateItem": true, "DeleteItem": true}

// WithShedding lets admission control reject requests before targets parses and authorizes them.
func (a *API) WithShedding(targets awsjson.Targets) awsjson.Targets {
	if a.Admission == nil || a.CachedTable == nil {
		return targets
	}
	for name, writes := range sheddable {
		operation := targets[awsjson.TargetPrefix+name]
		targets[awsjson.TargetPrefix+name] = func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
			if a.Admission.MayShed() && a.shed(ctx, r, name, writes) {
				return dst, errNoCPU
			}
			return operation(ctx, r, dst)
		}
	}
	return targets
}

func (a *API) shed(ctx context.Context, r *awsjson.Request, operation string, writes bool) bool {
	t := a.CachedTable(validate.TableName(peekTableName(r.Body)))
	if t == nil || !a.Admission.Shed(ctx, t.ID, clientOf(r)) {
		return false
	}
	trace.BeginWait(ctx, trace.Admission).End(cpuOverloaded)
	a.Observers.Observe(&usage.Request{
		Operation: operation, Outcome: usage.Throttled, End: a.Now(), Accesses: []usage.Access{{Table: t, Write: writes, Rejected: true}},
	})
	return true
}

// peekTableName returns the first TableName in a request whose value is a string, or "". In a valid request that is the
// table's, because the value of an attribute is an object.
func peekTableName(body []byte) string {
	const space = " \t\r\n"
	for found := true; found; {
		_, body, found = bytes.Cut(body, []byte(`"TableName"`))
		if value, ok := bytes.CutPrefix(bytes.TrimLeft(body, space), []byte(":")); ok {
			if value, ok = bytes.CutPrefix(bytes.TrimLeft(value, space), []byte(`"`)); ok {
				name, _, _ := bytes.Cut(value, []byte(`"`))
				return string(name)
			}
		}
	}
	return ""
}

func clientOf(r *awsjson.Request) admission.Client {
	client := admission.Client{Address: r.Remote[:max(0, strings.LastIndexByte(r.Remote, ':'))]}
	if r.Caller != nil {
		client.AccessKey = r.Caller.Key
	}
	return client
}
