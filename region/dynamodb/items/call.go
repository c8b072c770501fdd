package items

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage/expr/partiql"
)

// apiCall is one item operation in progress. It collects what the operation consumes.
type apiCall struct {
	*API
	buffer throttle.Buffer
	memory *budget.Account
	// mu guards report.Accesses, because the statements of a batch run concurrently.
	mu     sync.Mutex
	report usage.Request

	ctx     context.Context
	request *awsjson.Request
	demand  demand
}

var apiCalls = sync.Pool{New: func() any { return new(apiCall) }}

// handler is an item operation.
type handler func(a *apiCall, ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error)

// metered is the operation that runs h and reports it to the observers.
func (a *API) metered(name string, h handler) awsjson.Operation {
	return func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
		call := apiCalls.Get().(*apiCall)
		call.ctx, call.request = ctx, r
		defer call.release()
		call.API, call.memory = a.forEndpoint(ctx).checking(access.TableCheckOf(ctx)), r.Use.Account()
		if len(a.Observers) == 0 {
			return h(call, ctx, r, dst)
		}
		start := time.Now()
		dst, err := h(call, ctx, r, dst)
		report := &call.report
		report.Member = r.Account
		report.Operation, report.Outcome = name, outcomeOf(err, report.Accesses)
		report.End, report.Latency = a.Now(), time.Since(start)
		if countsAsInvalid(report, err) {
			report.InvalidFor = a.namedTables(r.Body)
		}
		a.Observers.Observe(report)
		return dst, err
	}
}

// checking returns an API that passes each table that it looks up to c, unless c is nil.
func (a *API) checking(c *access.TableCheck) *API {
	if c == nil {
		return a
	}
	own := *a
	own.tableCheck = c
	return &own
}

// release returns a to the pool, without its references to tables and requests.
func (a *apiCall) release() {
	a.leave()
	a.ctx, a.request = nil, nil
	a.buffer.Reset()
	a.memory = nil
	clear(a.report.Accesses)
	a.API, a.report = nil, usage.Request{Accesses: a.report.Accesses[:0]}
	apiCalls.Put(a)
}

// outcomeOf classifies a request by its error and by what happened to its accesses.
func outcomeOf(err error, accesses []usage.Access) usage.Outcome {
	rejected, conditionFailed := 0, false
	for i := range accesses {
		if accesses[i].Rejected {
			rejected++
		}
		conditionFailed = conditionFailed || accesses[i].ConditionFailed
	}
	if rejected > 0 && rejected == len(accesses) {
		return usage.Throttled // BatchExecuteStatement has no error even then
	}
	if err == nil {
		return usage.Succeeded
	}
	switch x := awsjson.ExceptionOf(err); {
	case x.Status >= http.StatusInternalServerError:
		return usage.SystemError
	case x.Name == "ThrottlingException" || x.Name == "ProvisionedThroughputExceededException":
		return usage.Throttled
	case conditionFailed:
		return usage.ConditionFailed
	default:
		return usage.UserError
	}
}

// noteVerb reports the verb of a PartiQL request: that of its first statement that has one.
func (a *apiCall) noteVerb(s *statement) {
	if s.Statement == nil || a.report.Verb != "" {
		return
	}
	switch s.Verb {
	case partiql.Select:
		a.report.Verb = "PartiQLSelect"
	case partiql.Insert:
		a.report.Verb = "PartiQLInsert"
	case partiql.Update:
		a.report.Verb = "PartiQLUpdate"
	case partiql.Delete:
		a.report.Verb = "PartiQLDelete"
	}
}
