package items

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// Interceptor changes how the operations on items behave. It lets a development server inject faults.
type Interceptor interface {
	// Operation wraps an operation. The context that it passes to next reaches the other two methods.
	Operation(name string, next awsjson.Operation) awsjson.Operation
	// Store wraps the reads and writes of valid requests. arnPrefix and a table's name make its ARN.
	Store(next Store, arnPrefix string) Store
	// BatchGet receives the keys of a BatchGetItem, before they are read concurrently.
	BatchGet(ctx context.Context, keys []router.TableKey)
}

// Intercept sets the interceptor. Call it after setting ARNPrefix, and before Operations.
func (a *API) Intercept(i Interceptor) {
	a.interceptor, a.items = i, i.Store(a.store, a.ARNPrefix)
}

func (a *API) intercepted(name string, operation awsjson.Operation) awsjson.Operation {
	if a.interceptor == nil {
		return operation
	}
	return a.interceptor.Operation(name, operation)
}

func (a *API) announceBatch(ctx context.Context, gets []batchGet) {
	if a.interceptor == nil {
		return
	}
	keys := make([]router.TableKey, 0, len(gets))
	for i := range gets {
		if x := &gets[i].access; !x.Rejected {
			keys = append(keys, router.TableKey{Table: x.Table, Key: x.Key})
		}
	}
	a.interceptor.BatchGet(ctx, keys)
}
