package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/cluster/limits/share"
	"github.com/roundtabledb/roundtable/region/admin/advise"
	"github.com/roundtabledb/roundtable/region/admin/advise/gather"
	"github.com/roundtabledb/roundtable/region/admin/advise/pricing"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/dynamodb/insights"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// A report reads up to 14 days of metrics. The timeout includes the wait for a slot.
const (
	adviceSlots     = 2
	adviceTimeout   = 30 * time.Second
	maxAdviceSample = 10 * time.Second
)

// advisor serves GET /advice/{table}. It reads each source with the caller's own permissions.
type advisor struct {
	o     Options
	api   http.Handler
	guard *access.Guard
	slots *share.Pool
}

func newAdvisor(o Options, api http.Handler) http.Handler {
	guard := &access.Guard{Region: o.Region, Account: o.Account, AccountAliases: o.AccountAliases, Tables: o.Tables, Now: o.Now}
	slots := share.NewPool(share.Limits{Total: adviceSlots, AllMembers: adviceSlots - 1, OneMember: 1})
	a := &advisor{o: o, api: api, guard: guard, slots: slots}
	return opsguard.JSON(0, http.StatusBadRequest, a.serve)
}

func (a *advisor) serve(_ context.Context, r *http.Request) (any, error) {
	options, err := parseAdviceQuery(r)
	if err != nil {
		return nil, opsguard.WithStatus(http.StatusBadRequest, err)
	}
	report, err := a.report(r, options)
	x, fromAPI := errors.AsType[smithy.APIError](err) // only that of DescribeTable can be
	switch {
	case err == nil:
		return report, nil
	case !fromAPI:
		return nil, opsguard.WithStatus(http.StatusServiceUnavailable, err)
	case x.ErrorCode() == "AccessDeniedException":
		return nil, opsguard.WithStatus(http.StatusForbidden, errors.New(x.ErrorMessage()))
	case x.ErrorCode() == "ResourceNotFoundException" || x.ErrorCode() == "ValidationException":
		return nil, storage.Validationf("%s", x.ErrorMessage())
	}
	return nil, errors.New(x.ErrorMessage())
}

func parseAdviceQuery(r *http.Request) (o gather.Options, err error) {
	query := r.URL.Query()
	if o.Since, err = gather.ParseSince("since", cmp.Or(query.Get("since"), gather.DefaultSince)); err != nil {
		return o, err
	}
	o.Sample, err = time.ParseDuration(cmp.Or(query.Get("sample"), "0"))
	if err != nil || o.Sample != 0 && (o.Sample < time.Second || o.Sample > maxAdviceSample) {
		return o, fmt.Errorf("sample must be 0, or between 1s and %v", maxAdviceSample)
	}
	return o, nil
}

func (a *advisor) report(r *http.Request, options gather.Options) (*advise.Report, error) {
	ctx, cancel := context.WithTimeout(r.Context(), adviceTimeout)
	defer cancel()
	release, err := a.slots.Acquire(ctx, opsguard.Member(r), 1)
	if err != nil {
		return nil, errors.New("too many reports are in progress: try again")
	}
	defer release()
	prices, err := pricing.Parse([]byte(pricing.DefaultFile))
	if err != nil {
		return nil, err
	}
	member, name := schema.SplitName(r.PathValue("table"))
	if member != opsguard.Member(r) {
		return nil, &smithy.GenericAPIError{Code: "AccessDeniedException", Message: "the advice reads the table's settings and metrics, so it needs a key or a role of account " + member}
	}
	options.API = inProcessConfig(a.api, a.o.Region, r)
	options.HotKeys = func(ctx context.Context, table string, q insights.Query) (*insights.Report, error) {
		return a.hotKeys(ctx, opsguard.Caller(r), schema.QualifiedName(member, table), q)
	}
	observed, err := gather.Table(ctx, name, options)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, fmt.Errorf("the report took more than %v: try a shorter period", adviceTimeout)
	} else if err != nil {
		return nil, err
	}
	report := advise.Analyze(observed, prices)
	return &report, nil
}

// hotKeys makes the same checks as GET /hot-keys/{table}, and audits a denial.
func (a *advisor) hotKeys(ctx context.Context, caller *awsjson.Request, table string, q insights.Query) (report *insights.Report, err error) {
	resource := a.o.tableARN(a.o.Region, table)
	if caller != nil {
		err = a.guard.Operate(caller, opsguard.Service+":ReadHotKeys", resource)
	}
	if err == nil {
		report, err = a.o.HotKeys(a.guard.WithCaller(ctx, caller), table, q)
	}
	if err == nil || caller == nil {
		return report, err
	}
	x := awsjson.ExceptionOf(err)
	if x.Name != "AccessDeniedException" {
		return nil, err
	}
	if a.o.Audit != nil {
		e := audit.Event{
			Time: a.o.Now().UTC(), Region: a.o.Region, Node: a.o.Node, Source: caller.Source(),
			Operation: "GET /hot-keys/" + table, Resource: resource, Outcome: http.StatusText(http.StatusForbidden),
		}
		e.SetCaller(caller.Caller)
		a.o.Audit.Write(e)
	}
	return nil, &smithy.GenericAPIError{Code: x.Name, Message: x.Message}
}
