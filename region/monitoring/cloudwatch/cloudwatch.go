// Package cloudwatch serves CloudWatch's ListMetrics, GetMetricStatistics and GetMetricData from a
// region's metric history. It validates requests, aligns periods and paginates. It does not know
// which metrics exist or how they are stored.
package cloudwatch

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/limits/share"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service"
)

// At most maxConcurrent requests run on a node, so that dashboards cannot take the memory and CPU
// time of tables. Others wait for up to maxWait.
const (
	maxConcurrent = 4
	maxWait       = 10 * time.Second
)

// Options configure an API.
type Options struct {
	History history.Reader
	Region  string
	// Account is the management account. Empty means 000000000000.
	Account string
	// Now is the region's time.
	Now func() time.Time
}

// API serves the operations.
type API struct {
	o     Options
	slots *share.Pool
	// member is empty for the management account.
	member string
}

// New returns the CloudWatch API of a region.
func New(o Options) *API {
	o.Account = cmp.Or(o.Account, cluster.DefaultAccount)
	return &API{o: o, slots: share.NewPool(share.Limits{Total: maxConcurrent, OneMember: maxConcurrent / 2})}
}

// Feature is the CloudWatch API.
func Feature(env *service.Env) (service.Service, error) {
	api := New(Options{History: service.Use[*history.Recorder](env), Region: env.Region, Account: env.Account, Now: env.Node().Now})
	return service.Service{Operations: api.Operations()}, nil
}

// Operations returns the operations with their permissions. As in AWS, metrics are not resources,
// and reading them is not audited.
func (a *API) Operations() access.Operations {
	return access.PerAccount(func(member string) access.Operations { return a.in(member).operations() })
}

func (a *API) operations() access.Operations {
	declare := func(name string, handler awsjson.Operation) access.Operation {
		permissions := access.Always(access.Need{Service: awsjson.CloudWatch.Name, ARN: "*"})
		return access.Declare(awsjson.CloudWatchPrefix+name, permissions, a.limited(handler)).AsDataEvent()
	}
	return access.Operations{
		declare("ListMetrics", awsjson.Shaped(a.listMetrics)),
		declare("GetMetricStatistics", awsjson.Shaped(a.getMetricStatistics)),
		declare("GetMetricData", awsjson.Shaped(a.getMetricData)),
	}
}

// limited runs an operation in a concurrency slot, and accounts for the memory of its response.
func (a *API) limited(operation awsjson.Operation) awsjson.Operation {
	return func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
		waiting, cancel := context.WithTimeout(ctx, maxWait)
		defer cancel()
		release, err := a.slots.Acquire(waiting, a.member, 1)
		if err != nil {
			return dst, awsjson.NewException("ThrottlingException", "Too many CloudWatch requests are in progress. Try again.")
		}
		defer release()
		out, err := operation(ctx, r, dst)
		if err != nil {
			return dst, exceptionOf(err)
		}
		return out, r.Use.Read(ctx, len(out))
	}
}

// exceptionOf words the errors of the history that retrying does not help with.
func exceptionOf(err error) error {
	switch {
	case errors.Is(err, history.ErrDisabled):
		return awsjson.Validationf("CloudWatch metrics are not available: %v", history.ErrDisabled)
	case errors.Is(err, history.ErrTooLarge):
		return invalidCombination("%v", err)
	}
	return err
}
